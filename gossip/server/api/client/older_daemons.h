// Recognizes a daemon that is older than its client. Only this code may decide by the words of a
// message, because a released daemon's wording cannot change.
//
// Threads: pure functions. Errors: DAEMON_TOO_OLD.
#ifndef SOTTO_GOSSIP_SERVER_API_CLIENT_OLDER_DAEMONS_H_
#define SOTTO_GOSSIP_SERVER_API_CLIENT_OLDER_DAEMONS_H_

#include "absl/status/status.h"
#include "gossip/server/api/responses.h"

namespace sotto::api {

// Fails unless `status` has `ready` and `findings`, which every supported daemon sends.
absl::Status CheckHasVerdicts(const Status& status);

// Whether the daemon refused a request because it does not know a field or a query parameter.
bool IsUnknownOption(const absl::Status& error);

// Turns the refusal of an unknown route or option into DAEMON_TOO_OLD. Other errors stay unchanged.
absl::Status ExplainOldDaemon(const absl::Status& status);

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_CLIENT_OLDER_DAEMONS_H_
