// The memory limits of topics, messages and calls. A test sets them in SimCluster's options.
//
// Ownership: a value. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_BUS_LIMITS_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_BUS_LIMITS_H_

#include <cstddef>

namespace sotto::bus {

// Simulations make these small, so that every limit is reached.
struct Limits {
  size_t queue_bytes = size_t{8} << 20;         // unacknowledged topic messages for one member
  size_t batch_bytes = size_t{64} << 10;        // a larger message is sent in its own batch
  size_t write_bytes = size_t{256} << 10;       // for one stream in one step; also forces an Ack
  size_t subscriber_bytes = size_t{128} << 20;  // unread by all local subscriptions together
  size_t reply_bytes = size_t{128} << 20;       // replies that their callers have not confirmed
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_BUS_LIMITS_H_
