// The leases of a SimCluster: the production lease driver on each simulated node.
//
// Ownership: the world must outlive it. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_TESTING_SIM_CLUSTER_LEASES_H_
#define SOTTO_GOSSIP_TESTING_SIM_CLUSTER_LEASES_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "gossip/lease/lease_driver.h"
#include "gossip/testing/world.h"

namespace sotto::testing {

class SimLeases {
 public:
  using ViewOf = std::function<std::shared_ptr<const NodeView>(uint32_t node)>;

  SimLeases(sim::World& world, ViewOf view_of);
  ~SimLeases();

  // The node's process has started, or has ended. Its disk stays.
  void Start(uint32_t node);
  void Stop(uint32_t node);
  void Receive(uint32_t node, const DeliverLeaseDatagram& datagram);
  LeaseDriver& At(uint32_t node) { return *hosts_[node].driver; }

 private:
  struct Host {
    std::shared_ptr<LeaseDriver> driver;
    uint64_t process = 0;
    lease::StoredState disk;
    Instant wake = Instant::Never();
  };

  // Drops the work if the process ends first, and delays it while the process is paused.
  void Post(uint32_t node, Duration delay, std::function<void()> work);
  void Step(uint32_t node);

  sim::World& world_;
  const ViewOf view_of_;
  Rng seeds_;
  std::vector<Host> hosts_;
};

}  // namespace sotto::testing

#endif  // SOTTO_GOSSIP_TESTING_SIM_CLUSTER_LEASES_H_
