// BusDriver: the messages of Send().
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/bus/bus_driver.h"
#include "gossip/node/member_errors.h"
#include "gossip/wire/wire.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr std::chrono::milliseconds kSendTimeoutMax = std::chrono::seconds(30);
constexpr Duration kReceiptDelayMax = Duration::Millis(1);

}  // namespace

absl::Status CheckMessageSize(size_t bytes) {
  if (bytes <= kMessageBytesMax) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kInvalidArgument, codes::kMessageTooLarge,
      absl::StrCat("the message is ", bytes, " bytes long; the limit is ", kMessageBytesMax));
}

absl::Status CheckSend(std::string_view member, const std::optional<MemberInfo>& to, size_t bytes) {
  if (!to) return MemberUnknownError(member);
  if (to->is_self) return MemberIsSelfError("send a message to");
  SOTTO_RETURN_IF_ERROR(CheckMessageSize(bytes));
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
    case bus::Outcome::kDeferred:  // only a faulty member sends these three for a message
    case bus::Outcome::kForbidden:
    case bus::Outcome::kReplyDropped:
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
  const uint64_t id =
      machine_.Send(BusMemberOf(to),
                    {.payload = std::make_shared<const std::string>(std::move(payload))}, deadline);
  if (id == 0) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kMessagesExhausted,
                      absl::StrCat("the send queue is full: too many messages are waiting for ",
                                   to.name, " or other members; retry after some have completed"));
  }
  sends_.emplace(id, std::move(done));
  StepAfterSend(to.claims->boot_id, deadline);
  return absl::OkStatus();
}

void BusDriver::StepAfterSend(const BootId& to, Instant deadline) {
  // Only a receipt can make room, and each receipt already causes a step.
  if (machine_.IsWindowFull(to)) return host_.WakeAt(deadline);
  // A caller that waits for each receipt can be as quick as a burst, but forms no batch.
  StepSoon(/*is_alone=*/sends_.size() + calls_.size() == 1);
}

void BusDriver::LimitSends(std::chrono::milliseconds timeout) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return;
  sends_end_at_ = Deadline(timeout);
  if (!HasOpenSends()) return;
  Machine().LimitSendDeadlines(sends_end_at_);
  Step();
}

void BusDriver::UnlimitSends() {
  const std::lock_guard lock(*lock_);
  sends_end_at_ = Instant::Never();
}

void BusDriver::Perform(bus::DeliverMessage action) {
  ++unfinished_messages_;
  if (action.ticket.is_own()) {
    action.from = name_;
    return DeliverCall(std::move(action), own_rule_.has_value());
  }
  const Protocol& protocol = host_.Membership();
  const bus::Ticket& ticket = action.ticket;
  const StatementRef alive = protocol.FindBoot(ticket.boot_id);
  const std::optional<MemberGroup> group =
      alive ? alive->group : host_.GroupOfDialer(ticket.boot_id);
  if (!group) return FinishMessage(ticket, {.outcome = bus::Outcome::kBusy});
  const bool is_allowed = protocol.rules().Allows(*group, Permission::kMessage, name_);
  if (!ticket.is_call) {
    if (is_allowed) return host_.Deliver(action);
    return FinishMessage(ticket, {.outcome = bus::Outcome::kRefused});
  }
  // A process with this node's own name has stolen its certificate.
  if (!is_allowed || action.from == name_) {
    return FinishMessage(ticket, {.outcome = bus::Outcome::kForbidden});
  }
  DeliverCall(std::move(action), protocol.rules().RuleOf(*group) != nullptr);
}

void BusDriver::Perform(const bus::SendFinished& action) {
  const auto send = sends_.extract(action.receipt.id);
  if (!send) return FinishCall(action);
  send.mapped()(SendStatus(action.receipt.outcome, action.member, action.why));
}

void BusDriver::FinishMessage(const bus::Ticket& ticket, bus::Receipt receipt, bool is_first) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return;
  if (is_first) --unfinished_messages_;
  if (is_first && ticket.is_call) {
    const bool has_run = HasHandlerRun(receipt.outcome) == MemberReply::Ran::kYes;
    ++(has_run ? calls_received_ : calls_refused_);
  }
  Machine().FinishMessage(ticket, std::move(receipt));
  if (unfinished_messages_ == 0) return StepSoon(/*is_alone=*/true);
  // The last callback writes all receipts at once. If that one is slow, the timer does.
  host_.WakeAt(now_ + kReceiptDelayMax);
}

}  // namespace sotto
