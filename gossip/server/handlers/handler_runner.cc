#include "gossip/server/handlers/handler_runner.h"

#include <algorithm>
#include <atomic>
#include <boost/json.hpp>
#include <map>
#include <optional>
#include <ranges>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/clock.h"
#include "gossip/server/handlers/handler_process.h"
#include "gossip/server/handlers/handler_successors.h"
#include "gossip/server/handlers/handler_worker.h"
#include "gossip/server/text.h"
#include "sotto/endpoint_text.h"
#include "sotto/said.h"

namespace sotto {
namespace {

namespace json = boost::json;

constexpr char kNoticeTrigger[] = "node_events_missed";
// The node may refuse an event of the replay, so the wait for them is limited.
constexpr int kReplayTicks = 2;
// A slow member can bring old events after the replay of the others.
constexpr int kLateReplayTicks = 12;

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
                             const std::vector<Tag>& tags, LogSink log, OnMissed on_missed)
    : identity_(std::move(identity)),
      log_(std::move(log)),
      on_missed_(std::move(on_missed)),
      file_([this] { return CopyState(); }, log_) {
  SetTags(tags);
  for (HandlerConfig& config : handlers) handlers_.push_back(MakeHandler(std::move(config)));
}

HandlerRunner::~HandlerRunner() { Stop(); }

// ---- the state files ----------------------------------------------------------------------------

void HandlerRunner::Load(const std::string& state_dir, bool is_new_host, uint32_t boot_number) {
  using Found = HandledEventsFile::Found;
  HandledEventsFile::Content content;
  const Found found = file_.Open(state_dir, &content);
  const StoredHandlers& stored = content.handlers;
  std::unique_lock lock(mutex_);
  boot_number_ = boot_number;
  handled_ = std::move(content.events);
  if (found != Found::kIntact && is_new_host) handled_.ExpectJoin();
  const bool has_lost_record = found == Found::kLost && boot_number > 1;
  const bool has_stopped = stored.stopped_boot != 0 && stored.stopped_boot + 1 == boot_number;
  // If a backup or an earlier release has stored no triggers, all count as configured before.
  is_record_complete_ = stored.has_triggers ? has_stopped : !has_lost_record;
  const bool has_dropped = Restore(stored);
  if (has_lost_record || std::ranges::any_of(stored.list, &StoredHandler::lost)) {
    ReportLoss("queued user events may be lost, because a state file was damaged or incomplete");
  }
  if (is_record_complete_ && std::exchange(has_unstored_triggers_, false)) file_.MarkChanged();
  lock.unlock();
  // The next start must know the triggers and the join, and must not restore dropped runs.
  if (found != Found::kIntact || has_dropped) file_.Await(file_.MarkChanged());
}

bool HandlerRunner::Restore(const StoredHandlers& stored) {
  const auto before =
      std::ranges::to<std::vector>(stored.list | std::views::transform(&StoredHandler::config));
  const std::vector<std::optional<size_t>> successors = FindSuccessors(before, Configs());
  has_unstored_triggers_ = !stored.has_triggers || before.size() != handlers_.size();
  if (!is_record_complete_) {
    for (Handler& handler : handlers_) handler.past.replay_on.emplace();
  }
  bool has_dropped = false;
  for (size_t i = 0; i < before.size(); ++i) {
    const StoredHandler& old = stored.list[i];
    size_t dropped = old.events.size();
    const HandlerConfig gone;
    const HandlerConfig& next = successors[i] ? handlers_[*successors[i]].worker->config() : gone;
    handled_.Close(old.config.on, next.on);
    has_unstored_triggers_ |=
        old.config.on != next.on || old.config.run != next.run || old.past.replay_on.has_value();
    if (successors[i]) {
      auto& [worker, past] = handlers_[*successors[i]];
      past.floor = past.newest = old.past.newest;
      if (!is_record_complete_) past.replay_on = old.past.replay_on.value_or(old.config.on);
      for (const auto& event : old.events) {
        const HandlerJobRef job = MakeUserEventJob(event);
        if (worker->Wants(job->what) && worker->Offer(job, /*ignore_limit=*/true)) --dropped;
      }
      if (!old.notice.empty() && worker->Wants(kNoticeTrigger))
        worker->Offer(MakeNotice(old.notice));
    }
    LogDroppedEvents(log_, old.config, dropped, kHandlerIsGone);
    LogDroppedEvents(log_, old.config, old.lost,
                     "their payloads are missing from handled-events.queue");
    has_dropped |= dropped + old.lost > 0;
  }
  return has_dropped;
}

// The record and the queues are copied together. After a crash, an event is therefore in both, or
// it is in neither and the members send it again.
HandledEventsFile::Content HandlerRunner::CopyState() const {
  const std::lock_guard lock(mutex_);
  HandledEventsFile::Content content{file_.last_change(), handled_};
  for (const Handler& handler : handlers_) {
    StoredHandler& stored = content.handlers.list.emplace_back(handler.worker->Queue());
    stored.past = handler.past;
    if (is_record_complete_) stored.past.replay_on.reset();
  }
  if (is_stopped_ && is_record_complete_) content.handlers.stopped_boot = boot_number_;
  return content;
}

void HandlerRunner::Tick() {
  const std::lock_guard lock(mutex_);
  if (late_replay_ticks_ > 0 && --late_replay_ticks_ == 0) {
    replayed_.clear();
    for (Handler& handler : handlers_) handler.past.replay_on.reset();
  }
  if (replay_ticks_ > 0 && --replay_ticks_ == 0) EndReplay();
  may_announce_loss_ = true;
  AnnounceLoss();
  file_.FlushSoon();
}

void HandlerRunner::OnJoinHistory(std::span<const UserEvent> events) {
  const std::lock_guard lock(mutex_);
  if (is_stopped_) return;
  if (handled_.AddJoinHistory(events)) {
    file_.MarkChanged();
    file_.FlushSoon();
  }
  if (!has_missed_while_down_ && handled_.MayHaveMissed(events)) {
    has_missed_while_down_ = true;
    ReportLoss(
        "while this node was down, more user events may have been sent than the members keep");
  }
  if (!MayGetForgottenEvents()) return;
  for (const UserEvent& event : events) {
    replayed_.insert(event.id);
    if (!handled_.HasSeen(event)) awaited_.insert(event.id);
  }
  replay_ticks_ = kReplayTicks;
  // A member without events may have restarted too, so the others get time to answer.
  if (!events.empty() && awaited_.empty()) EndReplay();
}

void HandlerRunner::OnSyncedEvent(const Hash256& id) {
  const std::lock_guard lock(mutex_);
  if (MayGetForgottenEvents()) replayed_.insert(id);
}

void HandlerRunner::EndReplay() {
  if (std::exchange(is_record_complete_, true)) return;
  late_replay_ticks_ = kLateReplayTicks;
  if (!std::exchange(has_unstored_triggers_, false)) return;
  file_.MarkChanged();
  file_.FlushSoon();
}

// ---- losses -------------------------------------------------------------------------------------

void HandlerRunner::ReportLoss(std::string detail) {
  const Event& event = unannounced_loss_.emplace(Event{
      EventKind::kEventsMissed, SteadyNow(), identity_.node, Incarnation(), {}, std::move(detail)});
  if (Offer(MakeNotice(MemberLine(kNoticeTrigger, event, nullptr)))) file_.MarkChanged();
  AnnounceLoss();
}

void HandlerRunner::AnnounceLoss() {
  if (!unannounced_loss_ || !std::exchange(may_announce_loss_, false)) return;
  if (on_missed_) on_missed_(*unannounced_loss_);
  unannounced_loss_.reset();
}

bool HandlerRunner::ShortenQueues(size_t bytes_max) {
  bool has_dropped = false;
  while (queued_bytes_ > bytes_max) {
    const auto bytes = [](const Handler& handler) { return handler.worker->QueuedBytes(); };
    const auto longest = std::ranges::max_element(handlers_, {}, bytes);
    if (longest == handlers_.end() || bytes(*longest) == 0) break;
    longest->worker->DropNewestUserEvent();
    has_dropped = true;
  }
  return has_dropped;
}

void HandlerRunner::LogSkipped(const HandlerConfig& handler, const UserEvent& event) const {
  if (!log_) return;
  log_({LogLevel::kWarn,
        "handler_replay_skipped",
        {{"program", handler.run.front()},
         {"name", event.name},
         {"reason", "the trigger was not stored, and the host may have seen the event before"}}});
}

// ---- the handlers -------------------------------------------------------------------------------

std::vector<HandlerConfig> HandlerRunner::Configs() const {
  std::vector<HandlerConfig> configs;
  configs.reserve(handlers_.size());
  for (const Handler& handler : handlers_) configs.push_back(handler.worker->config());
  return configs;
}

HandlerRunner::Handler HandlerRunner::MakeHandler(HandlerConfig config) {
  Handler handler{std::make_shared<HandlerWorker>(std::move(config), ++workers_made_, &file_,
                                                  &queued_bytes_, log_),
                  {}};
  handler.worker->HoldUserEvents(holds_user_events_);
  if (MayGetForgottenEvents()) handler.past.replay_on.emplace();
  return handler;
}

void HandlerRunner::Replace(std::vector<HandlerConfig> handlers) {
  std::unique_lock lock(mutex_);
  const std::vector<HandlerConfig> before = Configs();
  if (is_stopped_ || before == handlers) return;
  const std::vector<std::optional<size_t>> successors = FindSuccessors(before, handlers);
  const std::vector<Handler> old = std::exchange(handlers_, std::vector<Handler>(handlers.size()));
  for (size_t i = 0; i < old.size(); ++i) {
    HandlerWorker& worker = *old[i].worker;
    if (!successors[i]) {
      worker.Stop();
      handled_.Close(before[i].on, {});
      LogDroppedEvents(log_, before[i], worker.Change({}, 0),
                       kHandlerIsGone);  // frees its bytes at once
      continue;
    }
    handlers_[*successors[i]] = old[i];
    const HandlerConfig& next = handlers[*successors[i]];
    if (next == before[i]) continue;
    handled_.Close(before[i].on, next.on);
    LogDroppedEvents(log_, before[i], worker.Change(next, ++workers_made_), kHandlerIsGone);
  }
  for (size_t i = 0; i < handlers.size(); ++i) {
    if (handlers_[i].worker == nullptr) handlers_[i] = MakeHandler(std::move(handlers[i]));
  }
  has_unstored_triggers_ = !is_record_complete_;
  const uint64_t change = file_.MarkChanged();
  lock.unlock();
  file_.Await(change);
  for (const Handler& handler : old) handler.worker->AwaitOldRun();
}

void HandlerRunner::HoldUserEvents(bool hold) {
  const std::lock_guard lock(mutex_);
  holds_user_events_ = hold;
  for (const Handler& handler : handlers_) handler.worker->HoldUserEvents(hold);
}

void HandlerRunner::Stop() {
  std::unique_lock lock(mutex_);
  if (!std::exchange(is_stopped_, true)) file_.MarkChanged();
  const std::vector<Handler> handlers = handlers_;
  for (const Handler& handler : handlers) handler.worker->Stop();
  lock.unlock();
  for (const Handler& handler : handlers) handler.worker->Join();
  file_.Close();
}

void HandlerRunner::SetTags(const std::vector<Tag>& tags) {
  HandlerVariables variables = {{"PATH", std::string(kProgramSearchPath)},
                                {"LANG", "C.UTF-8"},
                                {"SOTTO_CLUSTER", identity_.cluster},
                                {"SOTTO_NODE", identity_.node},
                                {"SOTTO_TARGET", absl::StrCat("unix:", identity_.admin_socket)}};
  variables.append_range(TagVariables(tags));
  const std::lock_guard lock(mutex_);
  node_variables_ = std::make_shared<const HandlerVariables>(std::move(variables));
}

std::vector<HandlerStats> HandlerRunner::Stats() const {
  std::lock_guard lock(mutex_);
  std::vector<HandlerStats> out;
  for (const Handler& handler : handlers_) out.push_back(handler.worker->Stats());
  return out;
}

// ---- events -------------------------------------------------------------------------------------

bool HandlerRunner::Offer(const HandlerJobRef& job) {
  if (is_stopped_) return false;
  bool offered = false;
  for (const Handler& handler : handlers_) {
    if (!handler.worker->Wants(job->what)) continue;
    handler.worker->Offer(job);
    offered = true;
  }
  return offered;
}

HandlerJobRef HandlerRunner::MakeJob(HandlerJob job) const {
  job.node_variables = node_variables_;
  return std::make_shared<const HandlerJob>(std::move(job));
}

HandlerJobRef HandlerRunner::MakeUserEventJob(const std::shared_ptr<QueuedEvent>& event) const {
  return MakeJob({.what = "user_event:" + event->name, .user_event = event});
}

HandlerJobRef HandlerRunner::MakeNotice(std::string line) const {
  return MakeJob({.what = kNoticeTrigger,
                  .is_notice = true,
                  .variables = {{"SOTTO_MEMBER", identity_.node}},
                  .input = std::move(line)});
}

void HandlerRunner::OnEvent(std::string_view what, const Event& event, const MemberInfo* member) {
  const std::lock_guard lock(mutex_);
  // Most daemons have no handler, and a join reports every member.
  const auto wants = [what](const Handler& handler) { return handler.worker->Wants(what); };
  if (std::ranges::none_of(handlers_, wants)) return;
  std::string line = MemberLine(what, event, member);
  if (event.kind != EventKind::kEventsMissed) {
    Offer(MakeJob({.what = std::string(what),
                   .may_batch = true,
                   .variables = {{"SOTTO_MEMBER", event.member}},
                   .input = std::move(line)}));
  } else if (Offer(MakeNotice(std::move(line)))) {
    file_.MarkChanged();
    file_.FlushSoon();
  }
}

bool HandlerRunner::OnUserEvent(const UserEvent& event) {
  const std::lock_guard lock(mutex_);
  const bool is_old = handled_.IsOld(event, event.from == identity_.node);
  // After the stop, the event stays unrecorded, and the members send it to the next process.
  if (is_stopped_) return is_old;
  const uint64_t number = handled_.Add(event);
  const std::string what = "user_event:" + event.name;
  const bool is_replayed = event.replayed || replayed_.contains(event.id);
  // Restored queues may exceed the limit.
  const size_t bytes_max = std::max(HandlerQueue::kAllBytesMax, queued_bytes_.load());
  HandlerJobRef job;
  bool has_dropped = false;
  for (auto& [worker, past] : handlers_) {
    if (!worker->Wants(what)) continue;
    const HandlerConfig& config = worker->config();
    if (config.history) {
      if (past.Excludes(number) || handled_.IsClosed(number, config.on)) continue;
    } else if (is_old) {
      continue;
    } else if (is_replayed && past.replay_on && !HasTriggerFor(*past.replay_on, what)) {
      // Once the trigger is stored, only the record keeps the next process from running the event.
      if (is_record_complete_) file_.MarkChanged();
      if (!std::exchange(past.has_logged_skip, true)) LogSkipped(config, event);
      continue;
    }
    if (job == nullptr) job = MakeUserEventJob(handled_.Take(event, is_old));
    past.Take(number, /*is_live=*/!is_old && !is_replayed);
    has_dropped |= !worker->Offer(job);
  }
  if (job != nullptr) {
    file_.MarkChanged();
    has_dropped |= ShortenQueues(bytes_max);
  }
  if (has_dropped) ReportLoss("user events were dropped because a handler could not keep up");
  if (awaited_.erase(event.id) > 0 && awaited_.empty()) EndReplay();
  return is_old;
}

bool HandlerRunner::OnQuery(const HandlerMessage& message, Clock::time_point deadline,
                            Answer answer) {
  const std::lock_guard lock(mutex_);
  // Several handlers may run on it; who asked hears one of them.
  const auto answered = std::make_shared<std::atomic<bool>>(false);
  const auto answer_once = [answered, answer = std::move(answer)](std::string payload) {
    if (!answered->exchange(true)) answer(std::move(payload));
  };
  return Offer(
      MakeJob({.what = "query:" + message.name,
               .variables = {{"SOTTO_QUERY_NAME", message.name}, {"SOTTO_FROM", message.from}},
               .input = message.payload,
               .deadline = deadline,
               .answer = answer_once}));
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
