#include "gossip/bus/incoming_call.h"

#include "absl/strings/str_cat.h"
#include "gossip/bus/bus_driver.h"
#include "gossip/node/node_callbacks.h"
#include "gossip/wire/wire.h"

namespace sotto {

IncomingCall::~IncomingCall() {
  if (has_ended_) return;
  if (has_run_) {
    Fail(absl::AbortedError("the handler has run, but dropped the call without a reply"));
  } else {
    SendReceipt({.outcome = bus::Outcome::kBusy});
  }
}

void IncomingCall::Run(std::shared_ptr<IncomingCall> call, CallbackRunner& runner) {
  struct {
    bool is_served = false;
    bool has_thrown = false;
  } run;
  call->has_run_ = runner.Run(call.get(), [&call, &run] {
    run.has_thrown = true;
    run.is_served = call->handler_->Run(Call(call));
    run.has_thrown = false;
  });
  if (!call->has_run_) return;
  // The exception's text stays in this node's log, because it was not written for the caller.
  if (run.has_thrown) {
    call->Fail(absl::AbortedError("the handler has run, but threw an exception; see its log"));
  } else if (!run.is_served) {
    call->SendReceipt({.outcome = bus::Outcome::kRefused});
  } else if (call.use_count() > 1) {
    call->SendReceipt({.outcome = bus::Outcome::kDeferred});
  }
}

void IncomingCall::Reply(absl::StatusOr<std::string> reply) {
  if (!reply.ok()) return Fail(reply.status());
  if (reply->size() > kMessageBytesMax) {
    return Fail(
        absl::OutOfRangeError(absl::StrCat("the handler has run, but its reply has ", reply->size(),
                                           " bytes; the limit is ", kMessageBytesMax)));
  }
  SendReceipt({.outcome = bus::Outcome::kDelivered,
               .data = std::make_shared<const std::string>(*std::move(reply))});
}

void IncomingCall::Fail(const absl::Status& error) {
  SendReceipt(
      {.outcome = bus::Outcome::kFailed,
       .data = std::make_shared<const std::string>(error.message().substr(0, kMessageBytesMax)),
       .error_kind = static_cast<uint8_t>(error.code())});
}

void IncomingCall::SendReceipt(bus::Receipt receipt) {
  const bool is_final = receipt.outcome != bus::Outcome::kDeferred;
  const bool had_ended = is_final ? has_ended_.exchange(true) : has_ended_.load();
  if (had_ended || fork_.InChild()) return;
  if (const std::shared_ptr<BusDriver> driver = driver_.lock()) {
    driver->FinishMessage(request_.ticket, std::move(receipt), !has_receipt_.exchange(true));
  }
}

}  // namespace sotto
