// The threshold from which health reports that a limit is nearly used up. A pure function.
#ifndef SOTTO_GOSSIP_PROTOCOL_NEARLY_FULL_H_
#define SOTTO_GOSSIP_PROTOCOL_NEARLY_FULL_H_

#include <cstddef>

namespace sotto {

constexpr bool IsNearlyFull(size_t used, size_t limit) { return used * 10 >= limit * 9; }

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_NEARLY_FULL_H_
