// The file `evicted` in the state directory, which stores the cluster record
// (sotto/cluster_record.h). Release 0.1.1 wrote the same file without a header and a
// checksum.
//
// Threads: stateless functions that block on the disk.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_EVICTED_FILE_H_
#define SOTTO_GOSSIP_AGENT_CERTS_EVICTED_FILE_H_

#include <string>

#include "absl/status/status.h"

namespace sotto {

// The lines of the record. A damaged file gives what is left of it, because every line has its own
// signature. `*problem` receives FILE_MISSING or STATE_CORRUPT.
std::string ReadEvicted(const std::string& state_dir, absl::Status* problem = nullptr);
// Durable on return. STATE_UNWRITABLE.
absl::Status WriteEvicted(const std::string& state_dir, const std::string& lines);
// Whether the stored record has every entry of `lines` that adds or retires a CA.
bool HasStoredCaEntries(const std::string& state_dir, const std::string& lines);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_EVICTED_FILE_H_
