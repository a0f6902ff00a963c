// The rotation simulator: the production parts of key management on several hosts, in virtual time.
//
// Each host runs a KeyReconciler over real state files and a real SQLite database. Only the
// network, the member table and the stream handshake are models. A run applies faults and commands,
// heals the cluster, and checks the invariants of rotation_checks.h throughout.
// Threads: none, and one run at a time in a process.
#ifndef SOTTO_TESTS_SIM_ROTATION_SIM_H_
#define SOTTO_TESTS_SIM_ROTATION_SIM_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>

namespace sotto {
namespace rotation_sim {
struct Layout;
struct World;
}  // namespace rotation_sim

struct RotationSimResult {
  std::string violation;                   // the first invariant that failed; empty if all held
  std::string history;                     // the faults, commands and log records, one per line
  std::map<std::string, uint64_t> counts;  // how often each kind of event happened
};

// Consecutive seeds cover every scenario on both kinds of store within this many runs.
inline constexpr uint64_t kRotationSimVariants = 18;

// The seed selects the scenario, the store, the faults and the keys.
RotationSimResult RunRotationSim(uint64_t seed);
// The same with a script in place of the random faults.
RotationSimResult RunRotationScript(uint64_t seed, const rotation_sim::Layout& layout,
                                    const std::function<void(rotation_sim::World&)>& script);

// One rotation without faults. counts["message"] has its queries, answers and streams.
RotationSimResult RunOneRotation(size_t hosts, bool has_shared_store);

}  // namespace sotto

#endif  // SOTTO_TESTS_SIM_ROTATION_SIM_H_
