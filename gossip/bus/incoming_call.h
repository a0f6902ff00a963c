// One call on its way to a handler, and until its reply.
//
// Ownership: shared by the copies of the application's Call. It may outlive the node.
// Threads: any. Errors: the caller gets them.
#ifndef SOTTO_GOSSIP_BUS_INCOMING_CALL_H_
#define SOTTO_GOSSIP_BUS_INCOMING_CALL_H_

#include <atomic>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "gossip/base/fork_watch.h"
#include "gossip/bus/guarded_callback.h"
#include "gossip/protocol/bus/machine.h"
#include "sotto/cluster.h"

namespace sotto {

class BusDriver;
class CallbackRunner;

class IncomingCall final : public Call::Source {
 public:
  using Handler = GuardedCallback<Call>;

  IncomingCall(std::weak_ptr<BusDriver> driver, std::shared_ptr<Handler> handler,
               bus::DeliverMessage request, bool is_limited)
      : driver_(std::move(driver)),
        handler_(std::move(handler)),
        request_(std::move(request)),
        is_limited_(is_limited) {}
  // Without a reply, the caller gets an error. If Run() was never called, that is MEMBER_BUSY.
  ~IncomingCall() override;

  // Calls the handler. Only from a work that was posted to `runner`, with the only reference.
  static void Run(std::shared_ptr<IncomingCall> call, CallbackRunner& runner);

  const std::string& member() const override { return request_.from; }
  bool is_limited() const override { return is_limited_; }
  const std::string& payload() const override { return *request_.payload; }
  void Reply(absl::StatusOr<std::string> reply) override;
  // On the clock of the BusHost. The handler need not run later.
  Instant deadline() const { return request_.deadline; }

 private:
  void Fail(const absl::Status& error);
  void SendReceipt(bus::Receipt receipt);

  const ForkGuard fork_;
  const std::weak_ptr<BusDriver> driver_;
  const std::shared_ptr<Handler> handler_;
  const bus::DeliverMessage request_;
  const bool is_limited_;
  bool has_run_ = false;
  std::atomic<bool> has_receipt_{false};
  std::atomic<bool> has_ended_{false};  // it has a receipt other than kDeferred
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BUS_INCOMING_CALL_H_
