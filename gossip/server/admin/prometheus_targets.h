// GET /sd?service=NAME: the service instances in the format of Prometheus's HTTP service discovery.
//
// Failing instances and those of dead members are listed too, because an alert on `up == 0` needs
// the target. The instances of a member that has left are not.
// Threads: a plain function. Errors: 400 for a bad query; 503 until the node is ready, and
// Prometheus then keeps its previous list.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_PROMETHEUS_TARGETS_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_PROMETHEUS_TARGETS_H_

#include <string_view>

#include "gossip/server/http/http_handler.h"
#include "sotto/cluster_state.h"

namespace sotto {

// `url` is the path with its query.
HttpResponse AnswerPrometheusTargets(std::string_view url, const ClusterState& state);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_PROMETHEUS_TARGETS_H_
