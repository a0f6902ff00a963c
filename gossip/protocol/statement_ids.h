// Computes the difference between two sides of a sync from statement ids.
//
// A statement's id is the first 8 bytes of its hash (PrefixOf). With hours of work, a member can
// make two of its own statements collide. A sync of full tables still distinguishes them.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATEMENT_IDS_H_
#define SOTTO_GOSSIP_PROTOCOL_STATEMENT_IDS_H_

#include <cstdint>
#include <span>
#include <vector>

#include "sotto/statement.h"

namespace sotto {

// What to send to the peer, and what to request from it.
struct StatementDifference {
  std::vector<StatementRef> lacking;  // only this node has them
  std::vector<uint64_t> wanted;       // only the peer has them
};

// Sorted.
std::vector<uint64_t> IdsOf(std::span<const StatementRef> held);
StatementDifference Compare(std::span<const StatementRef> held, std::span<const uint64_t> theirs);
// Returns the statements that have one of these ids.
std::vector<StatementRef> Pick(std::span<const StatementRef> held, std::span<const uint64_t> ids);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATEMENT_IDS_H_
