// Keeps a joining node's streams open for a moment, so that its next sync with the same member
// needs no TLS handshake (decision 0015).
//
// The peer decides whether a sync stream stays open. A busy peer closes it.
// Ownership: a coroutine owns each stream and keeps the node's parts alive. This object belongs to
// those parts. Threads: the node's strand. Errors: none; the caller dials if it gets no stream.
#ifndef SOTTO_GOSSIP_NODE_STREAM_KEPT_STREAMS_H_
#define SOTTO_GOSSIP_NODE_STREAM_KEPT_STREAMS_H_

#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>

#include "gossip/node/stream/conversation.h"
#include "sotto/member.h"

namespace sotto {

class KeptStreams {
 public:
  KeptStreams() = default;
  KeptStreams(size_t capacity, std::chrono::milliseconds idle_timeout)
      : capacity_(capacity), idle_timeout_(idle_timeout) {}

  // `talk` is between two syncs. It replaces a kept stream to the same process. If too many streams
  // are kept, the oldest is closed.
  void Keep(const std::shared_ptr<Conversation>& talk);
  // A kept stream to this process, or null if there is none that is still usable and trusted.
  std::shared_ptr<Conversation> Take(const BootId& peer);

 private:
  std::shared_ptr<Conversation> Remove(const BootId& peer);
  boost::asio::awaitable<void> CloseWhenIdle(std::shared_ptr<Conversation> talk, uint64_t id);

  std::map<uint64_t, std::weak_ptr<Conversation>> kept_;  // each Keep() uses a new id
  size_t capacity_ = 4;
  std::chrono::milliseconds idle_timeout_ = std::chrono::seconds(3);
  uint64_t next_id_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_KEPT_STREAMS_H_
