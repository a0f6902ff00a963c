// Decides whether changed TLS files must wait for an operator's reload.
//
// A script for a release without TlsWatch may copy another CA's files to one node after the other,
// and then reload all nodes together. Those releases do not have sync.tls.members.
// Threads: a pure function.
#ifndef SOTTO_CMD_AGENT_CERTS_UNATTENDED_CHANGE_H_
#define SOTTO_CMD_AGENT_CERTS_UNATTENDED_CHANGE_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "cmd/agent/certs/tls_files.h"

namespace sotto {

// Returns RELOAD_FAILED if `next` must wait. It does not check that `next` is
// usable. `valid_s` is the remaining lifetime of the current certificate.
absl::Status CheckUnattendedChange(const TlsFiles& current, const TlsFiles& next,
                                   const std::string& cluster, int64_t valid_s);

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_CERTS_UNATTENDED_CHANGE_H_
