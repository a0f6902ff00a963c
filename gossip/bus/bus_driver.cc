#include "gossip/bus/bus_driver.h"

#include <algorithm>
#include <future>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/error_details.h"
#include "gossip/base/group_refusal.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/member_errors.h"
#include "gossip/state/error_text_internal.h"
#include "gossip/wire/wire.h"

namespace sotto {
namespace {

using std::chrono::milliseconds;

// Calls that follow each other more closely than this are a burst.
constexpr Duration kBurstGap = Duration::Micros(10);
constexpr milliseconds kSendTimeoutMax = std::chrono::seconds(30);
constexpr size_t kNotifiedNamesMax = 4;
// A process needs about this long to join, publish and end, because its first Publish() waits at
// most this long for a silent member.
constexpr Duration kPauseWithGap = bus::kFirstPublishWait.floor;
// A node with subscriptions steps at least this often. The protocol's timers can be too far apart
// to show such a pause. The part of a pause before the next timer goes unnoticed.
constexpr Duration kPauseCheckEvery = Duration::Millis(500);
// After a pause, the members can consider this node dead until its refutation has spread.
constexpr Duration kSecondGapAfter = Duration::Seconds(5);
// A longer wait could overflow a clock.
constexpr milliseconds kWaitMax = std::chrono::hours(365 * 24);

absl::Status NodeStopped() { return absl::CancelledError("the node has stopped"); }

absl::Status NodeHasLeft() {
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kNodeNotReady,
                    "this node is leaving or has left the cluster, so it cannot use topics");
}

absl::Status CheckPublishLimit(const char* subject, size_t count, const char* unit, size_t limit) {
  if (count <= limit) return absl::OkStatus();
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kMessageTooLarge,
                    absl::StrCat(subject, " has ", count, " ", unit, "; the limit is ", limit));
}

absl::Status CheckPayloads(std::span<const std::string_view> payloads) {
  size_t total = 0;
  size_t largest = 0;
  for (const std::string_view payload : payloads) {
    total += payload.size();
    largest = std::max(largest, payload.size());
  }
  SOTTO_RETURN_IF_ERROR(CheckPublishLimit("a message", largest, "bytes", kTopicMessageBytesMax));
  SOTTO_RETURN_IF_ERROR(CheckPublishLimit("the batch", total, "bytes", kPublishBytesMax));
  return CheckPublishLimit("the batch", payloads.size(), "messages", kPublishMessagesMax);
}

bus::TopicRule TopicRuleOf(const GroupRules& rules, const MemberGroup& group) {
  const GroupRule* rule = rules.RuleOf(group);
  if (rule == nullptr) return nullptr;
  return std::bind_front(&GroupRule::Allows, *rule, Permission::kTopic);
}

bus::Member BusMemberOf(const MemberInfo& member) {
  return {member.name, member.claims->boot_id, IsLiving(member.state),
          member.incarnation.boot_number() > 1, member.state == MemberState::kLeft};
}

}  // namespace

absl::Status ValidateTopic(std::string_view topic) {
  if (IsValidTopic(topic)) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kInvalidArgument, codes::kTopicInvalid,
      absl::StrCat("the topic ", internal::QuotedExcerpt(topic), " must have 1 to ",
                   kTopicNameBytesMax,
                   " characters from [A-Za-z0-9._:/-] and start with a letter or a digit"));
}

absl::Status CheckSend(std::string_view member, const std::optional<MemberInfo>& to, size_t bytes) {
  if (!to) return MemberUnknownError(member);
  if (to->is_self) return MemberIsSelfError("send a message to");
  if (bytes > kMessageBytesMax) {
    return CodedError(
        absl::StatusCode::kInvalidArgument, codes::kMessageTooLarge,
        absl::StrCat("the message is ", bytes, " bytes long; the limit is ", kMessageBytesMax));
  }
  if (!IsLiving(to->state)) {
    return SendStatus(bus::Outcome::kUnreachable, to->name, "the member is not alive");
  }
  if ((to->claims->capabilities & kCapabilityBus) != 0) return absl::OkStatus();
  return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kMessageRefused,
                      to->name +
                          " cannot receive messages, because its version of sotto is no "
                          "longer supported. Upgrade it");
}

absl::Status SendStatus(bus::Outcome outcome, const std::string& member, const std::string& why) {
  using absl::StatusCode;
  switch (outcome) {
    case bus::Outcome::kDelivered:
      break;
    case bus::Outcome::kRefused:
      return CodedError(StatusCode::kFailedPrecondition, codes::kMessageRefused,
                        member +
                            " does not accept messages: its program has no message receiver, "
                            "or the rule of this host's group forbids them");
    case bus::Outcome::kBusy:
      return CodedError(StatusCode::kUnavailable, codes::kMemberBusy,
                        member + " has a full message queue; the message was not delivered");
    case bus::Outcome::kFailed:
      return CodedError(StatusCode::kAborted, codes::kMessageFailed,
                        "the application on " + member + " failed to process the message");
    case bus::Outcome::kUnreachable:
      return CodedError(StatusCode::kUnavailable, codes::kMemberUnreachable,
                        "the message was not delivered: " + why);
    case bus::Outcome::kUnconfirmed:
      return CodedError(StatusCode::kUnavailable, codes::kMessageUnconfirmed,
                        "it is not known whether the message was delivered: " + why);
    case bus::Outcome::kExpiredInQueue:
      return CodedError(StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
                        "the message timed out in the send queue and was not sent");
    case bus::Outcome::kExpiredInFlight:
      return CodedError(
          StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
          "no acknowledgement arrived in time; the message may still have been delivered");
  }
  return absl::OkStatus();
}

class BusDriver::Handle final : public DeliverySubscription {
 public:
  Handle(std::weak_ptr<BusDriver> driver, std::string topic,
         std::shared_ptr<TopicSubscriber> subscriber)
      : driver_(std::move(driver)), topic_(std::move(topic)), subscriber_(std::move(subscriber)) {}
  ~Handle() override {
    if (fork_.InChild()) {
      NeverDestroy(subscriber_);
      return;
    }
    if (const auto driver = driver_.lock()) driver->Unsubscribe(topic_, subscriber_);
    subscriber_->Close();
  }

  absl::StatusOr<TopicItems> Take(milliseconds timeout) override {
    SOTTO_RETURN_IF_ERROR(fork_.Check());
    if (timeout.count() <= 0 || subscriber_->HasItems()) return subscriber_->Take({});
    return subscriber_->Take(MayBlock() ? std::min(timeout, kWaitMax) : milliseconds(0));
  }
  absl::StatusOr<std::vector<bus::DeliveryRef>> TakeDeliveries() override {
    SOTTO_RETURN_IF_ERROR(fork_.Check());
    return subscriber_->TakeDeliveries({});
  }

 private:
  bool MayBlock() const {
    const auto driver = driver_.lock();
    return driver && driver->MayBlock();
  }

  const ForkGuard fork_;
  const std::weak_ptr<BusDriver> driver_;
  const std::string topic_;
  const std::shared_ptr<TopicSubscriber> subscriber_;
};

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
      unread_bytes_max_(limits.subscriber_bytes) {
  machine_.SetJoinState(bus::JoinState::kSearching);
}

// ---- publishing ---------------------------------------------------------------------------------

absl::Status BusDriver::PublishBatch(std::string_view topic,
                                     std::span<const std::string_view> payloads) {
  SOTTO_RETURN_IF_ERROR(fork_.Check());
  const std::lock_guard lock(*lock_);
  if (std::exchange(is_finished_, false) && !is_stopped_) {
    is_revoked_ = is_leaving_;
    Machine().RevokeEndMarks();
    Step();
  }
  SOTTO_RETURN_IF_ERROR(ValidateTopic(topic));
  SOTTO_RETURN_IF_ERROR(CheckPayloads(payloads));
  if (is_stopped_) return NodeStopped();
  if (!membership_.ok()) return membership_;
  if (is_leaving_) return NodeHasLeft();
  if (payloads.empty()) return absl::OkStatus();
  Machine();
  if (own_rule_ && !own_rule_->Allows(Permission::kTopic, topic)) return CheckOwnRule(topic);
  if (const std::string* member = machine_.FindBlocker(topic)) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kMessagesExhausted,
                      absl::StrCat("the message was not published: the queue for ", *member,
                                   " is full; retry when it has room"));
  }
  machine_.Publish(topic, payloads);
  stats_.published += payloads.size();
  DeliverOwn(topic, payloads);
  StepSoon();
  return absl::OkStatus();
}

absl::Status BusDriver::Publish(std::string_view topic, std::string_view payload,
                                milliseconds timeout) {
  absl::Status status = PublishBatch(topic, {&payload, 1});
  if (status.ok() && !has_awaited_start_ && timeout.count() > 0) {
    // Once the subscribers know this process, they get a gap even if it exits right away.
    const auto self = shared_from_this();
    if (runner_->InCallback()) return status;
    AwaitSubscriptions(timeout);
    has_awaited_start_ = true;
  }
  if (!absl::IsResourceExhausted(status)) return status;
  const auto self = shared_from_this();
  const Instant end = Deadline(timeout);
  const auto has_room = [this, topic] { return machine_.FindBlocker(topic) == nullptr; };
  while (absl::IsResourceExhausted(status) && Await(has_room, end)) {
    status = PublishBatch(topic, {&payload, 1});
  }
  return status;
}

void BusDriver::DeliverOwn(std::string_view topic, std::span<const std::string_view> payloads) {
  bus::DeliveryRef delivery;
  index_.ForEachMatch(topics_, topic, [&](const std::string&, const LocalTopic& local) {
    for (const auto& subscriber : local.subscribers) {
      if (!subscriber->includes_own()) continue;
      if (!delivery) {
        const auto batch = std::make_shared<bus::Batch>(bus::Batch{.topic = std::string(topic)});
        for (const std::string_view payload : payloads) batch->Add(topic, payload);
        delivery = std::make_shared<const bus::Delivery>(bus::Delivery{name_, batch});
      }
      Push(*subscriber, delivery);
    }
  });
  if (delivery) LimitUnreadBytes(*delivery);
}

void BusDriver::WhenRoom(std::string_view topic, std::function<void()> callback) {
  if (fork_.InChild()) return;
  const std::lock_guard lock(*lock_);
  if (is_stopped_ || !callback) return;
  waiters_[next_waiter_++] = {
      [this, name = std::string(topic)] { return machine_.FindBlocker(name) == nullptr; },
      [this, callback = std::move(callback)] { runner_->PostCall(callback); }};
  StepLater();
}

bool BusDriver::HasUnmetMembers() {
  return expects_members_until_ && host_.Now() < *expects_members_until_ &&
         host_.Membership().Members(true).size() <= 1;
}

bool BusDriver::LacksSubscribers() {
  if (stats_.published == 0) return false;
  return Machine().AwaitsSubscriptions() || HasUnmetMembers();
}

std::function<bool()> BusDriver::FlushCondition() {
  // The start phase adds its backlog to the queues, so the position is taken after it.
  const auto position = std::make_shared<std::optional<bus::Machine::Position>>();
  if (!LacksSubscribers()) *position = machine_.CurrentPosition();
  return [this, position] {
    if (!*position && !LacksSubscribers()) *position = machine_.CurrentPosition();
    return *position && machine_.IsAcknowledged(**position);
  };
}

absl::Status BusDriver::Flush(milliseconds timeout) {
  SOTTO_RETURN_IF_ERROR(fork_.Check());
  const auto self = shared_from_this();
  std::unique_lock lock(*lock_);
  if (is_stopped_) return NodeStopped();
  const std::function<bool()> is_flushed = FlushCondition();
  lock.unlock();
  Await(is_flushed, Deadline(timeout));
  lock.lock();
  if (is_stopped_) return NodeStopped();
  // To an evicted node, the subscribers look dead.
  if (!has_left_) SOTTO_RETURN_IF_ERROR(membership_);
  if (is_flushed()) return absl::OkStatus();
  if (HasUnmetMembers()) {
    return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
                      "the published messages may not have arrived: the database lists other "
                      "running nodes, but this node has reached none; check TCP and UDP on the "
                      "gossip port");
  }
  if (machine_.AwaitsSubscriptions()) {
    return CodedError(
        absl::StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
        "the published messages may not have arrived: this node has not reached all members since "
        "it started; check its seed addresses and TCP on the gossip port");
  }
  return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
                    "a subscribing member has not acknowledged the published messages in time");
}

bool BusDriver::MayBlock() {
  const std::lock_guard lock(*lock_);
  return !is_stopped_ && host_.MayBlock();
}

Instant BusDriver::Deadline(milliseconds timeout) {
  const std::lock_guard lock(*lock_);
  return is_stopped_ ? Instant() : host_.Now() + std::clamp(timeout, {}, kWaitMax);
}

std::function<Instant()> BusDriver::MovingDeadline(bus::Wait wait, milliseconds timeout) {
  return [this, wait, start = Deadline({}), limit = Deadline(timeout),
          farthest = Duration()]() mutable {
    farthest = std::max(farthest, machine_.AwaitedRoundTrip());
    return std::min(limit, start + wait.At(farthest));
  };
}

void BusDriver::AwaitSubscriptions(milliseconds timeout) {
  const auto are_known = [this] { return !machine_.AwaitsSubscriptions(); };
  const std::function<Instant()> deadline = MovingDeadline(bus::kFirstPublishWait, timeout);
  for (std::unique_lock lock(*lock_); !are_known(); lock.lock()) {
    const Instant end = deadline();
    lock.unlock();
    if (!Await(are_known, end)) return;
  }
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

// ---- subscribing --------------------------------------------------------------------------------

absl::StatusOr<std::unique_ptr<TopicSubscription>> BusDriver::Subscribe(std::string_view topic,
                                                                        Callback callback,
                                                                        SubscribeOptions options) {
  SOTTO_RETURN_IF_ERROR(fork_.Check());
  SOTTO_RETURN_IF_ERROR(ValidateTopic(topic));
  const std::string name = options.prefix ? bus::PrefixPattern(topic) : std::string(topic);
  const auto subscriber =
      std::make_shared<TopicSubscriber>(runner_, std::move(callback), std::move(options));
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return NodeStopped();
  SOTTO_RETURN_IF_ERROR(membership_);
  SOTTO_RETURN_IF_ERROR(CheckOwnRule(name));
  const bool is_new = !topics_.contains(name);
  if (is_new && topics_.size() >= kTopicsMax) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kTopicsExhausted,
                      absl::StrCat("this node already subscribes to ", kTopicsMax,
                                   " topics, which is the limit; end a subscription first"));
  }
  Step();  // earlier changes of the member list are no gap for this subscription
  if (is_new) {
    Machine().Subscribe(name);
    index_.Add(name);
  }
  LocalTopic& local = topics_[name];
  local.subscribers.push_back(subscriber);
  ++stats_.subscriptions;
  if (local.is_ready) PushReady(name, *subscriber);
  StepLater();
  return std::make_unique<Handle>(weak_from_this(), name, subscriber);
}

void BusDriver::Unsubscribe(const std::string& topic,
                            const std::shared_ptr<TopicSubscriber>& subscriber) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return;
  --stats_.subscriptions;
  const auto it = topics_.find(topic);
  std::erase(it->second.subscribers, subscriber);
  if (!it->second.subscribers.empty()) return;
  topics_.erase(it);
  index_.Remove(topic);
  Machine().Unsubscribe(topic);
  StepLater();
}

void BusDriver::Push(TopicSubscriber& subscriber, const bus::DeliveryRef& delivery) {
  unread_bytes_ += sizeof(bus::DeliveryRef);
  if (delivery->gap) ++stats_.gaps;
  if (!subscriber.Push(delivery)) ++stats_.gaps;
}

void BusDriver::PushReady(const std::string& topic, TopicSubscriber& subscriber) {
  if (!membership_.ok() || !topics_.at(topic).permission.ok()) return;
  for (const bus::DeliveryRef& gap : machine_.GapsBeforeReady(topic)) Push(subscriber, gap);
  Push(subscriber, std::make_shared<const bus::Delivery>());
}

void BusDriver::Perform(const bus::DeliverTopic& action) {
  const bus::Delivery& delivery = *action.delivery;
  if (!membership_.ok() && (delivery.batch || delivery.gap)) return;
  auto [it, end] = topics_.equal_range(action.topic);
  if (action.topic.empty()) {
    it = topics_.begin();
    end = topics_.end();
  }
  for (; it != end; ++it) {
    const bool is_ready_notice = !delivery.batch && !delivery.gap;
    it->second.is_ready |= is_ready_notice;
    if (!it->second.permission.ok()) continue;
    for (const auto& subscriber : it->second.subscribers) {
      if (is_ready_notice) {
        PushReady(it->first, *subscriber);
      } else {
        Push(*subscriber, action.delivery);
      }
    }
    LimitUnreadBytes(delivery);
  }
}

void BusDriver::ReportGap(const std::string& from, GapReason reason) {
  Perform(bus::DeliverTopic{
      {}, std::make_shared<const bus::Delivery>(bus::Delivery{from, nullptr, reason})});
}

void BusDriver::Perform(const bus::NotifyUnreachable& action) {
  if (!membership_.ok()) return;
  QueryRequest query{.name = std::string(kTopicGapQueryName), .acks = false};
  query.filter.names = action.members;
  // A long list might not fit a packet. Without one, all members get the gap.
  if (action.members.size() > kNotifiedNamesMax) query.filter = {};
  host_.Gossip(query);
}

size_t BusDriver::MeasureUnreadBytes() const {
  size_t bytes = 0;
  for (const auto& [topic, local] : topics_) {
    // Among subscriptions that get the same messages, the longest queue contains the others.
    size_t with_own = 0;
    size_t without_own = 0;
    for (const auto& subscriber : local.subscribers) {
      size_t& longest = subscriber->includes_own() ? with_own : without_own;
      longest = std::max(longest, subscriber->QueuedBytes());
      bytes += subscriber->QueuedDeliveries() * sizeof(bus::DeliveryRef);
    }
    bytes += with_own + without_own;
  }
  return bytes;
}

void BusDriver::LimitUnreadBytes(const bus::Delivery& added) {
  unread_bytes_ += added.cost();
  if (unread_bytes_ <= unread_bytes_max_) return;
  std::multimap<size_t, TopicSubscriber*, std::greater<>> longest_first;
  for (const auto& [topic, local] : topics_) {
    for (const auto& subscriber : local.subscribers) {
      longest_first.emplace(subscriber->QueuedBytes(), subscriber.get());
    }
  }
  // The headroom keeps measurements rare.
  const size_t target = unread_bytes_max_ - unread_bytes_max_ / 16;
  for (const auto& [bytes, subscriber] : longest_first) {
    unread_bytes_ = MeasureUnreadBytes();
    if (unread_bytes_ <= target) return;
    if (subscriber->Overflow()) ++stats_.gaps;
  }
}

std::vector<std::string> BusDriver::Subscribers(std::string_view topic) {
  if (fork_.InChild()) return {};
  const std::lock_guard lock(*lock_);
  std::vector<std::string> names = machine_.Subscribers(topic);
  index_.ForEachMatch(topics_, topic, [&](const auto&, const auto&) { names.push_back(name_); });
  std::ranges::sort(names);
  names.erase(std::unique(names.begin(), names.end()), names.end());
  return names;
}

TopicStats BusDriver::Stats() {
  if (fork_.InChild()) return {};
  const std::lock_guard lock(*lock_);
  stats_.queued_bytes = machine_.QueuedBytes();
  stats_.received = machine_.received();
  return stats_;
}

std::vector<std::string> BusDriver::UnreachableMembers() {
  const std::lock_guard lock(*lock_);
  if (is_stopped_ || has_left_) return {};
  return machine_.At(host_.Now()).UnreachableMembers();
}

// ---- messages -----------------------------------------------------------------------------------

absl::Status BusDriver::Send(const MemberInfo& to, std::string payload, milliseconds timeout,
                             std::function<void(absl::Status)> done) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return NodeStopped();
  Machine();
  const uint64_t id =
      machine_.Send(BusMemberOf(to), std::move(payload), now_ + std::min(timeout, kSendTimeoutMax));
  if (id == 0) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kMessagesExhausted,
                      absl::StrCat("the send queue is full: too many messages are waiting for ",
                                   to.name, " or other members; retry after some have completed"));
  }
  sends_.emplace(id, std::move(done));
  StepSoon();
  return absl::OkStatus();
}

void BusDriver::Perform(const bus::DeliverMessage& action) {
  const Protocol& protocol = host_.Membership();
  const BootId& sender = action.ticket.boot_id;
  const StatementRef alive = protocol.FindBoot(sender);
  const std::optional<MemberGroup> group = alive ? alive->group : host_.GroupOfDialer(sender);
  if (group && protocol.rules().Allows(*group, Permission::kMessage, name_)) {
    return host_.Deliver(action);
  }
  FinishMessage(action.ticket, group ? bus::Outcome::kRefused : bus::Outcome::kBusy);
}

void BusDriver::Perform(const bus::SendFinished& action) {
  const auto send = sends_.extract(action.receipt.id);
  send.mapped()(SendStatus(action.receipt.outcome, action.member, action.why));
}

void BusDriver::FinishMessage(const bus::Ticket& ticket, bus::Outcome outcome) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return;
  Machine().FinishMessage(ticket, outcome);
  StepSoon();
}

// ---- life cycle ---------------------------------------------------------------------------------

void BusDriver::UpdateJoinState() {
  if (is_state_ready_ && machine_.join_state() == bus::JoinState::kJoined) return;
  const Protocol& protocol = host_.Membership();
  bus::JoinState state = bus::JoinState::kSearching;
  if (!host_.ExpectsMembers() && protocol.own_alive()) {
    state = !is_state_ready_    ? bus::JoinState::kAlone
            : HasUnmetMembers() ? bus::JoinState::kHinted
                                : bus::JoinState::kJoined;
  } else if (is_state_ready_ && protocol.Members(true).size() > 1) {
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
                        "another process uses this node's name, so this one cannot use topics");
  } else if (has_left_) {
    status = NodeHasLeft();
  }
  if (status == membership_) return;
  if (!status.ok()) ReportGap({}, GapReason::kNotMember);
  membership_ = status;
  for (const auto& [topic, local] : topics_) {
    for (const auto& subscriber : local.subscribers) {
      subscriber->SetMembership(status.ok() ? local.permission : status);
      if (local.is_ready) PushReady(topic, *subscriber);
    }
  }
  if (status.ok()) ReportGap({}, GapReason::kOverflow);
}

void BusDriver::Finish() {
  if (fork_.InChild()) return;
  const std::lock_guard lock(*lock_);
  // The leave may already have refused a message.
  if (!is_leaving_) is_finished_ = true;
}

void BusDriver::BeginLeave(milliseconds timeout, const std::function<void(absl::Status)>& done) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return done(NodeStopped());
  is_leaving_ = true;
  if (!membership_.ok()) return done(absl::OkStatus());
  // A frozen subscriber can use up the flush's time, and the others still need their marks.
  const Instant end = Deadline(std::min(timeout, kWaitMax) * 3 / 2);
  ContinueLeave(FlushCondition(), bus::kDrainWait, Deadline(timeout), [this, end, done] {
    SendEndMarks(end, [this, done] { done(is_stopped_ ? NodeStopped() : absl::OkStatus()); });
  });
}

void BusDriver::ContinueLeave(std::function<bool()> condition, bus::Wait wait, Instant end,
                              std::function<void()> then) {
  const milliseconds timeout((end - host_.Now()).millis());
  if (timeout.count() <= 0 || condition()) return then();
  waiters_[next_waiter_++] = {std::move(condition), std::move(then), true,
                              MovingDeadline(wait, timeout)};
  StepLater();
}

void BusDriver::SendEndMarks(Instant end, const std::function<void()>& then) {
  if (is_stopped_ || !membership_.ok() || !is_finished_) return then();
  Machine().AppendEndMarks();
  Step();
  ContinueLeave([this] { return machine_.AreEndMarksAcknowledged(); }, bus::kEndMarkWait, end,
                [this, end, then] { AwaitRevocation(end, then); });
}

void BusDriver::AwaitRevocation(Instant end, const std::function<void()>& then) {
  const std::lock_guard lock(*lock_);
  const auto has_arrived = [this] { return machine_.AreEndMarksAcknowledged(); };
  if (is_stopped_ || !std::exchange(is_revoked_, false) || has_arrived()) return then();
  // A subscriber may have only the mark. All get a gap by gossip, unless this node has left.
  Perform(bus::NotifyUnreachable{});
  ContinueLeave(has_arrived, bus::kEndMarkWait, end, then);
}

void BusDriver::OnLeft() {
  const std::lock_guard lock(*lock_);
  has_left_ = true;
  UpdateMembership();
}

void BusDriver::SetEvicted(bool is_evicted) {
  const std::lock_guard lock(*lock_);
  is_evicted_ = is_evicted;
  UpdateMembership();
}

void BusDriver::ExpectMembersFor(milliseconds time) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_ || (time.count() <= 0 && !expects_members_until_)) return;
  expects_members_until_ = Deadline(time);
  if (boot_id_) StepLater();
}

absl::Status BusDriver::CheckNotEvicted() {
  const std::lock_guard lock(*lock_);
  return is_evicted_ ? membership_ : absl::OkStatus();
}

// ---- the host's inputs --------------------------------------------------------------------------

void BusDriver::OnMembersChanged() {
  if (is_stopped_) return;
  are_members_stale_ = true;
  UpdateJoinState();
  if (boot_id_) StepLater();
}

void BusDriver::OnEvent(const Event& event) {
  const std::lock_guard lock(*lock_);
  OnMembersChanged();
  if (is_stopped_) return;
  is_isolated_ |= event.kind == EventKind::kIsolated;
  is_minority_ |= event.kind == EventKind::kMinority;
  // With an outage tolerance, a node that is cut off does not declare the other members dead.
  if (event.kind == EventKind::kReconnected) {
    const Standing standing = host_.Membership().standing();
    bool has_ended = !standing.isolated && std::exchange(is_isolated_, false);
    has_ended |= !standing.minority && std::exchange(is_minority_, false);
    if (has_ended) ReportGap({}, GapReason::kOverflow);
  }
  if (event.kind != EventKind::kNameConflict) return;
  has_name_conflict_ = host_.Membership().standing().name_conflict;
  UpdateMembership();
}

// This node never learns of a publisher that came and went while it was paused.
void BusDriver::OnPause(Duration lasted) {
  const std::lock_guard lock(*lock_);
  if (lasted < kPauseWithGap || topics_.empty()) return;
  ReportGap({}, GapReason::kOverflow);
  second_gap_at_ = host_.Now() + kSecondGapAfter;
}

// A prefix pattern ends with `*`, so only a rule's prefix that covers all of it can match.
absl::Status BusDriver::CheckOwnRule(std::string_view pattern) {
  const Protocol& protocol = host_.Membership();
  return CheckGroupRule(protocol.rules(), protocol.own_group(), Permission::kTopic, pattern);
}

void BusDriver::OnRulesChanged() {
  const std::lock_guard lock(*lock_);
  OnMembersChanged();
  for (auto& [topic, local] : topics_) {
    const absl::Status status = CheckOwnRule(topic);
    if (std::exchange(local.permission, status).ok() == status.ok() || !membership_.ok()) continue;
    const auto gap = std::make_shared<const bus::Delivery>(
        bus::Delivery{.gap = status.ok() ? GapReason::kOverflow : GapReason::kNotMember});
    for (const auto& subscriber : local.subscribers) {
      Push(*subscriber, gap);
      subscriber->SetMembership(status);
      if (local.is_ready) PushReady(topic, *subscriber);
    }
  }
}

void BusDriver::OnStateReady(bool is_ready) {
  const std::lock_guard lock(*lock_);
  if (std::exchange(is_state_ready_, is_ready) != is_ready) OnMembersChanged();
}

void BusDriver::OnQuery(const ReceivedQuery& query) {
  const std::lock_guard lock(*lock_);
  if (query.name != kTopicGapQueryName || query.from == name_) return;
  ReportGap(query.from, GapReason::kSenderUnreachable);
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
  Machine();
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
  for (const auto& [id, waiter] : std::exchange(waiters_, {})) {
    if (waiter.runs_at_stop) waiter.then();
  }
  for (const auto& [topic, local] : std::exchange(topics_, {})) {
    for (const auto& subscriber : local.subscribers) subscriber->Cancel();
  }
}

// ---- stepping -----------------------------------------------------------------------------------

bus::Machine& BusDriver::Machine() {
  now_ = host_.Now();
  machine_.At(now_);
  if (are_members_stale_) RefreshMembers();
  return machine_;
}

void BusDriver::RefreshMembers() {
  are_members_stale_ = false;
  const BootId own = host_.OwnBootId();
  if (std::exchange(boot_id_, own).value_or(own) != own) machine_.ForgetPeers();
  const GroupRules& rules = host_.Membership().rules();
  own_rule_ = rules.CopyRuleOf(host_.Membership().own_group());
  std::vector<bus::Member> members;
  for (const MemberInfo& member : host_.Membership().Members(true)) {
    if (member.is_self || (member.claims->capabilities & kCapabilityBus) == 0) continue;
    members.push_back(BusMemberOf(member));
    if (member.owner) members.back().may_use_topic = TopicRuleOf(rules, member.owner->group);
  }
  machine_.SetMembers(members);
}

void BusDriver::StepLater() {
  if (!std::exchange(is_step_due_, true)) host_.WakeAt(Instant());
}

void BusDriver::StepSoon() {
  const bool is_burst = now_ - std::exchange(last_call_, now_) < kBurstGap;
  if (is_burst || is_step_due_) return StepLater();
  Step();
  last_call_ = host_.Now();
}

void BusDriver::PerformActions() {
  for (const bus::Action& action : machine_.TakeActions()) {
    std::visit([this](const auto& one) { Perform(one); }, action);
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
  is_step_due_ = false;
  if (expects_members_until_ && host_.Now() >= *expects_members_until_) {
    expects_members_until_.reset();
    UpdateJoinState();
  }
  Instant next = std::min(Machine().Step(), expects_members_until_.value_or(Instant::Never()));
  if (now_ >= wake_at_) OnPause(now_ - std::exchange(wake_at_, Instant::Never()));
  if (now_ >= second_gap_at_) {
    second_gap_at_ = Instant::Never();
    ReportGap({}, GapReason::kOverflow);
  }
  PerformActions();
  // The rest waits for the next step, so that the node's other work runs in between.
  if (WriteStreams()) StepLater();
  std::erase_if(waiters_, [&](const auto& entry) {
    const Instant deadline = entry.second.deadline ? entry.second.deadline() : Instant::Never();
    const bool is_met = entry.second.condition() || now_ >= deadline;
    if (!is_met) next = std::min(next, deadline);
    if (is_met) entry.second.then();
    return is_met;
  });
  is_stepping_ = false;
  // Until the node has started, the embedder's event loop may not be running.
  if (!topics_.empty() && host_.Membership().own_alive()) {
    next = wake_at_ = std::clamp(std::min(next, wake_at_), now_, now_ + kPauseCheckEvery);
  }
  if (next != Instant::Never()) host_.WakeAt(next);
}

}  // namespace sotto
