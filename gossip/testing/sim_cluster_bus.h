// The bus of a SimCluster: the production bus driver on each simulated node, with modelled streams.
//
// Ownership: the world must outlive it. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_TESTING_SIM_CLUSTER_BUS_H_
#define SOTTO_GOSSIP_TESTING_SIM_CLUSTER_BUS_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/bus/bus_driver.h"
#include "gossip/testing/world.h"
#include "sotto/node.h"

namespace sotto::testing {

class SimBus {
 public:
  using MessageCallback = std::function<void(const ReceivedMessage&)>;

  SimBus(sim::World& world, const bus::Limits& limits);
  ~SimBus();

  // The node's process has started, or has ended.
  void Start(uint32_t node);
  void Stop(uint32_t node);
  void OnEvent(uint32_t node, const Event& event);
  void OnStateChanged(uint32_t node);
  void OnQuery(uint32_t node, const ReceivedQuery& query);
  void BreakStreams(uint32_t node);
  void SetMessageCallback(uint32_t node, MessageCallback callback);
  // As Node::SendAsync, for a running node, but it does not check the sender's group rule.
  absl::Status Send(uint32_t node, std::string_view member, std::string payload,
                    std::chrono::milliseconds timeout, std::function<void(absl::Status)> done);
  // As SimCluster::Leave, for a running node.
  void Leave(uint32_t node, std::function<void(absl::Status)> done);
  BusDriver& At(uint32_t node);
  CallbackRunner& Runner(uint32_t node);

 private:
  class Process;
  struct End;

  sim::World& world_;
  const bus::Limits limits_;
  std::vector<std::shared_ptr<Process>> processes_;
  std::vector<MessageCallback> on_message_;
};

}  // namespace sotto::testing

#endif  // SOTTO_GOSSIP_TESTING_SIM_CLUSTER_BUS_H_
