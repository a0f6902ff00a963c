// What the two ends of a push/pull sync send each other (docs/internals/protocol.md, State sync).
//
// Pure functions of the member list. Threads: none. Errors: none; the results are bounded.
#ifndef SOTTO_GOSSIP_PROTOCOL_SYNC_SYNC_TABLE_H_
#define SOTTO_GOSSIP_PROTOCOL_SYNC_SYNC_TABLE_H_

#include <cstdint>
#include <span>
#include <vector>

#include "gossip/protocol/membership/membership.h"
#include "gossip/protocol/protocol_values.h"

namespace sotto {

// The statements of all living members, and the names of the dead. A node that has not announced
// itself lists its own name last among the dead, to get its tombstone if one exists. For the same
// reason, a member that is unconfirmed after a long pause is listed among the dead.
SyncTable BuildSyncTable(const Membership& members, const LocalState& self);

// A client's reply to a server that sent `theirs`, or `ids` in place of the statements.
SyncReply BuildSyncReply(SyncTable ours, const SyncTable& theirs, std::span<const uint64_t> ids);

// The tombstones that the sender of `theirs` lacks.
std::vector<StatementRef> FindTombstones(const Membership& members, const SyncTable& theirs);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_SYNC_SYNC_TABLE_H_
