// Reads the [[service]] sections of one configuration file.
//
// Threads: any. Errors: each is reported as a finding, and its service is left out.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_SERVICES_SERVICE_TOML_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_SERVICES_SERVICE_TOML_H_

#include <toml++/toml.h>

#include <functional>
#include <string>
#include <vector>

#include "gossip/server/config/config.h"
#include "gossip/server/config/services/service_config.h"

namespace sotto {

using ReportFinding = std::function<void(const toml::source_position&, ConfigFinding)>;

// `node` is the value of the key "service". A relative program path starts at `file`'s directory.
std::vector<ServiceConfig> ReadServiceSections(const toml::node& node, const std::string& file,
                                               const ReportFinding& report);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_SERVICES_SERVICE_TOML_H_
