#include "gossip/bus/outgoing_call.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// A faulty member can send any number, but an error must not become OK.
absl::StatusCode KindOfHandlerError(uint8_t number) {
  const auto kind = static_cast<absl::StatusCode>(number);
  const bool is_error = kind > absl::StatusCode::kOk && kind <= absl::StatusCode::kUnauthenticated;
  return is_error ? kind : absl::StatusCode::kUnknown;
}

absl::StatusOr<std::string> ResultOfCall(const bus::SendFinished& finished,
                                         const std::string& member, const std::string& name) {
  using absl::StatusCode;
  const bus::Receipt& receipt = finished.receipt;
  const auto data = [&] { return receipt.data ? *receipt.data : std::string(); };
  const auto error = [&](StatusCode kind, std::string_view code, const char* what) {
    return CodedError(kind, code,
                      absl::StrCat("the call ", name, " to ", member, " ", what,
                                   finished.why.empty() ? "" : ": ", finished.why));
  };
  switch (receipt.outcome) {
    case bus::Outcome::kDelivered:
      return data();
    case bus::Outcome::kFailed:
      return CodedError(KindOfHandlerError(receipt.error_kind), codes::kMessageFailed, data());
    case bus::Outcome::kRefused:
      return CallNotServed(member, name);
    case bus::Outcome::kForbidden:
      return error(StatusCode::kPermissionDenied, codes::kNotPermitted,
                   "did not run, because this host's group is limited. Its rule must allow "
                   "messages to that member, and the handler needs ServeOptions::admits_limited");
    case bus::Outcome::kBusy:
      return error(StatusCode::kUnavailable, codes::kMemberBusy,
                   "did not run, because that member's callbacks are too slow; retry later");
    case bus::Outcome::kReplyDropped:
      return error(StatusCode::kResourceExhausted, codes::kMessageFailed,
                   "has run, but that member had no room to keep the reply; make fewer calls with "
                   "large replies at once");
    case bus::Outcome::kUnreachable:
      return error(StatusCode::kUnavailable, codes::kMemberUnreachable, "did not run");
    case bus::Outcome::kExpiredInQueue:
      return error(StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
                   "timed out before it was sent, and did not run");
    case bus::Outcome::kExpiredInFlight:
      return error(StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
                   "got no reply in time, and may have run");
    case bus::Outcome::kDeferred:  // never the last outcome
    case bus::Outcome::kUnconfirmed:
      break;
  }
  return error(StatusCode::kUnavailable, codes::kMessageUnconfirmed,
               "got no reply, and may have run");
}

}  // namespace

MemberReply::Ran HasHandlerRun(bus::Outcome outcome) {
  using enum bus::Outcome;
  if (outcome == kUnconfirmed || outcome == kExpiredInFlight) return MemberReply::Ran::kMaybe;
  const bool has_run = outcome == kDelivered || outcome == kFailed || outcome == kDeferred ||
                       outcome == kReplyDropped;
  return has_run ? MemberReply::Ran::kYes : MemberReply::Ran::kNo;
}

absl::Status CallNotServed(std::string_view member, std::string_view name) {
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kMessageRefused,
                    absl::StrCat("the call ", std::string(name), " did not run, because ",
                                 std::string(member), " does not serve that name"));
}

OutgoingCall::OutgoingCall(std::string_view name, Done done, std::stop_token stop,
                           std::shared_ptr<CallbackRunner> runner,
                           std::shared_ptr<CallBacklog> backlog)
    : name_(name),
      done_(std::move(done)),
      backlog_(std::move(backlog)),
      cancellation_(std::move(runner), std::move(stop),
                    [this] { backlog_->has_cancellation = true; }) {
  ++backlog_->callbacks;
}

OutgoingCall::~OutgoingCall() {
  backlog_->reply_bytes -= reply_bytes_;
  --backlog_->callbacks;
}

size_t OutgoingCall::AddMember(std::string_view member) {
  replies_.push_back({.member = std::string(member), .payload = std::string()});
  return replies_.size() - 1;
}

void OutgoingCall::SetResult(size_t index, const bus::SendFinished& finished) {
  MemberReply& reply = replies_[index];
  reply.ran = HasHandlerRun(finished.receipt.outcome);
  reply.payload = ResultOfCall(finished, reply.member, name_);
}

void OutgoingCall::Release(std::shared_ptr<OutgoingCall> call) {
  if (call.use_count() > 1) return;
  if (call->is_blocking()) return Hand(std::move(call->replies_), call->done_);
  for (const MemberReply& reply : call->replies_) {
    call->reply_bytes_ +=
        reply.payload.ok() ? reply.payload->size() : reply.payload.status().message().size();
  }
  call->backlog_->reply_bytes += call->reply_bytes_;
  // The callbacks' thread gets the only reference, so it destroys what `done` has captured.
  const std::shared_ptr<CallbackRunner> runner = call->cancellation_.runner();
  runner->Post([call = std::move(call)] {
    call->cancellation_.RunUnlessRequested([&] { Hand(std::move(call->replies_), call->done_); });
  });
}

void OutgoingCall::Hand(std::vector<MemberReply> replies, const Done& done) {
  if (const auto* one = std::get_if<Cluster::ReplyCallback>(&done)) {
    if (*one) (*one)(std::move(replies.front()));
  } else if (const auto* all = std::get_if<Cluster::RepliesCallback>(&done)) {
    if (*all) (*all)(std::move(replies));
  } else {
    std::get<Waiter>(done)->Set(std::move(replies));
  }
}

}  // namespace sotto
