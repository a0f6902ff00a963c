// The parts of a node that a stream session uses.
//
// Ownership: it belongs to the owner of those parts. A session can outlive Node, so it takes a
// SessionPartsRef from Hold(), which keeps that owner alive. Threads: the node's strand.
#ifndef SOTTO_GOSSIP_NODE_STREAM_SESSION_PARTS_H_
#define SOTTO_GOSSIP_NODE_STREAM_SESSION_PARTS_H_

#include <memory>

#include "gossip/node/key_exchange.h"
#include "gossip/node/node_cipher.h"
#include "gossip/node/node_context.h"
#include "gossip/node/trust_manager.h"

namespace sotto {

class Joiner;
class SmallPaths;

struct SessionParts {
  NodeContext& context;
  NodeCipher& cipher;
  KeyExchange& keys;
  TrustManager& trust;
  SmallPaths& small_paths;
  Joiner& joiner;

  std::shared_ptr<const SessionParts> Hold() const { return context.Hold(this); }
};
using SessionPartsRef = std::shared_ptr<const SessionParts>;

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_SESSION_PARTS_H_
