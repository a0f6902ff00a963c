// Reads what sottod has decided, with fallbacks for older releases, which send less. Only
// these fallbacks may decide by the words of a message: a released daemon's wording cannot change.
//
// Threads: pure functions. They cannot fail.
#ifndef SOTTO_CMD_API_CLIENT_OLDER_DAEMONS_H_
#define SOTTO_CMD_API_CLIENT_OLDER_DAEMONS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/api/responses.h"

namespace sotto::api {

bool IsReady(const Status& status);

// For releases up to 0.4.0, these are the node's notes and the dead ones of `members`.
std::vector<Finding> FindingsIn(const Status& status, const std::vector<Member>& members = {});

// Whether `note`, which is one of `status.notes`, names the node that sent the status.
bool IsAboutSelf(const Status& status, const Note& note);

// "ok", "soon" or "expired".
std::string ExpiryOf(const Certificate& certificate);

// Whether the daemon refused a request because it does not know a field or a query parameter.
bool IsUnknownOption(const absl::Status& error);

// Turns the refusal of an unknown route or option into DAEMON_TOO_OLD. Other errors stay unchanged.
absl::Status ExplainOldDaemon(const absl::Status& status);

}  // namespace sotto::api

#endif  // SOTTO_CMD_API_CLIENT_OLDER_DAEMONS_H_
