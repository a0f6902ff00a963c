#include "gossip/server/handlers/handled_events.h"

#include <algorithm>
#include <map>
#include <ranges>
#include <tuple>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/text.h"
#include "gossip/server/handlers/handled_events.pb.h"

namespace sotto {
namespace {

constexpr size_t kIdBytes = 16;

std::string HandledIdOf(const UserEvent& event) {
  return Hex(std::span(event.id.bytes).first(kIdBytes));
}

void EncodeHandler(const StoredHandler& handler, handled::Handler* stored) {
  for (const std::string& trigger : handler.config.on) stored->add_on(trigger);
  for (const std::string& word : handler.config.run) stored->add_run(word);
  uint64_t number = 0;
  const auto follows = [](const auto& a, const auto& b) { return a->number + 1 == b->number; };
  for (const auto run : handler.events | std::views::chunk_by(follows)) {
    stored->add_steps(static_cast<int64_t>(run.front()->number - number));
    const int64_t more = std::ranges::ssize(run) - 1;
    if (more > 1) stored->add_steps(0);
    if (more > 0) stored->add_steps(more);
    number = run.back()->number;
  }
  stored->set_notice(handler.notice);
  stored->set_newest(handler.past.newest);
  if (!handler.past.replay_on) return;
  handled::Triggers& replay = *stored->mutable_replay_on();
  for (const std::string& trigger : *handler.past.replay_on) replay.add_on(trigger);
}

template <typename Stored>
StoredHandler DecodeIdentity(const Stored& stored) {
  StoredHandler handler{};
  handler.config.on.assign(stored.on().begin(), stored.on().end());
  handler.config.run.assign(stored.run().begin(), stored.run().end());
  return handler;
}

StoredHandler DecodeHandler(const handled::Handler& stored, const QueuedEvents& payloads) {
  StoredHandler handler = DecodeIdentity(stored);
  uint64_t number = 0;
  for (int i = 0; i < stored.steps_size(); ++i) {
    const bool is_run = stored.steps(i) == 0 && i + 1 < stored.steps_size();
    if (is_run) ++i;
    const auto step = static_cast<uint64_t>(stored.steps(i));
    const uint64_t first = number + (is_run ? 1 : step);
    number += step;
    handler.lost += is_run ? step : 1;
    auto event = payloads.lower_bound(first);
    for (; event != payloads.end() && event->first <= number; ++event) {
      handler.events.push_back(event->second);
      --handler.lost;
    }
  }
  handler.notice = stored.notice();
  handler.past.newest = stored.newest();
  if (stored.has_replay_on()) {
    const auto& on = stored.replay_on().on();
    handler.past.replay_on.emplace(on.begin(), on.end());
  }
  return handler;
}

// 0.10.0 stores the payloads in the record.
std::vector<StoredHandler> DecodeInlineQueues(const handled::Record& record, uint64_t* number) {
  std::vector<std::shared_ptr<QueuedEvent>> events;
  for (const handled::WaitingEvent& waiting : record.waiting()) {
    events.emplace_back(DecodeQueuedEvent(waiting))->number = ++*number;
  }
  std::vector<StoredHandler> handlers;
  for (const handled::Queue& stored : record.queues()) {
    StoredHandler& handler = handlers.emplace_back(DecodeIdentity(stored));
    handler.lost = stored.omitted();
    for (const uint32_t position : stored.events()) {
      if (position < events.size()) handler.events.push_back(events[position]);
    }
  }
  return handlers;
}

}  // namespace

bool HasTriggerFor(const std::vector<std::string>& triggers, std::string_view what) {
  return std::ranges::any_of(
      triggers, [what](const std::string& trigger) { return TriggerMatches(trigger, what); });
}

void HandlerPast::Take(uint64_t number, bool is_live) {
  newest = std::max(newest, number);
  if (is_live) {
    floor = number;
    above_floor.clear();
  } else {
    above_floor.insert(number);
  }
}

// ---- the file -----------------------------------------------------------------------------------

// 0.9.0 stores one line "ID SENDER" for each event that it has started. After a rollback, it keeps
// the record's line and appends its own.
HandledEvents HandledEvents::Decode(std::string_view body, const QueuedEvents& payloads,
                                    StoredHandlers* handlers) {
  HandledEvents out;
  // A crash can leave payloads that the record does not know, and their numbers must not be reused.
  if (!payloads.empty()) out.last_number_ = payloads.rbegin()->first;
  handled::Record record;
  bool is_record_last = false;
  for (const absl::string_view line : absl::StrSplit(std::string(body), '\n', absl::SkipEmpty())) {
    const size_t space = line.find(' ');
    if (space != absl::string_view::npos) {
      out.seen_.push_back({.id = std::string(line.substr(0, space)),
                           .from = std::string(line.substr(space + 1)),
                           .name = "",
                           .number = out.last_number_ + out.seen_.size() + 1,
                           .is_taken = true,
                           .is_closed = true});
      is_record_last = false;
    } else if (std::string bytes; absl::Base64Unescape(line, &bytes)) {
      is_record_last = record.ParseFromString(bytes);
    }
  }
  out.before_join_ = {record.before_join().begin(), record.before_join().end()};
  *handlers = {.has_triggers = is_record_last && record.has_handlers()};
  if (is_record_last) {
    if (record.is_joining()) out.ExpectJoin();
    const bool is_numbered = handlers->has_triggers;
    out.last_number_ = std::max(out.last_number_, record.handlers().last_number());
    out.seen_.clear();
    for (const handled::SeenEvent& seen : record.seen()) {
      out.seen_.push_back({seen.id(), seen.from(), seen.name(),
                           is_numbered ? seen.number() : ++out.last_number_, seen.is_handled(),
                           seen.is_old(), is_numbered ? seen.is_closed() : seen.is_handled()});
    }
    handlers->list = DecodeInlineQueues(record, &out.last_number_);
    for (const handled::Handler& stored : record.handlers().list()) {
      handlers->list.push_back(DecodeHandler(stored, payloads));
    }
    std::erase_if(handlers->list, [](const StoredHandler& one) { return one.config.run.empty(); });
    handlers->stopped_boot = record.handlers().stopped_boot();
    out.LinkQueues(*handlers);
  } else {
    // A record before the lines is older than the runs of 0.9.0, so its queues would run twice.
    out.last_number_ += out.seen_.size();
  }
  out.last_decoded_ = out.last_number_;
  return out;
}

void HandledEvents::LinkQueues(const StoredHandlers& handlers) {
  std::map<std::string_view, Seen*> by_id;
  for (Seen& seen : seen_) by_id[seen.id] = &seen;
  for (const StoredHandler& handler : handlers.list) {
    for (const auto& event : handler.events) {
      const auto found = by_id.extract(event->id);
      if (found.empty()) continue;
      Seen& seen = *found.mapped();
      if (handlers.has_triggers) event->has_started = seen.is_taken;
      seen.is_taken = true;
      seen.queued = event;
    }
  }
}

std::string HandledEvents::Encode(const StoredHandlers& handlers) const {
  handled::Record record;
  record.set_is_joining(is_joining_);
  for (const std::string& id : before_join_) record.add_before_join(id);
  std::string lines;  // the events that must not run; a backup has only them
  for (const Seen& seen : seen_) {
    const std::shared_ptr<QueuedEvent> queued = seen.queued.lock();
    const bool is_unstarted = queued != nullptr && !queued->has_started;
    if (!is_unstarted) absl::StrAppend(&lines, seen.id, " ", seen.from, "\n");
    handled::SeenEvent& stored = *record.add_seen();
    stored.set_id(seen.id);
    stored.set_from(seen.from);
    stored.set_is_handled(seen.is_taken && !is_unstarted);
    stored.set_is_old(seen.is_old || !seen.is_taken);
    stored.set_name(seen.name);
    stored.set_number(seen.number);
    stored.set_is_closed(seen.is_closed);
  }
  handled::Handlers& all = *record.mutable_handlers();
  for (const StoredHandler& handler : handlers.list) EncodeHandler(handler, all.add_list());
  all.set_last_number(last_number_);
  all.set_stopped_boot(handlers.stopped_boot);
  return absl::StrCat(lines, absl::Base64Escape(record.SerializeAsString()), "\n");
}

// ---- the members' events ------------------------------------------------------------------------

bool HandledEvents::AddJoinHistory(std::span<const UserEvent> events) {
  if (!takes_history_) return false;
  is_joining_ = false;
  for (const UserEvent& event : events) {
    if (before_join_.size() < kEventsMax) before_join_.insert(HandledIdOf(event));
  }
  return true;
}

// It applies the limits of UserEventStore, from the newest event down.
bool HandledEvents::MayHaveMissed(std::span<const UserEvent> events) const {
  if (takes_history_) return false;
  std::map<std::tuple<uint64_t, std::string_view, Hash256>, const UserEvent*> ordered;
  for (const UserEvent& event : events) ordered[{event.lamport, event.from, event.id}] = &event;
  std::map<std::string_view, size_t> per_sender;
  size_t kept = 0;
  for (const UserEvent* event : ordered | std::views::values | std::views::reverse) {
    const size_t of_sender = ++per_sender[event->from];
    if (of_sender > UserEventStore::kPerOriginMax) continue;
    if (++kept > UserEventStore::kEventsMax) break;
    if (of_sender < UserEventStore::kPerOriginMax && kept < UserEventStore::kEventsMax) continue;
    const Seen* const seen = Find(*event);
    const bool was_seen = seen != nullptr && seen->number <= last_decoded_;
    if (!was_seen && !before_join_.contains(HandledIdOf(*event))) return true;
  }
  return false;
}

// ---- arrivals -----------------------------------------------------------------------------------

const HandledEvents::Seen* HandledEvents::Find(const UserEvent& event) const {
  const auto seen = std::ranges::find(seen_, HandledIdOf(event), &Seen::id);
  return seen == seen_.end() ? nullptr : &*seen;
}

bool HandledEvents::IsOld(const UserEvent& event, bool is_own) const {
  return HasSeen(event) || (is_joining_ && (event.replayed || !is_own)) ||
         before_join_.contains(HandledIdOf(event));
}

uint64_t HandledEvents::Add(const UserEvent& event) {
  if (const Seen* const seen = Find(event)) return seen->number;
  seen_.push_back({HandledIdOf(event), event.from, event.name, ++last_number_});
  // A busy sender must not displace a quiet sender's events, which the cluster still holds.
  if (std::cmp_greater(std::ranges::count(seen_, event.from, &Seen::from), kPerSenderMax)) {
    seen_.erase(std::ranges::find(seen_, event.from, &Seen::from));
  }
  while (seen_.size() > kEventsMax) seen_.pop_front();
  return last_number_;
}

std::shared_ptr<QueuedEvent> HandledEvents::Take(const UserEvent& event, bool is_old) {
  Seen& seen = *std::ranges::find(seen_, HandledIdOf(event), &Seen::id);
  auto queued = std::make_shared<QueuedEvent>();
  // An old event can still wait in another queue, under its first number.
  queued->number = is_old ? ++last_number_ : seen.number;
  queued->id = seen.id;
  queued->from = event.from;
  queued->name = event.name;
  queued->payload = event.payload;
  queued->lamport = event.lamport;
  queued->replayed = event.replayed || is_old;
  queued->has_started = std::exchange(seen.is_taken, true);
  seen.is_old = is_old;
  seen.queued = queued;
  return queued;
}

void HandledEvents::Close(const std::vector<std::string>& before,
                          const std::vector<std::string>& after) {
  if (before == after) return;
  for (Seen& seen : seen_) {
    const std::string what = "user_event:" + seen.name;
    seen.is_closed |= seen.is_taken && HasTriggerFor(before, what) && !HasTriggerFor(after, what);
  }
}

bool HandledEvents::IsClosed(uint64_t number, const std::vector<std::string>& triggers) const {
  return std::ranges::any_of(seen_, [&](const Seen& seen) {
    if (!seen.is_closed || seen.number < number) return false;
    return seen.number == number || HasTriggerFor(triggers, "user_event:" + seen.name);
  });
}

}  // namespace sotto
