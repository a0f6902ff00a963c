// The checks of the configured services as a whole, and against this host.
//
// Threads: any; the host checks read the disk and the network interfaces. Errors: findings.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_SERVICES_SERVICE_FINDINGS_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_SERVICES_SERVICE_FINDINGS_H_

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/server/config/config.h"
#include "gossip/server/config/services/service_config.h"
#include "sotto/member.h"

namespace sotto {

// Finds duplicate ids, and more services than a member's document holds.
std::vector<ConfigFinding> CheckServiceList(const std::vector<ServiceConfig>& services);

// A program that sottod may not run is an error. `also_owner` is as for CheckProgram.
std::vector<ConfigFinding> CheckServicesOnHost(const std::vector<ServiceConfig>& services,
                                               std::optional<uid_t> also_owner = std::nullopt);

// The address that the service's settings give to its HTTP or TCP check, without a port.
std::optional<Endpoint> ConfiguredCheckAddress(const ServiceConfig& service);
// INVALID_ARGUMENT CHECK_NOT_LOCAL unless `ip` is a loopback address or that of an interface.
absl::Status CheckIsThisHost(const Endpoint& ip);
// The same, but it also accepts an address in `networks`, the value of catalog.check_networks.
absl::Status CheckApiMayProbe(const Endpoint& ip, const std::vector<std::string>& networks);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_SERVICES_SERVICE_FINDINGS_H_
