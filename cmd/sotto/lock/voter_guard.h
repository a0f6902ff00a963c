// Keeps the commands that remove a host from destroying the lock voters' majority without consent.
//
// It applies the agent's rule (gossip/agent/cost/voter_cost.h) to the voters' states, so it also
// works for a host that must rejoin.
//
// Threads: one; calls block. Errors: CONFIRMATION_NEEDED, NOT_CONFIRMED.
#ifndef SOTTO_CMD_SOTTO_LOCK_VOTER_GUARD_H_
#define SOTTO_CMD_SOTTO_LOCK_VOTER_GUARD_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/sotto/context.h"
#include "cmd/sotto/verb.h"
#include "gossip/agent/cost/voter_cost.h"
#include "gossip/server/api/client/api_client.h"

namespace sotto::cli {

struct VoterSurvey : VoterRemoval {
  std::vector<std::string> held{};  // the names of the locks
  bool is_awaited = false;          // a host has asked for a lock in the last seconds
};
// Asks the client's node. An empty `member` means that node.
VoterSurvey SurveyVoters(const Context& context, ApiClient client, const std::string& member);

// Call it before the command changes anything. It warns if the member is a voter. While the voters
// restore a vote or hand over leases, it waits and repeats the survey. With --yes, a teardown
// needs no further consent while no lock is held or awaited. A rejoin is no teardown. An eviction
// may be urgent, so it does not wait. Call it for a reset or a rejoin only if the host is a voter.
absl::Status CheckVoterLoss(Context& context, VoterLoss loss, bool has_consent,
                            const std::function<VoterSurvey()>& survey);
// Adds --yes-stop-locks.
void AddStopLocksFlag(Verb& verb, bool* has_consent);

// For a node that has started without its voter state. Waits until it votes, so that a script can
// go on to the next host. Warns if it does not.
void AwaitRestoredVote(Context& context, const ApiClient& client);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LOCK_VOTER_GUARD_H_
