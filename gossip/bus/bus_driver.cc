// BusDriver: the membership, the host's inputs, stepping and waiting.
#include "gossip/bus/bus_driver.h"

#include <algorithm>
#include <future>
#include <set>
#include <utility>
#include <variant>

#include "gossip/base/group_refusal.h"
#include "gossip/wire/wire.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// Calls that follow each other more closely than this are a burst.
constexpr Duration kBurstGap = Duration::Micros(10);
constexpr size_t kNotifiedNamesMax = 4;

bus::TopicRule TopicRuleOf(const GroupRules& rules, const MemberGroup& group) {
  const GroupRule* rule = rules.RuleOf(group);
  if (rule == nullptr) return nullptr;
  return std::bind_front(&GroupRule::Allows, *rule, Permission::kTopic);
}

}  // namespace

BusDriver::BusDriver(BusHost& host, std::string name, std::shared_ptr<std::recursive_mutex> lock,
                     std::shared_ptr<CallbackRunner> runner,
                     std::shared_ptr<MessageReceivers> receivers, const bus::Limits& limits)
    : host_(host),
      name_(std::move(name)),
      lock_(std::move(lock)),
      runner_(std::move(runner)),
      receivers_(std::move(receivers)),
      machine_(limits,
               [this](std::string_view member) {
                 return is_stopped_ ? Duration() : host_.Membership().RoundTripTo(member);
               }),
      local_(machine_, limits.subscriber_bytes) {
  machine_.SetJoinState(bus::JoinState::kSearching);
}

absl::Status BusDriver::NodeStopped() { return absl::CancelledError("the node has stopped"); }

absl::Status BusDriver::NodeHasLeft() {
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kNodeNotReady,
                    "this node is leaving or has left the cluster, so it cannot use topics");
}

// ---- membership ---------------------------------------------------------------------------------

bus::Member BusDriver::BusMemberOf(const MemberInfo& member) {
  return {member.name, member.claims->boot_id, IsLiving(member.state),
          member.incarnation.boot_number() > 1, member.state == MemberState::kLeft};
}

std::vector<std::string> BusDriver::UnreachableMembers() {
  const std::lock_guard lock(*lock_);
  if (is_stopped_ || leave_ == Leave::kDone) return {};
  return machine_.At(host_.Now()).UnreachableMembers();
}

std::vector<bus::Member> BusDriver::Members() {
  const std::lock_guard lock(*lock_);
  return machine_.Members();
}

void BusDriver::UpdateJoinState() {
  if (is_state_ready_ && machine_.join_state() == bus::JoinState::kJoined) return;
  const Protocol& protocol = host_.Membership();
  bus::JoinState state = bus::JoinState::kSearching;
  if (!host_.ExpectsMembers() && protocol.own_alive()) {
    state = !is_state_ready_    ? bus::JoinState::kAlone
            : HasUnmetMembers() ? bus::JoinState::kHinted
                                : bus::JoinState::kJoined;
  } else if (is_state_ready_ && protocol.HasOtherMembers()) {
    state = bus::JoinState::kJoined;
  }
  machine_.At(host_.Now()).SetJoinState(state);
}

void BusDriver::UpdateMembership() {
  if (is_stopped_) return;
  absl::Status status;
  if (is_evicted_) {
    status =
        CodedError(absl::StatusCode::kUnavailable, codes::kEvicted,
                   "this node has been evicted, so it cannot exchange messages with the cluster");
  } else if (has_name_conflict_) {
    status = CodedError(absl::StatusCode::kUnavailable, codes::kNameConflict,
                        "another process uses this node's name, so this one cannot use topics or "
                        "calls");
  } else if (leave_ == Leave::kDone) {
    status = NodeHasLeft();
  }
  local_.SetMembership(status);
}

void BusDriver::SetEvicted(bool is_evicted) {
  const std::lock_guard lock(*lock_);
  is_evicted_ = is_evicted;
  UpdateMembership();
}

void BusDriver::ExpectMembersFor(std::chrono::milliseconds time) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_ || (time.count() <= 0 && !expects_members_until_)) return;
  // A later end needs no step, because the timer of the earlier one causes it.
  const Instant until = Deadline(time);
  const bool is_extension = expects_members_until_ && until > *expects_members_until_;
  expects_members_until_ = until;
  if (boot_id_ && !is_extension) StepLater();
}

absl::Status BusDriver::CheckNotEvicted() {
  const std::lock_guard lock(*lock_);
  return is_evicted_ ? local_.membership() : absl::OkStatus();
}

// ---- the host's inputs --------------------------------------------------------------------------

void BusDriver::OnMembersChanged() {
  if (is_stopped_) return;
  UpdateJoinState();
  if (!boot_id_) return;
  needs_rescan_ |= *boot_id_ != host_.OwnBootId();
  StepLater();
}

void BusDriver::OnEvent(const Event& event) {
  const std::lock_guard lock(*lock_);
  OnMembersChanged();
  if (is_stopped_) return;
  bus::GapRules& rules = machine_.gap_rules();
  if (event.kind == EventKind::kIsolated) rules.OnIsolated();
  if (event.kind == EventKind::kMinority) rules.OnMinority();
  if (event.kind == EventKind::kReconnected) rules.OnReconnected(host_.Membership().standing());
  DeliverRuleGaps();
  if (event.kind != EventKind::kNameConflict) return;
  has_name_conflict_ = host_.Membership().standing().name_conflict;
  UpdateMembership();
}

void BusDriver::OnEndedProcesses(const DeliverEndedProcesses& ended) {
  const std::lock_guard lock(*lock_);
  // An unused bus has no subscription, and a later one is younger than these ends.
  if (is_stopped_ || !boot_id_) return;
  bus::GapRules& rules = Machine().gap_rules();
  for (const EndedProcess& process : ended.processes) rules.OnEnded(now_, process);
  if (ended.missed_age) rules.OnEndsMissed(now_, *ended.missed_age);
  StepLater();
}

void BusDriver::OnSuspended(Duration lasted) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return;
  machine_.gap_rules().OnSuspended(host_.Now(), lasted);
  DeliverRuleGaps();
}

// A prefix pattern ends with `*`, so only a rule's prefix that covers all of it can match.
absl::Status BusDriver::CheckOwnRule(std::string_view pattern) {
  const Protocol& protocol = host_.Membership();
  return CheckGroupRule(protocol.rules(), protocol.own_group(), Permission::kTopic, pattern);
}

void BusDriver::OnRulesChanged() {
  const std::lock_guard lock(*lock_);
  needs_rescan_ = true;
  OnMembersChanged();
  local_.UpdatePermissions([this](std::string_view pattern) { return CheckOwnRule(pattern); });
}

void BusDriver::OnStateReady(bool is_ready) {
  const std::lock_guard lock(*lock_);
  if (std::exchange(is_state_ready_, is_ready) != is_ready) OnMembersChanged();
}

void BusDriver::OnQuery(const ReceivedQuery& query) {
  const std::lock_guard lock(*lock_);
  if (query.name != kTopicGapQueryName || query.from == name_) return;
  machine_.gap_rules().OnUnreachableNotice(query.from);
  DeliverRuleGaps();
}

std::optional<bus::Machine::Accepted> BusDriver::Accept(const std::string& name,
                                                        const BootId& boot_id, uint64_t session,
                                                        const MemberGroup& group) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return std::nullopt;
  const auto accepted =
      Machine().Accept(name, boot_id, session, TopicRuleOf(host_.Membership().rules(), group));
  StepLater();
  return accepted;
}

void BusDriver::OnOpened(bus::StreamId stream, uint64_t session) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return;
  Machine().OnOpened(stream, session);
  Step();
}

void BusDriver::OnClosed(bus::StreamId stream, const std::string& why) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return;
  Machine().OnClosed(stream, why);
  StepLater();
}

void BusDriver::OnFrames(bus::StreamId stream, std::span<bus::Frame> frames) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return;
  UpdateMachine();
  for (bus::Frame& frame : frames) machine_.OnFrame(stream, std::move(frame));
  Step();
}

void BusDriver::OnPartialFrame(bus::StreamId stream) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return;
  Machine().OnPartialFrame(stream);
  StepLater();
}

void BusDriver::OnPathTrouble(bus::StreamId stream) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return;
  Machine().OnPathTrouble(stream);
  StepLater();
}

void BusDriver::Stop() {
  const std::lock_guard lock(*lock_);
  is_stopped_ = true;
  for (const auto& [id, done] : std::exchange(sends_, {})) done(NodeStopped());
  StopCalls();
  for (const auto& [id, waiter] : std::exchange(waiters_, {})) {
    if (waiter.runs_at_stop) waiter.then();
  }
  local_.CancelAll();
}

// ---- stepping -----------------------------------------------------------------------------------

void BusDriver::UpdateMachine() {
  now_ = host_.Now();
  machine_.At(now_);
  RefreshMembers();
}

bus::Machine& BusDriver::Machine() {
  UpdateMachine();
  return machine_;
}

// The events cannot name the changed members, because some changes have no event. Examples are a
// dropped row, a new certificate, and the leave of a member that this node never saw alive.
void BusDriver::RefreshMembers() {
  const Protocol& protocol = host_.Membership();
  const uint64_t seen = std::exchange(members_revision_, protocol.members_revision());
  if (needs_rescan_) return RescanMembers();
  if (seen == members_revision_) return;
  StepLater();  // performs the actions that follow
  const std::optional<std::vector<std::string>> changed = protocol.MembersChangedSince(seen);
  if (!changed) return RescanMembers();
  for (const std::string& name : *changed) RefreshMember(name);
}

void BusDriver::RescanMembers() {
  needs_rescan_ = false;
  const BootId own = host_.OwnBootId();
  if (std::exchange(boot_id_, own).value_or(own) != own) machine_.ForgetPeers();
  const Protocol& protocol = host_.Membership();
  own_rule_ = protocol.rules().CopyRuleOf(protocol.own_group());
  std::set<std::string> names;
  for (bus::Member& member : machine_.Members()) names.insert(std::move(member.name));
  for (MemberInfo& member : protocol.Members(true)) names.insert(std::move(member.name));
  for (const std::string& name : names) RefreshMember(name);
}

void BusDriver::RefreshMember(std::string_view name) {
  const Protocol& protocol = host_.Membership();
  const std::optional<MemberInfo> info = protocol.Find(name);
  if (!info || info->is_self || (info->claims->capabilities & kCapabilityBus) == 0) {
    return machine_.RemoveMember(name);
  }
  bus::Member member = BusMemberOf(*info);
  if (info->owner) member.may_use_topic = TopicRuleOf(protocol.rules(), info->owner->group);
  machine_.SetMember(member);
}

void BusDriver::StepLater() {
  if (!std::exchange(is_step_due_, true)) host_.WakeAt(Instant());
}

void BusDriver::StepSoon(bool is_alone) {
  const bool is_burst = now_ - std::exchange(last_call_, now_) < kBurstGap && !is_alone;
  if (is_burst || is_step_due_) return StepLater();
  Step();
  last_call_ = host_.Now();
}

void BusDriver::DeliverRuleGaps() {
  for (const bus::DeliverTopic& gap : machine_.gap_rules().TakeGaps()) local_.Deliver(gap);
}

void BusDriver::Perform(const bus::NotifyUnreachable& action) {
  if (!local_.membership().ok()) return;
  QueryRequest query{.name = std::string(kTopicGapQueryName), .acks = false};
  query.filter.names = action.members;
  // A long list might not fit a packet. Without one, all members get the gap.
  if (action.members.size() > kNotifiedNamesMax) query.filter = {};
  host_.Gossip(query);
}

void BusDriver::PerformActions() {
  for (bus::Action& action : machine_.TakeActions()) {
    std::visit([this](auto& one) { Perform(std::move(one)); }, action);
  }
}

bool BusDriver::WriteStreams() {
  bool has_more = false;
  for (const bus::StreamId stream : machine_.writable()) {
    if (!host_.CanWrite(stream)) continue;
    has_more = machine_.Pull(stream, &frames_) || has_more;
    if (!frames_.empty()) host_.Write(stream, frames_);
    frames_.clear();
  }
  return has_more;
}

void BusDriver::Step() {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return;
  if (is_stepping_) return StepLater();
  is_stepping_ = true;
  UpdateMachine();
  is_step_due_ = false;
  if (expects_members_until_ && host_.Now() >= *expects_members_until_) {
    expects_members_until_.reset();
    UpdateJoinState();
  }
  RemoveCancelledCalls();
  Instant next = std::min(machine_.Step(), expects_members_until_.value_or(Instant::Never()));
  // Writing comes first, so that the peers work while this node performs its actions.
  // The rest waits for the next step, so that the node's other work runs in between.
  if (WriteStreams()) StepLater();
  DeliverRuleGaps();
  PerformActions();
  std::erase_if(waiters_, [&](const auto& entry) {
    const Instant deadline = entry.second.deadline ? entry.second.deadline() : Instant::Never();
    const bool is_met = entry.second.condition() || now_ >= deadline;
    if (!is_met) next = std::min(next, deadline);
    if (is_met) entry.second.then();
    return is_met;
  });
  is_stepping_ = false;
  if (next != Instant::Never()) host_.WakeAt(next);
}

// ---- waiting ------------------------------------------------------------------------------------

bool BusDriver::MayBlock() {
  const std::lock_guard lock(*lock_);
  return !is_stopped_ && host_.MayBlock();
}

Instant BusDriver::Deadline(std::chrono::milliseconds timeout) {
  const std::lock_guard lock(*lock_);
  return is_stopped_ ? Instant() : host_.Now() + std::clamp(timeout, {}, kWaitMax);
}

std::function<Instant()> BusDriver::MovingDeadline(bus::Wait wait,
                                                   std::chrono::milliseconds timeout) {
  return [this, wait, start = Deadline({}), limit = Deadline(timeout),
          farthest = Duration()]() mutable {
    farthest = std::max(farthest, machine_.AwaitedRoundTrip());
    return std::min(limit, start + wait.At(farthest));
  };
}

bool BusDriver::Await(std::function<bool()> condition, Instant deadline) {
  std::unique_lock lock(*lock_);
  if (!MayBlock()) return false;
  const std::chrono::nanoseconds timeout = deadline - host_.Now();
  if (timeout.count() <= 0) return false;
  if (condition()) return true;
  const auto woken = std::make_shared<std::promise<void>>();
  const std::future<void> future = woken->get_future();
  const uint64_t id = next_waiter_++;
  waiters_[id] = {std::move(condition), [woken] { woken->set_value(); }, true};
  lock.unlock();
  future.wait_for(timeout);
  lock.lock();
  waiters_.erase(id);
  return true;
}

}  // namespace sotto
