// Actions with a second cluster of the same name, and with copies of the shared database.
//
// Each action runs the world until its fault has ended, and checks the outcome. Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_OTHER_CLUSTER_H_
#define SOTTO_TESTS_SIM_AGENT_OTHER_CLUSTER_H_

#include "tests/sim/agent/world.h"

namespace sotto::agent_sim {

// A host of another cluster starts on the shared database. It must fail and write nothing.
void StartStranger(World& world);
// Another cluster's dump replaces the shared tables. No host may take its key or change a row.
// The operator then restores the former tables, or takes the database over.
void LoadForeignDump(World& world);
// A host restarts on a copy of the shared database. `keys verify` must not claim that it is shared.
void UseDatabaseCopy(World& world);

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_OTHER_CLUSTER_H_
