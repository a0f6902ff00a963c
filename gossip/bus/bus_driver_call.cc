// BusDriver: making and serving calls.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/group_refusal.h"
#include "gossip/base/status_macros.h"
#include "gossip/bus/bus_driver.h"
#include "gossip/node/member_errors.h"
#include "gossip/state/error_text_internal.h"
#include "gossip/wire/wire.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// Beyond this, the callbacks have stopped or cannot keep up.
constexpr size_t kWaitingReplyBytesMax = size_t{256} << 20;
// What a blocking call waits beyond its timeout for the node to say that it has passed.
constexpr std::chrono::seconds kBlockingCallGrace{1};

absl::Status InvalidCall(const std::string& message) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kCallInvalid, message);
}

absl::Status CheckCallName(std::string_view name) {
  if (IsValidTopic(name)) return absl::OkStatus();
  return InvalidCall(absl::StrCat(
      "the call name ", internal::QuotedExcerpt(name), " must have 1 to ", kTopicNameBytesMax,
      " characters from [A-Za-z0-9._:/-] and start with a letter or a digit"));
}

absl::Status CallsExhausted(const std::string& why) {
  return CodedError(absl::StatusCode::kResourceExhausted, codes::kMessagesExhausted,
                    "the call was not sent, because " + why + "; retry after some have ended");
}

}  // namespace

// ---- serving ------------------------------------------------------------------------------------

absl::StatusOr<std::unique_ptr<Cluster::Subscription>> BusDriver::Serve(
    std::string_view name, Cluster::CallHandler handler, ServeOptions options) {
  SOTTO_RETURN_IF_ERROR(fork_.Check());
  SOTTO_RETURN_IF_ERROR(CheckCallName(name));
  const std::string key(name);
  if (!handler) return InvalidCall("the handler of the call " + key + " is null");
  const auto guarded = std::make_shared<IncomingCall::Handler>(std::move(handler));
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return NodeStopped();
  if (!served_.try_emplace(key, Served{guarded, options}).second) {
    return InvalidCall("this node already serves the call " + key +
                       "; destroy that subscription first");
  }
  return MakeSubscription([weak = weak_from_this(), key, guarded] {
    if (const std::shared_ptr<BusDriver> self = weak.lock()) {
      const std::lock_guard held(*self->lock_);
      self->served_.erase(key);
    }
    guarded->Close();
  });
}

void BusDriver::DeliverCall(bus::DeliverMessage request, bool is_limited) {
  const auto served = served_.find(request.call);
  if (served == served_.end()) {
    return FinishMessage(request.ticket, {.outcome = bus::Outcome::kRefused});
  }
  if (is_limited && !served->second.options.admits_limited && !request.ticket.is_own()) {
    return FinishMessage(request.ticket, {.outcome = bus::Outcome::kForbidden});
  }
  host_.Deliver(std::make_shared<IncomingCall>(weak_from_this(), served->second.handler,
                                               std::move(request), is_limited));
}

// ---- calling ------------------------------------------------------------------------------------

absl::Status BusDriver::CheckCall(const OutgoingCall& call, size_t bytes,
                                  std::chrono::milliseconds timeout) {
  SOTTO_RETURN_IF_ERROR(CheckCallName(call.name()));
  SOTTO_RETURN_IF_ERROR(CheckMessageSize(bytes));
  if (timeout.count() > bus::kCallTimeoutMax.millis()) {
    return InvalidCall(absl::StrCat("the call's timeout is ", timeout.count(), " ms; the limit is ",
                                    bus::kCallTimeoutMax.millis(), " ms"));
  }
  if (call.is_blocking() && (!host_.MayBlock() || runner_->InCallback())) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kMustNotBlock,
                      "the call was not sent, because waiting in a callback or a SimCluster could "
                      "deadlock; use Call or CallAll there");
  }
  if (now_ >= sends_end_at_ || leave_ == Leave::kDone) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kNodeNotReady,
                      "the call was not sent, because this node is leaving or has left");
  }
  SOTTO_RETURN_IF_ERROR(local_.membership());
  if (call.is_blocking() || backlog_->reply_bytes <= kWaitingReplyBytesMax) return absl::OkStatus();
  return CallsExhausted("the replies of too many calls wait for this node's callbacks");
}

bool BusDriver::IsLimited(const std::string& member) {
  if (member == name_) return own_rule_.has_value();
  return host_.Membership().RuleOf(member).has_value();
}

absl::StatusOr<uint64_t> BusDriver::EnqueueCall(const MemberInfo& to, const bus::Message& request,
                                                Instant deadline) {
  if (!to.is_self) {
    if (!IsLiving(to.state)) {
      return CodedError(absl::StatusCode::kUnavailable, codes::kMemberUnreachable,
                        "the call was not sent, because " + to.name + " is not alive");
    }
    const Protocol& protocol = host_.Membership();
    SOTTO_RETURN_IF_ERROR(
        CheckGroupRule(protocol.rules(), protocol.own_group(), Permission::kMessage, to.name));
    // COMPAT(0.10.0): it would skip the frame, and never answer.
    if ((to.claims->capabilities & kCapabilityCalls) == 0) {
      return CallNotServed(to.name, request.call);
    }
  }
  const uint64_t id = to.is_self ? machine_.CallSelf(request, deadline)
                                 : machine_.Send(BusMemberOf(to), request, deadline);
  if (id != 0) return id;
  return CallsExhausted("too many calls or bytes wait for " + to.name + " or other members");
}

void BusDriver::StartCall(std::shared_ptr<OutgoingCall> call,
                          std::optional<std::string_view> member, std::string payload,
                          std::chrono::milliseconds timeout) {
  const bus::Message request{.payload = std::make_shared<const std::string>(std::move(payload)),
                             .call = call->name()};
  const std::lock_guard lock(*lock_);
  if (is_stopped_ || call->is_cancelled()) {
    call->reply(call->AddMember(member.value_or(name_))).payload = NodeStopped();
    return OutgoingCall::Release(std::move(call));
  }
  // A step removes the cancelled calls, which makes room for this one.
  if (backlog_->has_cancellation) Step();
  UpdateMachine();
  const absl::Status allowed = CheckCall(*call, request.payload->size(), timeout);
  const Instant deadline =
      allowed.ok() ? std::min(now_ + std::max(timeout, {}), sends_end_at_) : now_;
  const auto add = [&](std::string_view name, const MemberInfo* to) {
    const size_t index = call->AddMember(name);
    MemberReply& reply = call->reply(index);
    reply.is_limited = to != nullptr && IsLimited(reply.member);
    const absl::StatusOr<uint64_t> id = !allowed.ok()   ? allowed
                                        : to == nullptr ? MemberUnknownError(name)
                                                        : EnqueueCall(*to, request, deadline);
    if (!id.ok()) {
      reply.payload = id.status();
      ++calls_failed_;
      return;
    }
    const auto process = to->is_self ? std::nullopt : std::optional(to->claims->boot_id);
    calls_.emplace_hint(calls_.end(), *id, OpenRequest{call, index, process});
  };
  const std::optional<MemberInfo> only = member ? host_.Membership().Find(*member) : std::nullopt;
  if (member) {
    add(*member, only ? &*only : nullptr);
  } else {
    for (const MemberInfo& to : host_.Membership().Members(false)) {
      if (to.is_self || IsLiving(to.state)) add(to.name, &to);
    }
  }
  OutgoingCall::Release(std::move(call));
  if (only) return StepAfterSend(only->claims->boot_id, deadline);
  StepSoon(/*is_alone=*/true);
}

void BusDriver::Call(std::optional<std::string_view> member, std::string_view name,
                     std::string payload, std::chrono::milliseconds timeout,
                     OutgoingCall::Done done, std::stop_token stop) {
  if (fork_.InChild()) {  // the child has no thread for callbacks
    return OutgoingCall::Hand(
        {{.member = std::string(member.value_or(name_)), .payload = fork_.Check()}}, done);
  }
  StartCall(
      std::make_shared<OutgoingCall>(name, std::move(done), std::move(stop), runner_, backlog_),
      member, std::move(payload), timeout);
}

std::vector<MemberReply> BusDriver::CallAndWait(std::optional<std::string_view> member,
                                                std::string_view name, std::string payload,
                                                std::chrono::milliseconds timeout) {
  const auto self = shared_from_this();
  const auto result = std::make_shared<FirstResult<std::vector<MemberReply>>>();
  Call(member, name, std::move(payload), timeout, result, {});
  auto replies = result->Take(std::clamp(timeout, {}, kWaitMax) + kBlockingCallGrace);
  if (replies) return *std::move(replies);
  return {
      {.member = std::string(member.value_or(name_)),
       .ran = MemberReply::Ran::kMaybe,
       .payload = CodedError(absl::StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
                             "this node's event loop has not ended the call, which may have run")}};
}

void BusDriver::RemoveCancelledCalls() {
  if (!backlog_->has_cancellation || !backlog_->has_cancellation.exchange(false)) return;
  for (const auto& [id, request] : calls_) {
    if (request.call->is_cancelled()) machine_.CancelCall(request.process, id);
  }
}

void BusDriver::FinishCall(const bus::SendFinished& finished) {
  auto entry = calls_.extract(finished.receipt.id);
  OpenRequest& request = entry.mapped();
  request.call->SetResult(request.index, finished);
  MemberReply& reply = request.call->reply(request.index);
  reply.is_limited |= reply.payload.ok() && IsLimited(reply.member);
  if (!request.call->is_cancelled()) ++(reply.payload.ok() ? calls_answered_ : calls_failed_);
  OutgoingCall::Release(std::move(request.call));
}

void BusDriver::StopCalls() {
  while (!calls_.empty()) {
    FinishCall({{calls_.begin()->first, bus::Outcome::kUnconfirmed}, {}, "this node has stopped"});
  }
}

void BusDriver::AddCallStats(NodeStats* stats) {
  const std::lock_guard lock(*lock_);
  stats->calls_answered = calls_answered_;
  stats->calls_failed = calls_failed_;
  stats->calls_open = calls_.size();
  stats->calls_received = calls_received_;
  stats->calls_refused = calls_refused_;
}

}  // namespace sotto
