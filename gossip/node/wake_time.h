// Aligns a node's wake-ups to a time grid that all nodes on the host share. One wake-up then serves
// many timers, and the resulting datagrams are read in batches.
#ifndef SOTTO_GOSSIP_NODE_WAKE_TIME_H_
#define SOTTO_GOSSIP_NODE_WAKE_TIME_H_

#include "sotto/options.h"
#include "sotto/time.h"

namespace sotto {

struct Deadlines {
  Instant next = Instant::Never();    // the next deadline of any kind
  Instant urgent = Instant::Never();  // the next deadline that is not routine
};

// A routine deadline is delayed to the next grid point, by at most 67 ms. An urgent deadline is
// also delayed by at most an eighth of its wait. The result may precede both deadlines; in that
// case, call again after waking.
Instant WakeTime(Instant now, Deadlines deadlines, const ProtocolOptions& options);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_WAKE_TIME_H_
