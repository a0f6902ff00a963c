// Keeps the commands that remove a host from destroying the lock voters' majority without consent.
//
// Threads: one; calls block. Errors: CONFIRMATION_NEEDED, NOT_CONFIRMED.
#ifndef SOTTO_CMD_SOTTO_LOCK_VOTER_GUARD_H_
#define SOTTO_CMD_SOTTO_LOCK_VOTER_GUARD_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/api/client/api_client.h"
#include "cmd/sotto/context.h"
#include "cmd/sotto/verb.h"

namespace sotto::cli {

// What is known about the voters when a command removes one member.
struct VoterSurvey {
  std::string member;
  std::map<std::string, std::string> states;  // by voter, as in GET /v1/leases; empty: unknown
  bool is_cut_off = false;  // the member itself was asked, and it reaches no other voter
  bool is_last_member = false;
  std::vector<std::string> held{};  // the names of the locks
  bool is_awaited = false;          // a host has asked for a lock in the last seconds
};
// Asks the client's node. An empty `member` means that node.
VoterSurvey SurveyVoters(const Context& context, ApiClient client, const std::string& member);

enum class VoterLoss : uint8_t {
  kLeave,
  kEviction,  // may be urgent, so the check does not wait for a voter change
  // These two delete the voter's state. The caller knows that the host is a voter.
  kReset,
  kRejoin,  // the cluster is meant to keep running, so --yes is never enough
};

// Call it before the command changes anything. It warns if the member is a voter. While the voters
// restore a vote or hand over leases, it waits and repeats the survey. With --yes, a teardown
// needs no further consent while no lock is held or awaited.
absl::Status CheckVoterLoss(Context& context, VoterLoss loss, bool has_consent,
                            const std::function<VoterSurvey()>& survey);
// Adds --yes-stop-locks.
void AddStopLocksFlag(Verb& verb, bool* has_consent);

// For a node that has started without its voter state. Waits until it votes, so that a script can
// go on to the next host. Warns if it does not.
void AwaitRestoredVote(Context& context, const ApiClient& client);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LOCK_VOTER_GUARD_H_
