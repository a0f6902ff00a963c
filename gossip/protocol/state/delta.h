// Builds and applies the deltas that carry small changes of a document in one datagram.
//
// Ownership: values. Threads: pure functions.
// Errors: each function returns nothing if the delta does not fit or is malformed.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATE_DELTA_H_
#define SOTTO_GOSSIP_PROTOCOL_STATE_DELTA_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "gossip/protocol/messages.h"
#include "sotto/document.h"

namespace sotto {

using StateKeys = std::set<std::string>;

StateKeys ChangedKeys(const StateEntries& before, const StateEntries& after);

// The whole document, if it fits in one packet with its head.
std::optional<StateDelta> MakeWholeDelta(const Statement& head, const StateEntries& entries,
                                         size_t packet_bytes);
// The current values of `keys`, which are all keys that changed after version `base`.
std::optional<StateDelta> MakeDelta(const Statement& head, const StateEntries& entries,
                                    uint64_t base, const StateKeys& keys, size_t packet_bytes);
// The caller must check the result against the head's hash.
std::optional<StateEntries> ApplyDelta(StateEntries entries, const StateDelta& delta);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_DELTA_H_
