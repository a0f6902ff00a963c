#include "gossip/lease/lease_text.h"

#include <algorithm>
#include <array>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/base/short_list.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

using lease::Outcome;
using lease::ReplyCode;

constexpr size_t kProblemsShown = 8;

// In the order of VoterState.
constexpr std::array<std::string_view, static_cast<size_t>(VoterState::kUnknown)> kVoterStateNames =
    {"voting", "waiting", "unreachable", "lost_state", "changing", "resetting", "disk_failed"};

struct VoterWords {
  VoterState state;
  const char* problem = nullptr;
};

VoterWords WordsOf(ReplyCode code) {
  switch (code) {
    case ReplyCode::kSilent:
      return {VoterState::kUnreachable, "does not answer"};
    case ReplyCode::kNotVoter:
      return {VoterState::kLostState, "has lost its voter state"};
    case ReplyCode::kChanging:
    case ReplyCode::kStaleBallot:
      return {VoterState::kChanging, "is in an unfinished change of the voters"};
    case ReplyCode::kResetting:
      return {VoterState::kResetting, "is in an unfinished reset"};
    case ReplyCode::kDiskFailed:
      return {VoterState::kDiskFailed, "cannot write to its disk in time"};
    case ReplyCode::kWaiting:
      return {VoterState::kWaiting};
    default:
      return {VoterState::kVoting};
  }
}

absl::Status EvictedError(const lease::Result& result) {
  return AdvisedError(
      absl::StatusCode::kUnavailable, codes::kLockNoMajority,
      absl::StrCat(result.is_from_database ? "locks from the database are unavailable"
                                           : "no majority of the lock voters is available",
                   ", because this node was evicted. Run `sotto status` to see how it can join "
                   "again"));
}

}  // namespace

std::string_view VoterStateOf(ReplyCode code) {
  return kVoterStateNames[static_cast<size_t>(WordsOf(code).state)];
}

VoterState ParseVoterState(std::string_view name) {
  return static_cast<VoterState>(std::ranges::find(kVoterStateNames, name) -
                                 kVoterStateNames.begin());
}

std::string DescribeVoterProblems(std::span<const lease::VoterStatus> voters) {
  std::vector<std::string> problems;
  for (const lease::VoterStatus& voter : voters) {
    const char* problem = WordsOf(voter.code).problem;
    if (problem != nullptr) problems.push_back(voter.name + " " + problem);
  }
  return ShortList(problems, kProblemsShown, ", and ");
}

VotersState VotersStateOf(const lease::VoterList& list, std::span<const lease::VoterStatus> voters,
                          bool had_voters) {
  if (!list.exists()) return had_voters ? VotersState::kNeedsReset : VotersState::kNoVoters;
  size_t working = 0;
  size_t need_reset = 0;
  for (const lease::VoterStatus& voter : voters) {
    if (WordsOf(voter.code).problem == nullptr) ++working;
    if (voter.code == ReplyCode::kResetting || voter.code == ReplyCode::kNotVoter) ++need_reset;
  }
  if (list.voters.empty() || need_reset >= list.majority()) return VotersState::kNeedsReset;
  return working >= list.majority() ? VotersState::kOk : VotersState::kNoMajority;
}

absl::Status LeaseStatusOf(const lease::Result& result, const std::string& name) {
  using Kind = absl::StatusCode;
  const std::string problems = DescribeVoterProblems(result.voters);
  if (result.outcome == Outcome::kNoMajority && result.is_evicted) return EvictedError(result);
  if (result.is_from_database && result.outcome == Outcome::kNoMajority) {
    return CodedError(
        Kind::kUnavailable, codes::kLockNoMajority,
        "locks from the database are unavailable: " +
            (result.problem.empty() ? "the renewal was not accepted" : result.problem));
  }
  if (result.is_cut_off &&
      (result.outcome == Outcome::kNoVoters || result.outcome == Outcome::kNeedsReset)) {
    return CodedError(
        Kind::kUnavailable, codes::kLockNoMajority,
        "no lock voter is available, because this node has not reached its cluster yet");
  }
  switch (result.outcome) {
    case Outcome::kOk:
      break;
    case Outcome::kHeld:
      return CodedError(Kind::kAborted, codes::kLockHeld,
                        absl::StrCat("lock ", name, " is held by ",
                                     result.held_by.empty() ? "another process" : result.held_by));
    case Outcome::kWaiting:
      return CodedError(Kind::kAborted, codes::kLockHeld,
                        absl::StrCat("lock ", name,
                                     " may still be held under the former voters, "
                                     "so the new voters wait another ",
                                     result.wait.seconds() + 1, " s"));
    case Outcome::kUnconfirmed:  // its kind tells `sotto lock` that a wait is worthwhile
      return CodedError(
          Kind::kUnavailable, codes::kLockHeld,
          absl::StrCat("lock ", name, " may still be held by ",
                       result.held_by.empty() ? "an earlier holder" : result.held_by,
                       ", so this node waits another ", result.wait.seconds() + 1, " s"));
    case Outcome::kFull:
      return CodedError(Kind::kResourceExhausted, codes::kLockLimit,
                        "too many locks are held, or this node has too many open lock requests");
    case Outcome::kNoVoters:
      return CodedError(Kind::kFailedPrecondition, codes::kLockNoVoters,
                        "no reachable member knows of any lock voters");
    case Outcome::kNoMajority:
      return CodedError(Kind::kUnavailable, codes::kLockNoMajority,
                        absl::StrCat("no majority of the lock voters is available",
                                     problems.empty() ? "" : ": ", problems));
    case Outcome::kLost:
      return CodedError(Kind::kFailedPrecondition, codes::kLockLost,
                        "the lease of lock " + name + " has expired or was released");
    case Outcome::kNoAnswer:
      return CodedError(Kind::kUnavailable, codes::kLockMemberUnreachable,
                        "the voters were not named: " + problems);
    case Outcome::kNeedsReset:
      return CodedError(
          Kind::kFailedPrecondition, codes::kLockResetNeeded,
          "no reachable member has the voter list, two lists conflict, or a reset was interrupted");
    case Outcome::kBusy:
      return CodedError(Kind::kAborted, codes::kLockChangeBusy,
                        "another change of the lock voters is in progress");
    case Outcome::kEphemeral:
      return CodedError(Kind::kFailedPrecondition, codes::kLockVotersEphemeral,
                        "the voters were not changed, because most of the new ones are ephemeral");
    case Outcome::kUnfinished:
      return CodedError(Kind::kUnavailable, codes::kLockChangeUnfinished,
                        "the new voter list is in force, but not every voter has it: " + problems);
  }
  return absl::OkStatus();
}

}  // namespace sotto
