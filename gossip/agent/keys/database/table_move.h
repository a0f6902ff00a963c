// Tells a move to another database from a rollback.
//
// Each database counts its own generations, so a copy of another host's SQLite file can give this
// node's key a lower one. Threads: as a plain function; it blocks on the disk and the database.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_TABLE_MOVE_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_TABLE_MOVE_H_

#include <cstdint>

#include "sotto/agent_config.h"
#include "store/sql/database.h"

namespace sotto {

// The generation that the node must demand of `database`. It is below `seen` only if the node last
// used its default SQLite file, and `database` has the key of `seen` under a lower generation.
uint64_t GenerationAfterMove(const AgentConfig& config, Database& database, uint64_t seen);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_TABLE_MOVE_H_
