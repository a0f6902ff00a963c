// What a node takes on this machine: addresses, ports and folders, judged by the code that a start
// takes them with. Each finding names its setting in `where`.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_CHECK_PLACES_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_CHECK_PLACES_H_

#include <sys/types.h>

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "gossip/server/config/config.h"

namespace sotto {

// `held` as in CheckOptions; `is_running`: this node's own sottod runs.
std::vector<ConfigFinding> CheckAddresses(const Config& config,
                                          const std::optional<std::vector<std::string>>& held,
                                          bool is_running);

// A note for each name in gossip.join that has no address now.
std::vector<ConfigFinding> CheckContactNames(
    const Config& config, const std::function<bool(const std::string& host)>& has_address);

// Whether gossip.join names a node on another machine.
bool HasOutsideContact(const Config::Gossip& gossip);

// State folder, admin socket and its group, log. `service`: whom the daemon runs as, if that is not
// this user.
std::vector<ConfigFinding> CheckPlaces(const Config& config, std::optional<uid_t> service);

// What sottod.service, if it runs this node, and the groups of this process do not permit. Call it
// as the service's user. `root`: the directory below which the unit files are.
std::vector<ConfigFinding> CheckServiceRights(const Config& config, const std::string& root = "/");

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_CHECK_PLACES_H_
