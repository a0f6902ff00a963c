// The daemon's stream of changes, for as long as somebody reads it, through restarts of sottod.
//
// When sottod goes away this is said on err(), and the stream goes on as soon as it is back: after
// the last event that was told if the process is the same, with the first of a new process, whose
// numbers begin at 1. What happened while none ran is not known, and that is said.
#ifndef SOTTO_CMD_SOTTO_FOLLOW_H_
#define SOTTO_CMD_SOTTO_FOLLOW_H_

#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "cmd/sotto/context.h"
#include "cmd/sotto/verb.h"
#include "gossip/server/api/client/api_client.h"

namespace sotto::cli {

struct FollowOptions {
  // How long sottod may be away; --timeout sets it.
  static constexpr double kAwaySeconds = 30;

  std::optional<uint64_t> since;  // the first event's number; nothing: from now on
  bool end_with_daemon = false;   // as soon as it goes
};

// --end-with-daemon, the same for every verb that follows.
void AddEndWithDaemon(Verb& verb, bool* target);

// OK when a handler returned false, or nobody reads out(). Otherwise what happened to the daemon:
// DAEMON_GONE if it did not come back.
absl::Status Follow(Context& context, const ApiClient& client, const FollowOptions& options,
                    const ApiClient::StreamHandler& handler);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_FOLLOW_H_
