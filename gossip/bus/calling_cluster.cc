#include "gossip/bus/calling_cluster.h"

#include <optional>
#include <utility>

#include "gossip/bus/bus_driver.h"

namespace sotto {

absl::StatusOr<std::unique_ptr<Cluster::Subscription>> CallingCluster::Serve(std::string_view name,
                                                                             CallHandler handler,
                                                                             ServeOptions options) {
  return call_driver_.Serve(name, std::move(handler), options);
}

void CallingCluster::Call(std::string_view member, std::string_view name, std::string payload,
                          std::chrono::milliseconds timeout, ReplyCallback done,
                          std::stop_token stop) {
  call_driver_.Call(member, name, std::move(payload), timeout, std::move(done), std::move(stop));
}

void CallingCluster::CallAll(std::string_view name, std::string payload,
                             std::chrono::milliseconds timeout, RepliesCallback done,
                             std::stop_token stop) {
  call_driver_.Call(std::nullopt, name, std::move(payload), timeout, std::move(done),
                    std::move(stop));
}

MemberReply CallingCluster::CallAndWait(std::string_view member, std::string_view name,
                                        std::string payload, std::chrono::milliseconds timeout) {
  return std::move(call_driver_.CallAndWait(member, name, std::move(payload), timeout).front());
}

std::vector<MemberReply> CallingCluster::CallAllAndWait(std::string_view name, std::string payload,
                                                        std::chrono::milliseconds timeout) {
  return call_driver_.CallAndWait(std::nullopt, name, std::move(payload), timeout);
}

}  // namespace sotto
