// Keeps a joining node's stream open for a moment, so that its next sync with the same member needs
// no TLS handshake (decision 0015).
//
// The peer decides whether the stream stays open. A busy peer and an older release close it.
// Ownership: a coroutine owns the stream and keeps the node's parts alive. This object belongs to
// those parts. Threads: the node's strand. Errors: none; the caller dials if it gets no stream.
#ifndef SOTTO_GOSSIP_NODE_STREAM_KEPT_STREAM_H_
#define SOTTO_GOSSIP_NODE_STREAM_KEPT_STREAM_H_

#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <memory>

#include "gossip/base/member.h"
#include "gossip/node/stream/conversation.h"

namespace sotto {

class KeptStream {
 public:
  // `talk` is between two syncs. It replaces the stream that was kept before.
  void Keep(const std::shared_ptr<Conversation>& talk);
  // The kept stream if it leads to this process, or null.
  std::shared_ptr<Conversation> Take(const BootId& peer);

 private:
  boost::asio::awaitable<void> CloseWhenIdle(std::shared_ptr<Conversation> talk, uint64_t turn);

  std::weak_ptr<Conversation> talk_;
  uint64_t turn_ = 0;  // rises whenever the stream is taken or replaced
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_KEPT_STREAM_H_
