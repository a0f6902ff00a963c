// Compares spans of time that different nodes have measured.
#ifndef SOTTO_GOSSIP_PROTOCOL_CLOCK_DRIFT_H_
#define SOTTO_GOSSIP_PROTOCOL_CLOCK_DRIFT_H_

#include "sotto/time.h"

namespace sotto {

// The least that another clock shows for `span`. Clocks differ in speed by under one part in 256.
constexpr Duration LessClockDrift(Duration span) { return span - span / 256; }

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_CLOCK_DRIFT_H_
