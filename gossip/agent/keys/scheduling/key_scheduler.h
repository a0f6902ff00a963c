// Decides when KeyReconciler::Step runs. KeyThread implements it, and so does the simulator.
//
// Threads: Wake from any thread, including the node's own. Await blocks.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_SCHEDULING_KEY_SCHEDULER_H_
#define SOTTO_GOSSIP_AGENT_KEYS_SCHEDULING_KEY_SCHEDULER_H_

#include <cstdint>
#include <functional>

#include "gossip/agent/keys/scheduling/key_waker.h"
#include "sotto/log.h"

namespace sotto {

class KeyReconciler;
class Node;

class KeyScheduler {
 public:
  virtual ~KeyScheduler() = default;

  // The reconciler adds itself, and calls Stop before it is destroyed.
  virtual void Add(KeyReconciler* /*keys*/) {}
  // The node calls these two through its KeyCourier. Stop waits for a running step.
  virtual void Begin(Node* /*node*/, const LogSink& /*log*/) {}
  virtual void Stop() {}

  // Asks for a step, at most this long after the last one began.
  virtual void Wake(KeyWake wake) = 0;
  // Returns whether `is_done` came true in time. It is checked after each step and each Wake.
  virtual bool Await(int64_t timeout_ms, const std::function<bool()>& is_done) = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_SCHEDULING_KEY_SCHEDULER_H_
