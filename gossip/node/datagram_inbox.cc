#include "gossip/node/datagram_inbox.h"

#include <utility>

namespace sotto {

DatagramInbox::DatagramInbox(std::shared_ptr<CallbackRunner> runner, Callback callback)
    : runner_(std::move(runner)),
      receiver_(callback ? std::make_shared<Receiver>(std::move(callback)) : nullptr) {}

bool DatagramInbox::Deliver(ReceivedMessage datagram) {
  if (!receiver_ || receiver_->waiting >= kWaitingMax) return false;
  ++receiver_->waiting;
  runner_->PostCall([receiver = receiver_, datagram = std::move(datagram)] {
    --receiver->waiting;
    receiver->callback(datagram);
  });
  return true;
}

}  // namespace sotto
