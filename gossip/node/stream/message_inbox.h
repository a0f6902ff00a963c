// Messages of applications on the receiving side: how many may wait, and their way to the callback.
//
// A place is taken when a message arrives and given back when the callback has returned, so that
// neither a fast sender nor a slow application makes this node hold more than the limits below.
// Threads: Admit() and the end of a place: any; the rest on the node's strand.
// Ownership: places hold what they count in.
#ifndef SOTTO_GOSSIP_NODE_STREAM_MESSAGE_INBOX_H_
#define SOTTO_GOSSIP_NODE_STREAM_MESSAGE_INBOX_H_

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>

#include "gossip/bus/incoming_call.h"
#include "gossip/bus/message_receivers.h"
#include "gossip/node/node_callbacks.h"
#include "gossip/protocol/bus/frames.h"
#include "gossip/wire/wire.h"
#include "sotto/node.h"

namespace sotto {

class MessageInbox {
 public:
  static constexpr size_t kWaitingMax = 4'096;
  static constexpr size_t kWaitingPerSenderMax = 2 * bus::kWindowMessages;
  static constexpr size_t kBytesMax = 16 * kMessageBytesMax;
  static constexpr size_t kBytesPerSenderMax = 2 * kMessageBytesMax;
  // A message whose callback has not begun by then is refused as busy.
  static constexpr std::chrono::seconds kCallbackTimeout{15};

  using Callback = std::function<void(const ReceivedMessage&)>;
  using Place = std::shared_ptr<void>;

  // `callback` may be null. While there is no receiver, messages are refused.
  MessageInbox(std::shared_ptr<CallbackRunner> runner, Callback callback);

  bool is_open() const { return !receivers_->empty(); }
  const std::shared_ptr<MessageReceivers>& receivers() const { return receivers_; }
  // Whether a message or call waits, besides one that this thread is handling. Any thread may ask.
  bool HasWaiting() const;
  // Null: there is no room.
  Place Admit(const std::string& from, size_t bytes);
  // Hands the message to the application. `done` runs on the callback's thread, after the place is
  // free again.
  void Post(ReceivedMessage message, Place place, std::function<void(bus::Outcome)> done);
  // Takes a place for the call, and hands it to its handler. See BusHost::Deliver.
  void Post(std::shared_ptr<IncomingCall> call);

 private:
  struct Counts;
  const std::shared_ptr<CallbackRunner> runner_;
  const std::shared_ptr<MessageReceivers> receivers_;
  const std::shared_ptr<Counts> counts_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_MESSAGE_INBOX_H_
