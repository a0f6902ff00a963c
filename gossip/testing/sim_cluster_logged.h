// A simulated process's topics and leases, which also write to the report: gaps, the readiness of
// subscriptions, and changes of a lock's holder.
//
// Ownership: subscriptions and leases may outlive the log. Threads: none. Errors: unchanged.
#ifndef SOTTO_GOSSIP_TESTING_SIM_CLUSTER_LOGGED_H_
#define SOTTO_GOSSIP_TESTING_SIM_CLUSTER_LOGGED_H_

#include <memory>
#include <string>

#include "gossip/testing/sim_cluster_log.h"
#include "sotto/leases.h"
#include "sotto/topics.h"

namespace sotto::testing {

std::unique_ptr<Topics> LogTopics(std::shared_ptr<Topics> topics, SimLog& log, std::string node);
std::unique_ptr<Leases> LogLeases(std::shared_ptr<Leases> leases, SimLog& log, std::string node);

}  // namespace sotto::testing

#endif  // SOTTO_GOSSIP_TESTING_SIM_CLUSTER_LOGGED_H_
