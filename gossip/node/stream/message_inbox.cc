#include "gossip/node/stream/message_inbox.h"

#include <algorithm>
#include <map>
#include <mutex>
#include <utility>

#include "gossip/base/clock.h"
#include "gossip/node/after_turn.h"

namespace sotto {

struct MessageInbox::Counts {
  struct Load {
    size_t waiting = 0;
    size_t bytes = 0;
    bool HasRoom(size_t more, size_t waiting_max, size_t bytes_max) const {
      return waiting < waiting_max && bytes + more <= bytes_max;
    }
    void Add(size_t more) { ++waiting, bytes += more; }
    void Remove(size_t less) { --waiting, bytes -= less; }
  };
  std::mutex mutex;
  Load all;
  std::map<std::string, Load> by_sender;
};

MessageInbox::MessageInbox(std::shared_ptr<CallbackRunner> runner, Callback callback)
    : runner_(std::move(runner)),
      receivers_(std::make_shared<MessageReceivers>(std::move(callback))),
      counts_(std::make_shared<Counts>()) {}

bool MessageInbox::HasWaiting() const {
  const size_t own = runner_->InCallback(receivers_.get()) ? 1 : 0;
  const std::lock_guard lock(counts_->mutex);
  return counts_->all.waiting > own;
}

MessageInbox::Place MessageInbox::Admit(const std::string& from, size_t bytes) {
  const std::lock_guard lock(counts_->mutex);
  const auto known = counts_->by_sender.find(from);
  const Counts::Load theirs = known != counts_->by_sender.end() ? known->second : Counts::Load();
  if (!counts_->all.HasRoom(bytes, kWaitingMax, kBytesMax) ||
      !theirs.HasRoom(bytes, kWaitingPerSenderMax, kBytesPerSenderMax)) {
    return nullptr;
  }
  counts_->all.Add(bytes);
  counts_->by_sender[from].Add(bytes);
  return Place(counts_.get(), [counts = counts_, from, bytes](void*) {
    const std::lock_guard held(counts->mutex);
    counts->all.Remove(bytes);
    const auto it = counts->by_sender.find(from);
    it->second.Remove(bytes);
    if (it->second.waiting == 0) counts->by_sender.erase(it);
  });
}

void MessageInbox::Post(ReceivedMessage message, Place place,
                        std::function<void(bus::Outcome)> done) {
  const auto expiry = std::chrono::steady_clock::now() + kCallbackTimeout;
  auto call = [runner = runner_, receivers = receivers_, message = std::move(message),
               place = std::move(place), done = std::move(done), expiry]() mutable {
    bus::Outcome outcome = bus::Outcome::kBusy;
    if (std::chrono::steady_clock::now() < expiry) {
      runner->Run(receivers.get(), [&] {
        outcome = bus::Outcome::kFailed;  // if the callback throws
        outcome = receivers->Deliver(message) ? bus::Outcome::kDelivered : bus::Outcome::kRefused;
      });
    }
    place = nullptr;
    done(outcome);
  };
  // `done` takes the node lock.
  AfterTurn::Run(
      [runner = runner_, call = std::move(call)]() mutable { runner->Post(std::move(call)); });
}

void MessageInbox::Post(std::shared_ptr<IncomingCall> call) {
  Place place = Admit(call->member(), call->payload().size());
  if (!place) return;
  const Instant expiry = std::min(call->deadline(), SteadyNow() + kCallbackTimeout);
  auto run = [runner = runner_, call = std::move(call), place = std::move(place),
              expiry]() mutable {
    place = nullptr;  // the reply frees the caller's window, and can precede the handler's return
    if (SteadyNow() < expiry) IncomingCall::Run(std::move(call), *runner);
  };
  AfterTurn::Run(
      [runner = runner_, run = std::move(run)]() mutable { runner->Post(std::move(run)); });
}

}  // namespace sotto
