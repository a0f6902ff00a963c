// When a node wakes for the protocol's deadlines: where it can, at instants that all nodes of this
// host share. One wake-up then serves the timers of many, and the datagrams that they send are read
// together.
#ifndef SOTTO_GOSSIP_NODE_WAKE_TIME_H_
#define SOTTO_GOSSIP_NODE_WAKE_TIME_H_

#include "gossip/base/time.h"
#include "gossip/protocol/options.h"

namespace sotto {

struct Deadlines {
  Instant next = Instant::Never();    // of any kind
  Instant urgent = Instant::Never();  // the next that is no routine
};

// Routine waits for the next shared instant, 67 ms at most. What is urgent is late by no more than
// that, nor than an eighth of the wait for it. May be ahead of both: ask again then.
Instant WakeTime(Instant now, Deadlines deadlines, const ProtocolOptions& options);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_WAKE_TIME_H_
