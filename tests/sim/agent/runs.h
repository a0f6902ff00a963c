// The agent simulation: whole agents on several hosts, in virtual time.
//
// Every run uses the same hosts (node.h) and network, and checks key_checks.h throughout. The kinds
// of run differ in the operator's commands. Threads: none, and one run at a time in a process.
#ifndef SOTTO_TESTS_SIM_AGENT_RUNS_H_
#define SOTTO_TESTS_SIM_AGENT_RUNS_H_

#include <cstdint>
#include <functional>

#include "tests/sim/agent/world.h"

namespace sotto::agent_sim {

// Key changes under faults of the disks, the database and the clocks, and with a lying member.
SimResult RunKeys(uint64_t seed);
// Tokens, evictions and restored snapshots. It adds host_checks.h.
SimResult RunTokens(uint64_t seed);
// Issuers, renewal and CA replacement. It adds the invariants of ca_cluster.h.
SimResult RunCa(uint64_t seed);
// Key changes, tokens, evictions and CA replacements at once, with all three sets of invariants.
SimResult RunCombined(uint64_t seed);

// The seed selects the kind of run, the cluster, the commands, the faults and the keys.
inline SimResult RunSeed(uint64_t seed) {
  const uint64_t kind = seed % 5, round = seed / 5;
  if (kind < 2) return RunKeys(2 * round + kind);
  if (kind == 2) return RunTokens(round);
  return kind == 3 ? RunCa(round) : RunCombined(round);
}

// RunKeys with a script in place of the random faults.
SimResult RunKeyScript(uint64_t seed, const Layout& layout,
                       const std::function<void(World&)>& script);
// One rotation without faults. counts["message"] has its queries, answers and streams.
SimResult RunOneRotation(size_t hosts, bool has_shared_store);

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_RUNS_H_
