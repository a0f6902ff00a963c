// BusDriver: the messages of Send().
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/bus/bus_driver.h"
#include "gossip/node/member_errors.h"
#include "gossip/wire/wire.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr std::chrono::milliseconds kSendTimeoutMax = std::chrono::seconds(30);

}  // namespace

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

absl::Status BusDriver::Send(const MemberInfo& to, std::string payload,
                             std::chrono::milliseconds timeout,
                             std::function<void(absl::Status)> done) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return NodeStopped();
  UpdateMachine();
  if (now_ >= sends_end_at_) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kNodeNotReady,
                      "the message was not sent, because this node is leaving the cluster");
  }
  const Instant deadline = std::min(now_ + std::min(timeout, kSendTimeoutMax), sends_end_at_);
  const uint64_t id = machine_.Send(BusMemberOf(to), std::move(payload), deadline);
  if (id == 0) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kMessagesExhausted,
                      absl::StrCat("the send queue is full: too many messages are waiting for ",
                                   to.name, " or other members; retry after some have completed"));
  }
  sends_.emplace(id, std::move(done));
  // A caller that waits for each receipt can be as quick as a burst, but forms no batch.
  StepSoon(/*is_alone=*/sends_.size() == 1);
  return absl::OkStatus();
}

void BusDriver::LimitSends(std::chrono::milliseconds timeout) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return;
  sends_end_at_ = Deadline(timeout);
  if (sends_.empty()) return;
  Machine().LimitSendDeadlines(sends_end_at_);
  Step();
}

void BusDriver::UnlimitSends() {
  const std::lock_guard lock(*lock_);
  sends_end_at_ = Instant::Never();
}

void BusDriver::Perform(const bus::DeliverMessage& action) {
  ++unfinished_messages_;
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
  StepSoon(/*is_alone=*/--unfinished_messages_ == 0);
}

}  // namespace sotto
