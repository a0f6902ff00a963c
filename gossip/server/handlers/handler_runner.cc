#include "gossip/server/handlers/handler_runner.h"

#include <algorithm>
#include <atomic>
#include <boost/json.hpp>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "gossip/server/handlers/handled_events_file.h"
#include "gossip/server/handlers/handler_process.h"
#include "gossip/server/handlers/handler_successors.h"
#include "gossip/server/handlers/handler_worker.h"
#include "gossip/server/text.h"
#include "sotto/endpoint_text.h"
#include "sotto/said.h"

namespace sotto {
namespace {

namespace json = boost::json;

constexpr char kHandlerIsGone[] = "the handler was removed, or no longer matches these events";

json::string Text(std::string_view text) { return json::string(ValidUtf8(text)); }

json::object TagsObject(const std::vector<Tag>& tags) {
  json::object out;
  for (const Tag& tag : tags) out[ValidUtf8(tag.key)] = Text(tag.value);
  return out;
}

// "SOTTO_TAG_ZONE" of "zone"; what no variable can hold becomes "_".
std::string TagVariable(std::string_view key) {
  std::string out = "SOTTO_TAG_";
  for (const char c : key) {
    out += absl::ascii_isalnum(static_cast<unsigned char>(c))
               ? absl::ascii_toupper(static_cast<unsigned char>(c))
               : '_';
  }
  return out;
}

}  // namespace

HandlerRunner::HandlerRunner(std::vector<HandlerConfig> handlers, HandlerIdentity identity,
                             std::vector<Tag> tags, LogSink log)
    : identity_(std::move(identity)), log_(std::move(log)), tags_(std::move(tags)) {
  Replace(std::move(handlers));
}

HandlerRunner::~HandlerRunner() { Stop(); }

// ---- the state file -----------------------------------------------------------------------------

void HandlerRunner::Load(const std::string& state_dir, bool is_new_host) {
  file_ = std::make_unique<HandledEventsFile>(
      state_dir, [this] { return Encode(); }, log_);
  const std::optional<std::string> body = file_->Read();
  std::vector<HandlerQueue> queues;
  {
    const std::lock_guard lock(mutex_);
    handled_ = body ? HandledEvents::Decode(*body, &queues) : HandledEvents(is_new_host);
  }
  Restore(queues);
  // The next start must know that the join is still to come, and must not restore dropped runs.
  if ((!body && is_new_host) || !queues.empty()) Store();
}

void HandlerRunner::Restore(const std::vector<HandlerQueue>& queues) {
  const std::lock_guard lock(mutex_);
  std::vector<HandlerConfig> before(queues.size());
  std::ranges::transform(queues, before.begin(), &HandlerQueue::handler);
  const std::vector<std::optional<size_t>> successors = FindSuccessors(before, Configs());
  for (size_t i = 0; i < queues.size(); ++i) {
    HandlerWorker* const worker = successors[i] ? workers_[*successors[i]].get() : nullptr;
    size_t dropped = 0;
    for (const auto& event : queues[i].events) {
      const HandlerJob job = MakeUserEventJob(event);
      if (worker != nullptr && worker->Wants(job.what)) {
        worker->Offer(job, /*ignore_limit=*/true);
      } else {
        ++dropped;
      }
    }
    LogDropped(before[i], dropped, kHandlerIsGone);
    LogDropped(before[i], queues[i].omitted, "the queues were too large for the state file");
  }
}

void HandlerRunner::Store() {
  if (file_ == nullptr) return;
  file_->MarkChanged();
  file_->Flush();
}

void HandlerRunner::Tick() {
  if (file_ != nullptr) file_->FlushSoon();
}

// The record and the queues are copied together. After a crash, an event is therefore in both, or
// it is in neither and the members send it again.
std::string HandlerRunner::Encode() const {
  std::unique_lock lock(mutex_);
  const HandledEvents handled = handled_;
  std::vector<HandlerQueue> queues;
  queues.reserve(workers_.size());
  for (const auto& worker : workers_) queues.push_back(worker->Queue());
  lock.unlock();
  return handled.Encode(queues);
}

void HandlerRunner::OnJoinHistory(std::span<const Hash256> ids) {
  const std::lock_guard lock(mutex_);
  if (!handled_.AddJoinHistory(ids) || file_ == nullptr) return;
  file_->MarkChanged();
  file_->FlushSoon();
}

void HandlerRunner::LogDropped(const HandlerConfig& handler, size_t count,
                               const char* reason) const {
  if (count == 0 || !log_) return;
  log_({LogLevel::kWarn,
        "handler_events_dropped",
        {{"program", handler.run.front()}, {"events", absl::StrCat(count)}, {"reason", reason}}});
}

// ---- the handlers -------------------------------------------------------------------------------

std::vector<HandlerConfig> HandlerRunner::Configs() const {
  std::vector<HandlerConfig> configs;
  configs.reserve(workers_.size());
  for (const auto& worker : workers_) configs.push_back(worker->config());
  return configs;
}

void HandlerRunner::Replace(std::vector<HandlerConfig> handlers) {
  std::unique_lock lock(mutex_);
  const std::vector<HandlerConfig> before = Configs();
  if (is_stopped_ || before == handlers) return;
  const std::vector<std::optional<size_t>> successors = FindSuccessors(before, handlers);
  const auto old = std::exchange(workers_, decltype(workers_)(handlers.size()));
  for (size_t i = 0; i < old.size(); ++i) {
    if (!successors[i]) {
      old[i]->Stop();
      LogDropped(before[i], old[i]->Queue().events.size(), kHandlerIsGone);
      continue;
    }
    workers_[*successors[i]] = old[i];
    const HandlerConfig& next = handlers[*successors[i]];
    if (next == before[i]) continue;
    LogDropped(before[i], old[i]->Change(next, ++workers_made_), kHandlerIsGone);
  }
  for (size_t i = 0; i < handlers.size(); ++i) {
    if (workers_[i] != nullptr) continue;
    workers_[i] = std::make_shared<HandlerWorker>(
        std::move(handlers[i]), ++workers_made_, [this] { Store(); }, log_);
    workers_[i]->HoldUserEvents(holds_user_events_);
  }
  lock.unlock();
  if (file_ != nullptr) file_->MarkChanged();
  Tick();
  // The destructor of a removed worker waits for its run.
  for (const auto& worker : old) worker->AwaitOldRun();
}

void HandlerRunner::HoldUserEvents(bool hold) {
  const std::lock_guard lock(mutex_);
  holds_user_events_ = hold;
  for (const auto& worker : workers_) worker->HoldUserEvents(hold);
}

void HandlerRunner::Stop() {
  std::unique_lock lock(mutex_);
  is_stopped_ = true;
  const auto workers = workers_;
  for (const auto& worker : workers) worker->Stop();
  lock.unlock();
  for (const auto& worker : workers) worker->Join();
  if (file_ != nullptr) file_->Close();
}

void HandlerRunner::SetTags(std::vector<Tag> tags) {
  std::lock_guard lock(mutex_);
  tags_ = std::move(tags);
}

std::vector<HandlerStats> HandlerRunner::Stats() const {
  std::lock_guard lock(mutex_);
  std::vector<HandlerStats> out;
  for (const auto& worker : workers_) out.push_back(worker->Stats());
  return out;
}

// ---- events -------------------------------------------------------------------------------------

bool HandlerRunner::Offer(const HandlerJob& job,
                          const std::function<bool(const HandlerWorker&)>& skips) {
  if (is_stopped_) return false;
  bool offered = false;
  for (const auto& worker : workers_) {
    if (!worker->Wants(job.what) || (skips && skips(*worker))) continue;
    worker->Offer(job);
    offered = true;
  }
  return offered;
}

HandlerJob HandlerRunner::MakeJob(std::string_view event, std::string what) const {
  HandlerJob job;
  job.what = std::move(what);
  job.environment = {{"PATH", std::string(kProgramSearchPath)},
                     {"LANG", "C.UTF-8"},
                     {"SOTTO_EVENT", std::string(event)},
                     {"SOTTO_CLUSTER", identity_.cluster},
                     {"SOTTO_NODE", identity_.node},
                     {"SOTTO_TARGET", absl::StrCat("unix:", identity_.admin_socket)}};
  for (auto& variable : TagVariables(tags_)) job.environment.push_back(std::move(variable));
  return job;
}

HandlerJob HandlerRunner::MakeUserEventJob(std::shared_ptr<QueuedEvent> event) const {
  HandlerJob job = MakeJob("user_event", absl::StrCat("user_event:", event->name));
  job.environment.emplace_back("SOTTO_USER_EVENT", event->name);
  job.environment.emplace_back("SOTTO_FROM", event->from);
  job.environment.emplace_back("SOTTO_LAMPORT", absl::StrCat(event->lamport));
  job.environment.emplace_back("SOTTO_REPLAYED", event->replayed ? "1" : "0");
  job.input = event->payload;
  job.user_event = std::move(event);
  return job;
}

void HandlerRunner::OnEvent(std::string_view what, const Event& event, const MemberInfo* member) {
  const std::lock_guard lock(mutex_);
  // Most daemons have no handler, and a join reports every member.
  const auto wants = [what](const auto& worker) { return worker->Wants(what); };
  if (std::ranges::none_of(workers_, wants)) return;
  HandlerJob job = MakeJob(what, std::string(what));
  job.may_batch = true;
  job.environment.emplace_back("SOTTO_MEMBER", event.member);
  job.input = MemberLine(what, event, member);
  Offer(job);
}

bool HandlerRunner::OnUserEvent(const UserEvent& event) {
  using Verdict = HandledEvents::Verdict;
  const std::lock_guard lock(mutex_);
  const Verdict verdict = handled_.Judge(event, event.from == identity_.node);
  // After the stop, the event stays unrecorded, and the members send it to the next process.
  if (verdict == Verdict::kHandled || is_stopped_) return verdict != Verdict::kNew;
  const bool is_before_join = verdict == Verdict::kBeforeJoin;
  // A handler that was added later must not run an old event after a newer one.
  const std::set<std::string> newer = handled_.HandledAfter(event);
  const auto skips = [&](const HandlerWorker& worker) {
    const auto wants = [&](const std::string& name) { return worker.Wants("user_event:" + name); };
    return (is_before_join && !worker.config().history) || std::ranges::any_of(newer, wants);
  };
  std::shared_ptr<QueuedEvent> queued = ToQueuedEvent(event);
  queued->replayed |= verdict != Verdict::kNew;
  handled_.Add(event, Offer(MakeUserEventJob(std::move(queued)), skips), is_before_join);
  if (file_ != nullptr) file_->MarkChanged();
  return verdict != Verdict::kNew;
}

bool HandlerRunner::OnQuery(const HandlerMessage& message, Clock::time_point deadline,
                            Answer answer) {
  const std::lock_guard lock(mutex_);
  HandlerJob job = MakeJob("query", absl::StrCat("query:", message.name));
  job.environment.emplace_back("SOTTO_QUERY_NAME", message.name);
  job.environment.emplace_back("SOTTO_FROM", message.from);
  job.input = message.payload;
  job.deadline = deadline;
  // Several handlers may run on it; who asked hears one of them.
  const auto answered = std::make_shared<std::atomic<bool>>(false);
  job.answer = [answered, answer = std::move(answer)](std::string payload) {
    if (!answered->exchange(true)) answer(std::move(payload));
  };
  return Offer(job);
}

std::string MemberLine(std::string_view what, const Event& event, const MemberInfo* member) {
  json::object line;
  line["event"] = Text(what);
  line["member"] = Text(event.member);
  json::array by;
  for (const std::string& name : event.by) by.push_back(Text(name));
  line["by"] = std::move(by);
  line["incarnation"] = json::object{{"boot_number", event.incarnation.boot_number()},
                                     {"counter", event.incarnation.counter()}};
  line["detail"] = Text(event.detail);
  json::array addresses;
  if (member != nullptr) {
    for (const Endpoint& address : member->claims->addresses) {
      addresses.push_back(Text(ToString(address)));
    }
  }
  line["state"] = member == nullptr ? json::value(nullptr) : Text(ToString(member->state));
  line["addresses"] = std::move(addresses);
  line["tags"] = member == nullptr ? json::object() : TagsObject(member->claims->tags);
  return json::serialize(line) + "\n";
}

std::vector<std::pair<std::string, std::string>> TagVariables(const std::vector<Tag>& tags) {
  std::map<std::string, std::vector<const Tag*>> by_name;
  for (const Tag& tag : tags) by_name[TagVariable(tag.key)].push_back(&tag);
  std::vector<std::pair<std::string, std::string>> out = {
      {"SOTTO_TAGS", json::serialize(TagsObject(tags))}};
  for (const auto& [name, same] : by_name) {
    if (same.size() == 1) out.emplace_back(name, same.front()->value);
  }
  return out;
}

}  // namespace sotto
