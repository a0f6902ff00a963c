// The hosts that a simulated node remembers across a restart. It models an agent's roster
// (gossip/agent/hosts/known_hosts.h), as far as `standing.minority` depends on it.
//
// Ownership: the world must outlive it. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_TESTING_SIM_CLUSTER_ROSTER_H_
#define SOTTO_GOSSIP_TESTING_SIM_CLUSTER_ROSTER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "gossip/testing/world.h"
#include "sotto/time.h"

namespace sotto::testing {

class SimRoster {
 public:
  SimRoster(const sim::World& world, uint32_t node) : world_(world), node_(node) {}

  // Call it before the node's process ends.
  void OnStop();
  // Call it when the next process starts. Returns the delays after which IsMinority can change
  // without an event.
  std::vector<Duration> OnStart();
  // Whether the hosts that the member table lacks put the running node in the minority.
  bool IsMinority();

 private:
  // Drops the missing hosts that a live member knows to have left or to be forgotten.
  void DropGoneHosts();

  const sim::World& world_;
  const uint32_t node_;
  // The hosts that this process has not met, and from when each counts as dead, on the world's
  // clock. A host that was live has no time until the next start.
  std::map<std::string, std::optional<Instant>> missing_;
};

}  // namespace sotto::testing

#endif  // SOTTO_GOSSIP_TESTING_SIM_CLUSTER_ROSTER_H_
