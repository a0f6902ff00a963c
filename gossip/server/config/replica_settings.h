// The defaults and rules that apply when node.replica or sync.tls.ca_key makes a node a replica.
//
// Threads: any. Only DefaultReplicaName reads a file.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_REPLICA_SETTINGS_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_REPLICA_SETTINGS_H_

#include <map>
#include <string>

#include "gossip/server/config/config.h"
#include "gossip/server/config/settings.h"

namespace sotto {

// Whether the variables or overrides set one of the two, and no file is named. The default file
// is then not read, because it belongs to the host's own sottod.
bool IsReplicaWithoutFile(const ConfigSources& sources);

// The name of a replica without node.name. `config` has the host name there, which stays unless it
// is "localhost". Such a replica keeps the name in its state directory. A new one appends `suffix`.
std::string DefaultReplicaName(const Config& config, const std::string& suffix);
// A random value for ConfigSources::name_suffix, such as "-3fa91c07be42".
std::string NewNameSuffix();

// The layer that completes a replica's `given` settings, with an error for each that cannot work.
// `config` has the given values and the ordinary defaults.
Settings ReplicaSettings(const Config& config, const std::map<const KeySpec*, Setting>& given);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_REPLICA_SETTINGS_H_
