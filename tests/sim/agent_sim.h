// The agent simulator: tokens, admission, eviction, the list of hosts and health under faults.
//
// It adds the agent's production parts to the processes of the rotation simulator, and checks the
// invariants of agent_checks.h. Threads: none, and one run at a time in a process.
#ifndef SOTTO_TESTS_SIM_AGENT_SIM_H_
#define SOTTO_TESTS_SIM_AGENT_SIM_H_

#include <cstdint>

#include "tests/sim/rotation_sim.h"

namespace sotto::rotation_sim {

RotationSimResult RunAgentSim(uint64_t seed);

}  // namespace sotto::rotation_sim

#endif  // SOTTO_TESTS_SIM_AGENT_SIM_H_
