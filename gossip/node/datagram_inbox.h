// Queues application datagrams for the callback. Like a socket buffer, it drops them when full.
//
// Threads: the node's strand. The callback runs on the CallbackRunner.
// Ownership: queued datagrams keep the callback alive. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_DATAGRAM_INBOX_H_
#define SOTTO_GOSSIP_NODE_DATAGRAM_INBOX_H_

#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "gossip/node/node_callbacks.h"
#include "sotto/node.h"

namespace sotto {

class DatagramInbox {
 public:
  static constexpr int kWaitingMax = 1'024;

  using Callback = std::function<void(const ReceivedMessage&)>;

  // If `callback` is null, all datagrams are dropped.
  DatagramInbox(std::shared_ptr<CallbackRunner> runner, Callback callback);

  // Returns false if the datagram was dropped.
  bool Deliver(ReceivedMessage datagram);

 private:
  struct Receiver {
    explicit Receiver(Callback taken) : callback(std::move(taken)) {}
    Callback callback;
    std::atomic<int> waiting{0};
  };
  const std::shared_ptr<CallbackRunner> runner_;
  const std::shared_ptr<Receiver> receiver_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_DATAGRAM_INBOX_H_
