// Finds a host's own eviction in the shared database, without a running node.
#ifndef SOTTO_GOSSIP_AGENT_EVICTION_STORED_EVICTION_H_
#define SOTTO_GOSSIP_AGENT_EVICTION_STORED_EVICTION_H_

#include "absl/status/status.h"
#include "gossip/agent/certs/tls_files.h"
#include "store/sql/database.h"

namespace sotto {

// FAILED_PRECONDITION EVICTED if the database has a signed eviction of this certificate. Other
// problems are left to the caller's own use of the database and the files. Blocks on `database`.
absl::Status CheckStoredEvictions(const AgentConfig& config, const TlsFiles& files,
                                  Database& database);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_EVICTION_STORED_EVICTION_H_
