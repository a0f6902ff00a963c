// The invariants of restored databases and of keys that an operator writes by SQL.
//
//   login   A restore brings back the logins of its backup. A host that had read the access removal
//           reports STORE_EXPOSED after its next read. If all hosts had read it, none of their keys
//           reaches the database until the operator confirms the removal again.
//   manual  A key written by SQL is activated, or the key history says that it was replaced.
//           Exempt: the operator overwrote it, restored a backup, or removed its only host.
// Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_DATABASE_CHECKS_H_
#define SOTTO_TESTS_SIM_AGENT_DATABASE_CHECKS_H_

#include <cstdint>
#include <string>

#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {

// The backup with this number was restored. 0: the tables were emptied, and the logins remain.
void RestoreLogins(World& world, uint64_t backup);
// Call it once a second.
void CheckRestoredLogins(World& world);
// The operator repeats `evict --access-removed` on one node that asks for it.
void ConfirmLostRemovals(World& world);

// Why a manually written key is neither used nor reported yet; empty if there is no such key.
std::string FindIgnoredManualKey(World& world);

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_DATABASE_CHECKS_H_
