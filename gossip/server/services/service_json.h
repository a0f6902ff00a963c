// Converts state and services between the node's types and the admin API's messages.
//
// Threads: any. Errors: see each function.
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_JSON_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_JSON_H_

#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/server/api/services/messages.h"
#include "gossip/server/config/services/service_config.h"
#include "gossip/server/services/local_service.h"
#include "sotto/cluster_state.h"
#include "sotto/state_update.h"
#include "sotto/state_watch.h"

namespace sotto {

// The result is not validated.
ServiceConfig ServiceConfigOf(const api::AddServiceRequest& request);
// `service` must not have a command check.
api::AddServiceRequest AddRequestOf(const ServiceConfig& service);
// API_BAD_REQUEST.
absl::StatusOr<StateUpdate> StateUpdateOf(const api::StateUpdateRequest& request);

// The visible documents that have a matching key, sorted by member. Unless the request names
// another member, that of `self` is always included, for its version. STATE_NOT_READY.
absl::StatusOr<std::vector<api::MemberDocument>> ListDocuments(const ClusterState& state,
                                                               const api::StateRequest& request,
                                                               const std::string& self);
// Empty if the request selects all services. The names are not validated.
std::set<std::string> ServicesNamedBy(const api::ServicesRequest& request);
// STATE_NOT_READY, SERVICE_INVALID.
absl::StatusOr<std::vector<ServiceInstance>> ListInstances(const ClusterState& state,
                                                           const api::ServicesRequest& request);
// The errors of ClusterState::Owners.
absl::StatusOr<api::KeyOwners> FindOwners(const ClusterState& state,
                                          const api::OwnerRequest& request);

api::DocumentChange ToApi(const StateChange& change);
std::vector<api::Instance> ToApi(const std::vector<ServiceInstance>& instances);
api::LocalInstance ToApi(const LocalService& service);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_JSON_H_
