// Puts the cluster key from a join answer into the store of a configuration.
//
// Threads: none; all calls block on the disk or the database.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_HOST_STORE_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_HOST_STORE_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/agent/enroll/join_client.h"
#include "sotto/agent_config.h"

namespace sotto {

// Whether this host can get the cluster key with its store and KEK settings. FAILED_PRECONDITION
// JOIN_SETTINGS_DIFFER; codes of OpenDatabase for a database server on this host.
absl::Status CheckStoreFits(const AgentConfig& config, const Joined& offer);

// Whether the offer's cluster uses the configured database server. It changes nothing.
// JOIN_SETTINGS_DIFFER, STORE_OTHER_CLUSTER, and the codes of OpenDatabase.
absl::Status CheckClusterUsesStore(const AgentConfig& config, const Joined& offer);

// Deletes this cluster's keys from the host's own store and imports the new key. Creates the store
// if it is missing. Returns false, and changes nothing, if other members use the same store.
absl::StatusOr<bool> ReplaceClusterKeys(const AgentConfig& config, const Joined& joined);

// If the members withhold the key from their database server, stores it in the key cache.
absl::Status StoreWithheldKey(const AgentConfig& config, const Joined& joined);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_HOST_STORE_H_
