// BusDriver: publishing and flushing.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "gossip/bus/bus_driver.h"
#include "gossip/state/error_text_internal.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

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

}  // namespace

absl::Status ValidateTopic(std::string_view topic) {
  if (IsValidTopic(topic)) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kInvalidArgument, codes::kTopicInvalid,
      absl::StrCat("the topic ", internal::QuotedExcerpt(topic), " must have 1 to ",
                   kTopicNameBytesMax,
                   " characters from [A-Za-z0-9._:/-] and start with a letter or a digit"));
}

absl::Status BusDriver::CheckPublish(std::span<const std::string_view> payloads) {
  SOTTO_RETURN_IF_ERROR(CheckPayloads(payloads));
  if (is_stopped_) return NodeStopped();
  if (!local_.membership().ok()) return local_.membership();
  return leave_ == Leave::kNotBegun ? absl::OkStatus() : NodeHasLeft();
}

absl::Status BusDriver::Enqueue(std::string_view topic,
                                std::span<const std::string_view> payloads) {
  if (own_rule_ && !own_rule_->Allows(Permission::kTopic, topic)) return CheckOwnRule(topic);
  if (const std::string* member = machine_.FindBlocker(topic)) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kMessagesExhausted,
                      absl::StrCat("the message was not published: the queue for ", *member,
                                   " is full; retry when it has room"));
  }
  machine_.Publish(topic, payloads);
  published_ += payloads.size();
  return absl::OkStatus();
}

absl::Status BusDriver::PublishBatch(std::string_view topic,
                                     std::span<const std::string_view> payloads) {
  SOTTO_RETURN_IF_ERROR(fork_.Check());
  const std::lock_guard lock(*lock_);
  CancelFinish();
  SOTTO_RETURN_IF_ERROR(ValidateTopic(topic));
  SOTTO_RETURN_IF_ERROR(CheckPublish(payloads));
  if (payloads.empty()) return absl::OkStatus();
  UpdateMachine();
  SOTTO_RETURN_IF_ERROR(Enqueue(topic, payloads));
  local_.DeliverOwn(name_, topic, payloads);
  StepSoon();
  return absl::OkStatus();
}

absl::StatusOr<size_t> BusDriver::PublishMixed(std::span<const std::string_view> topics,
                                               std::span<const std::string_view> payloads) {
  SOTTO_RETURN_IF_ERROR(fork_.Check());
  const std::lock_guard lock(*lock_);
  CancelFinish();
  for (const std::string_view topic : topics) {
    if (!IsValidTopic(topic)) return ValidateTopic(topic);
  }
  SOTTO_RETURN_IF_ERROR(CheckPublish(payloads));
  UpdateMachine();
  size_t count = 0;
  for (; count < payloads.size(); ++count) {
    absl::Status status = Enqueue(topics[count], payloads.subspan(count, 1));
    if (status.ok()) continue;
    if (count == 0) return status;
    break;
  }
  local_.DeliverOwnMixed(name_, topics, payloads.first(count));
  StepSoon();
  return count;
}

absl::Status BusDriver::Publish(std::string_view topic, std::string_view payload,
                                std::chrono::milliseconds timeout) {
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

void BusDriver::ReportLoss(std::string_view topic) {
  if (fork_.InChild()) return;
  const std::lock_guard lock(*lock_);
  CancelFinish();
  if (is_stopped_) return;
  // The node would have refused these messages.
  if (!topic.empty() && (!IsValidTopic(topic) || !CheckOwnRule(topic).ok())) return;
  Machine().ReportLoss(topic, [this](std::string_view name) { return CheckOwnRule(name).ok(); });
  has_reported_loss_ = true;
  local_.ReportOwnLoss(name_, topic);
  StepSoon();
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
         !host_.Membership().HasOtherMembers();
}

bool BusDriver::LacksSubscribers() {
  if (published_ == 0 && !has_reported_loss_) return false;
  return Machine().AwaitsSubscriptions() || HasUnmetMembers();
}

absl::Status BusDriver::CheckSubscribersKnown() {
  if (!LacksSubscribers()) return absl::OkStatus();
  if (HasUnmetMembers()) {
    return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
                      "the published messages may not have arrived: this node has reached no "
                      "member, and the discovery table lists other running nodes or could not be "
                      "read; check the database, and TCP and UDP on the gossip port");
  }
  return CodedError(
      absl::StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
      "the published messages may not have arrived: this node has not reached all members since "
      "it started; check its seed addresses and TCP on the gossip port");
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

bool BusDriver::MissesRunningReplicas() {
  return expects_members_until_ && host_.Now() < *expects_members_until_ &&
         (machine_.has_published_alone() || HasPublishedWhileCutOff());
}

absl::Status BusDriver::Flush(std::chrono::milliseconds timeout) {
  SOTTO_RETURN_IF_ERROR(fork_.Check());
  const auto self = shared_from_this();
  std::unique_lock lock(*lock_);
  if (is_stopped_) return NodeStopped();
  if (boot_id_) UpdateMachine();
  // Calls that overlap all report a loss, because it may concern the messages of each.
  const uint64_t reported = reported_subscribers_;
  // A returned member must acknowledge its gap, so the position is taken after the return.
  const auto is_flushed = std::make_shared<std::function<bool()>>();
  const auto has_ended = [this, is_flushed] {
    if (!*is_flushed && !MissesRunningReplicas()) *is_flushed = FlushCondition();
    return *is_flushed && (*is_flushed)();
  };
  has_ended();
  lock.unlock();
  absl::Status status = AwaitFlush(has_ended, timeout);
  lock.lock();
  if (status.ok() && machine_.lost_subscribers().count > reported) {
    reported_subscribers_ = machine_.lost_subscribers().count;
    return CodedError(absl::StatusCode::kUnavailable, codes::kMessageUnconfirmed,
                      "the published messages may not have arrived: the subscriber " +
                          machine_.lost_subscribers().latest +
                          " was declared dead before it acknowledged them; if it is still "
                          "running, it gets a gap");
  }
  if (!absl::IsDeadlineExceeded(status) || *is_flushed) return status;
  return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
                    "the published messages may not have arrived: this node reaches no member, and "
                    "other replicas have recently refreshed their discovery rows; check TCP and "
                    "UDP on the gossip port");
}

absl::Status BusDriver::Drain(std::chrono::milliseconds timeout) {
  SOTTO_RETURN_IF_ERROR(fork_.Check());
  const auto self = shared_from_this();
  std::unique_lock lock(*lock_);
  if (is_stopped_) return NodeStopped();
  const std::function<bool()> is_flushed = FlushCondition();
  lock.unlock();
  return AwaitFlush(is_flushed, timeout);
}

absl::Status BusDriver::AwaitFlush(const std::function<bool()>& is_flushed,
                                   std::chrono::milliseconds timeout) {
  Await(is_flushed, Deadline(timeout));
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return NodeStopped();
  // To an evicted node, the subscribers look dead.
  if (leave_ != Leave::kDone) SOTTO_RETURN_IF_ERROR(local_.membership());
  if (is_flushed()) return absl::OkStatus();
  SOTTO_RETURN_IF_ERROR(CheckSubscribersKnown());
  return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
                    "a subscribing member has not acknowledged the published messages in time");
}

void BusDriver::AwaitSubscriptions(std::chrono::milliseconds timeout) {
  const auto are_known = [this] { return !machine_.AwaitsSubscriptions(); };
  const std::function<Instant()> deadline = MovingDeadline(bus::kFirstPublishWait, timeout);
  for (std::unique_lock lock(*lock_); !are_known(); lock.lock()) {
    const Instant end = deadline();
    lock.unlock();
    if (!Await(are_known, end)) return;
  }
}

}  // namespace sotto
