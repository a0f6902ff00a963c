// The application's receivers of direct messages on one node, real or simulated.
//
// Ownership: shared. A subscription may outlive it. Threads: any, without the node lock.
// Errors: an exception from a receiver passes through Deliver, and skips the later receivers.
#ifndef SOTTO_GOSSIP_BUS_MESSAGE_RECEIVERS_H_
#define SOTTO_GOSSIP_BUS_MESSAGE_RECEIVERS_H_

#include <memory>
#include <mutex>
#include <vector>

#include "gossip/base/fork_watch.h"
#include "gossip/bus/guarded_callback.h"
#include "sotto/cluster.h"

namespace sotto {

class MessageReceivers : public std::enable_shared_from_this<MessageReceivers> {
 public:
  // `first` is NodeOptions::on_message, and may be null.
  explicit MessageReceivers(Cluster::MessageCallback first = nullptr);

  // A null callback is no receiver.
  std::unique_ptr<Cluster::Subscription> Add(Cluster::MessageCallback callback);
  // Ends all subscriptions, also for a message that is being delivered.
  void Clear();
  // It may be called under the node lock.
  bool empty() const;
  // Calls each receiver on this thread. Returns false if there was none.
  bool Deliver(const ReceivedMessage& message) const;

 private:
  using Receiver = GuardedCallback<const ReceivedMessage&>;

  const ForkGuard fork_;
  const Cluster::MessageCallback first_;
  mutable std::mutex mutex_;  // guards the list; never held during a callback
  std::vector<std::shared_ptr<Receiver>> receivers_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BUS_MESSAGE_RECEIVERS_H_
