// The calls of Cluster, for an agent and for a simulated process.
//
// Ownership: the driver must outlive each use. Threads and errors: see sotto/cluster.h.
#ifndef SOTTO_GOSSIP_BUS_CALLING_CLUSTER_H_
#define SOTTO_GOSSIP_BUS_CALLING_CLUSTER_H_

#include <chrono>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/cluster.h"

namespace sotto {

class BusDriver;

class CallingCluster : public Cluster {
 public:
  explicit CallingCluster(BusDriver& driver) : call_driver_(driver) {}

  absl::StatusOr<std::unique_ptr<Subscription>> Serve(std::string_view name, CallHandler handler,
                                                      ServeOptions options) final;
  void Call(std::string_view member, std::string_view name, std::string payload,
            std::chrono::milliseconds timeout, ReplyCallback done, std::stop_token stop) final;
  void CallAll(std::string_view name, std::string payload, std::chrono::milliseconds timeout,
               RepliesCallback done, std::stop_token stop) final;
  MemberReply CallAndWait(std::string_view member, std::string_view name, std::string payload,
                          std::chrono::milliseconds timeout) final;
  std::vector<MemberReply> CallAllAndWait(std::string_view name, std::string payload,
                                          std::chrono::milliseconds timeout) final;

 private:
  BusDriver& call_driver_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BUS_CALLING_CLUSTER_H_
