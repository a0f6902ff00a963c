// The parts of a SimCluster that only Chaos and sotto's own tests use.
//
// Ownership: the results belong to the cluster. Threads: as for SimCluster. Errors: none.
#ifndef SOTTO_GOSSIP_TESTING_SIM_CLUSTER_INTERNALS_H_
#define SOTTO_GOSSIP_TESTING_SIM_CLUSTER_INTERNALS_H_

#include "gossip/testing/world.h"
#include "sotto/sim_cluster.h"

namespace sotto::testing {

class SimLog;

class SimClusterInternals {
 public:
  static SimLog& LogOf(SimCluster& cluster);
  static sim::World& WorldOf(SimCluster& cluster);
};

}  // namespace sotto::testing

#endif  // SOTTO_GOSSIP_TESTING_SIM_CLUSTER_INTERNALS_H_
