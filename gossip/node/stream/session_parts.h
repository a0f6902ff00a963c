// The parts of a node that a stream session uses.
//
// Ownership: it belongs to the owner of those parts. A session can outlive Node, so it takes a
// SessionPartsRef from Hold(), which keeps that owner alive. Threads: the node's strand.
#ifndef SOTTO_GOSSIP_NODE_STREAM_SESSION_PARTS_H_
#define SOTTO_GOSSIP_NODE_STREAM_SESSION_PARTS_H_

#include <exception>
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

// In place of asio::detached. With that type, the linker could give sotto the embedding program's
// copy of co_spawn, which may recycle coroutine frames (tools/deps/BUILD.bazel).
struct IgnoreOutcome {
  void operator()(const std::exception_ptr&) const {}
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_SESSION_PARTS_H_
