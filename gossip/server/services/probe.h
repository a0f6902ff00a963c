// Runs one HTTP, TCP or command check. A check from the API connects only to this host and to the
// allowed networks. An HTTP check follows no redirect.
//
// Threads: a call blocks for the check's timeout at most, or until `stop` is raised.
// Errors: a failure is a result with a reason.
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_PROBE_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_PROBE_H_

#include <string>
#include <vector>

#include "gossip/agent/catalog/socket_check.h"
#include "gossip/server/config/services/service_config.h"
#include "gossip/server/handlers/handler_process.h"
#include "sotto/member.h"

namespace sotto {

// `own_address` is the target of a check whose service names no address. Its port is ignored.
CheckResult RunProbe(const ServiceConfig& service, const Endpoint& own_address,
                     const StopSignal& stop, const std::vector<std::string>& allowed_networks = {});

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_PROBE_H_
