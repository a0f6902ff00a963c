// One run of a test's body under FindFailingSeed. The body creates its own SimCluster and Chaos,
// which find the trial through Trial::Current().
//
// Ownership: FindFailingSeed owns it. Threads: each thread has its own current trial.
// Errors: an invalid SOTTO_SIM_SEED ends the process with a message.
#ifndef SOTTO_GOSSIP_TESTING_SIM_CLUSTER_TRIAL_H_
#define SOTTO_GOSSIP_TESTING_SIM_CLUSTER_TRIAL_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "gossip/testing/sim_cluster_log.h"

namespace sotto::testing {

// A seed's faults are numbered from 1, in order.
using FaultNumbers = std::set<uint64_t>;

struct TrialPlan {
  uint64_t seed = 0;
  std::optional<FaultNumbers> faults{};  // all, if it is not set
};

// Reads SOTTO_SIM_SEED, which is "7", "7:2,5" or "7:none". It announces the variable once.
std::optional<TrialPlan> PlanFromEnvironment();

// The kind of a failure that has only a text. Dropping a fault changes numbers and node names.
std::string WithoutDigits(std::string text);

struct Trial {
  // Null outside of FindFailingSeed.
  static Trial* Current();

  // Numbers the seed's next fault. Returns nothing if the plan drops it.
  std::optional<uint64_t> TakeFault();
  // Only the first failure counts. Shrinking keeps its `kind`.
  void Fail(const std::string& kind, const std::string& reason);

  TrialPlan plan;
  uint64_t last_fault = 0;
  FaultNumbers injected{};
  std::optional<std::string> failure_kind{};
  SimLog* log = nullptr;   // of the latest SimCluster, while that exists
  std::string timeline{};  // each SimCluster adds its lines when it is destroyed
};

}  // namespace sotto::testing

#endif  // SOTTO_GOSSIP_TESTING_SIM_CLUSTER_TRIAL_H_
