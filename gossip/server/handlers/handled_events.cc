#include "gossip/server/handlers/handled_events.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/text.h"
#include "gossip/server/handlers/handled_events.pb.h"

namespace sotto {
namespace {

constexpr size_t kIdBytes = 16;

std::string HandledIdOf(const Hash256& hash) { return Hex(std::span(hash.bytes).first(kIdBytes)); }

// An event that waits in several queues is stored once.
void EncodeQueues(const std::vector<HandlerQueue>& queues, handled::Record* record) {
  std::map<const QueuedEvent*, uint32_t> positions;
  size_t bytes = 0;
  for (const HandlerQueue& queue : queues) {
    handled::Queue& stored = *record->add_queues();
    for (const std::string& trigger : queue.handler.on) stored.add_on(trigger);
    for (const std::string& word : queue.handler.run) stored.add_run(word);
    for (const auto& event : queue.events) {
      if (!positions.contains(event.get())) {
        if (bytes >= HandledEvents::kQueuedBytesMax) break;
        positions[event.get()] = static_cast<uint32_t>(record->waiting_size());
        handled::WaitingEvent& waiting = *record->add_waiting();
        waiting.set_id(event->id);
        waiting.set_from(event->from);
        waiting.set_name(event->name);
        waiting.set_payload(event->payload);
        waiting.set_lamport(event->lamport);
        waiting.set_has_started(event->has_started);
        bytes += waiting.ByteSizeLong();
      }
      stored.add_events(positions[event.get()]);
    }
    stored.set_omitted(static_cast<uint32_t>(std::ssize(queue.events) - stored.events_size()));
  }
  if (record->waiting().empty()) record->clear_queues();
}

std::vector<HandlerQueue> DecodeQueues(const handled::Record& record) {
  std::vector<std::shared_ptr<QueuedEvent>> events;
  for (const handled::WaitingEvent& waiting : record.waiting()) {
    QueuedEvent& event = *events.emplace_back(std::make_shared<QueuedEvent>());
    event.id = waiting.id();
    event.from = waiting.from();
    event.name = waiting.name();
    event.payload = waiting.payload();
    event.lamport = waiting.lamport();
    event.replayed = true;
    event.has_started = waiting.has_started();
  }
  std::vector<HandlerQueue> queues;
  for (const handled::Queue& stored : record.queues()) {
    if (stored.run().empty()) continue;
    HandlerQueue& queue = queues.emplace_back();
    queue.handler.on.assign(stored.on().begin(), stored.on().end());
    queue.handler.run.assign(stored.run().begin(), stored.run().end());
    queue.omitted = stored.omitted();
    for (const uint32_t position : stored.events()) {
      if (position < events.size()) queue.events.push_back(events[position]);
    }
  }
  return queues;
}

}  // namespace

std::shared_ptr<QueuedEvent> ToQueuedEvent(const UserEvent& event) {
  auto queued = std::make_shared<QueuedEvent>();
  queued->id = HandledIdOf(event.id);
  queued->from = event.from;
  queued->name = event.name;
  queued->payload = event.payload;
  queued->lamport = event.lamport;
  queued->replayed = event.replayed;
  return queued;
}

// 0.9.0 stores one line "ID SENDER" for each event that it has started. After a rollback, it keeps
// the record's line and appends its own.
HandledEvents HandledEvents::Decode(std::string_view body, std::vector<HandlerQueue>* queues) {
  handled::Record record;
  std::deque<Seen> lines;
  bool is_record_last = false;
  for (const absl::string_view line : absl::StrSplit(std::string(body), '\n', absl::SkipEmpty())) {
    const size_t space = line.find(' ');
    if (space != absl::string_view::npos) {
      lines.push_back(
          {std::string(line.substr(0, space)), std::string(line.substr(space + 1)), true});
      is_record_last = false;
    } else if (std::string bytes; absl::Base64Unescape(line, &bytes)) {
      is_record_last = record.ParseFromString(bytes);
    }
  }
  HandledEvents out(is_record_last && record.is_joining());
  out.before_join_ = {record.before_join().begin(), record.before_join().end()};
  if (!is_record_last) {
    // The stored queues are older than the runs of 0.9.0, so they would run twice or out of order.
    out.seen_ = std::move(lines);
    return out;
  }
  for (const handled::SeenEvent& seen : record.seen()) {
    out.seen_.push_back(
        {seen.id(), seen.from(), seen.is_handled(), seen.is_before_join(), seen.name()});
  }
  *queues = DecodeQueues(record);
  return out;
}

std::string HandledEvents::Encode(const std::vector<HandlerQueue>& queues) const {
  handled::Record record;
  record.set_is_joining(is_joining_);
  for (const std::string& id : before_join_) record.add_before_join(id);
  for (const Seen& seen : seen_) {
    handled::SeenEvent& stored = *record.add_seen();
    stored.set_id(seen.id);
    stored.set_from(seen.from);
    stored.set_is_handled(seen.is_handled);
    stored.set_is_before_join(seen.is_before_join);
    stored.set_name(seen.name);
  }
  EncodeQueues(queues, &record);

  // The lines list the events that must not run. A backup has only them.
  std::set<std::string_view> unstarted;
  for (const handled::WaitingEvent& waiting : record.waiting()) {
    if (!waiting.has_started()) unstarted.insert(waiting.id());
  }
  std::string body;
  for (const Seen& seen : seen_) {
    if ((!seen.is_handled && !seen.is_before_join) || unstarted.contains(seen.id)) continue;
    absl::StrAppend(&body, seen.id, " ", seen.from, "\n");
  }
  return absl::StrCat(body, absl::Base64Escape(record.SerializeAsString()), "\n");
}

HandledEvents::Verdict HandledEvents::Judge(const UserEvent& event, bool is_own) const {
  const std::string id = HandledIdOf(event.id);
  if (const auto seen = std::ranges::find(seen_, id, &Seen::id); seen != seen_.end()) {
    if (seen->is_handled) return Verdict::kHandled;
    return seen->is_before_join ? Verdict::kBeforeJoin : Verdict::kUnmatched;
  }
  if (is_joining_ && (event.replayed || !is_own)) return Verdict::kBeforeJoin;
  return before_join_.contains(id) ? Verdict::kBeforeJoin : Verdict::kNew;
}

std::set<std::string> HandledEvents::HandledAfter(const UserEvent& event) const {
  std::set<std::string> names;
  for (auto seen = std::ranges::find(seen_, HandledIdOf(event.id), &Seen::id); seen != seen_.end();
       ++seen) {
    if (seen->is_handled) names.insert(seen->name);
  }
  return names;
}

void HandledEvents::Add(const UserEvent& event, bool is_handled, bool is_before_join) {
  const std::string id = HandledIdOf(event.id);
  if (const auto seen = std::ranges::find(seen_, id, &Seen::id); seen != seen_.end()) {
    seen->is_handled |= is_handled;
    return;
  }
  seen_.push_back({id, event.from, is_handled, is_before_join, event.name});
  // A busy sender must not displace a quiet sender's events, which the cluster still holds.
  if (std::cmp_greater(std::ranges::count(seen_, event.from, &Seen::from), kPerSenderMax)) {
    seen_.erase(std::ranges::find(seen_, event.from, &Seen::from));
  }
  while (seen_.size() > kEventsMax) seen_.pop_front();
}

bool HandledEvents::AddJoinHistory(std::span<const Hash256> ids) {
  if (!takes_history_) return false;
  is_joining_ = false;
  for (const Hash256& id : ids) {
    if (before_join_.size() < kEventsMax) before_join_.insert(HandledIdOf(id));
  }
  return true;
}

}  // namespace sotto
