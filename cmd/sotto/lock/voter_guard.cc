#include "cmd/sotto/lock/voter_guard.h"

#include <poll.h>

#include <algorithm>
#include <ostream>

#include "absl/strings/str_join.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/text.h"
#include "gossip/agent/keys/unmet.h"
#include "gossip/agent/lease/boot_clock.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

constexpr double kVoterSurveyTimeoutS = 5;
constexpr double kVotersSettleWithinS = 20;  // a holder with the longest TTL renews every 12 s
constexpr int kVoterSurveyPauseMs = 500;
constexpr Duration kLockRequestFadesWithin = Duration::Seconds(5);  // also that of a far host

VoterSurvey AwaitSettledVoters(Context& context, const std::function<VoterSurvey()>& ask) {
  const double limit_s = std::min(context.TimeoutOr(kVotersSettleWithinS), kVotersSettleWithinS);
  const Instant give_up = BootNow() + api::LeaseDuration(limit_s);
  VoterSurvey survey = ask();
  for (int round = 0; BootNow() < give_up; ++round) {
    if (!survey.states.contains(survey.member) || !VoterCounts(survey).IsSettling()) break;
    if (round == 2) context.Note("Waiting for the lock voters to finish a change.");
    poll(nullptr, 0, kVoterSurveyPauseMs);
    if (VoterSurvey next = ask(); !next.states.empty()) survey = std::move(next);
  }
  return survey;
}

// Voters also report a request that has just ended. Only a waiter keeps repeating its request.
bool AreLocksIdle(VoterSurvey& survey, const std::function<VoterSurvey()>& ask) {
  const Instant give_up = BootNow() + kLockRequestFadesWithin;
  while (survey.held.empty() && survey.is_awaited && BootNow() < give_up) {
    poll(nullptr, 0, kVoterSurveyPauseMs);
    if (VoterSurvey next = ask(); !next.states.empty()) survey = std::move(next);
  }
  return survey.held.empty() && !survey.is_awaited;
}

absl::Status AskToStopLocks(Context& context, const VoterSurvey& survey) {
  const std::string problem = "the lock voters have no majority without " + survey.member;
  const auto& streams = context.streams();
  // Scripts pass --yes for every host, so it does not count as consent.
  if (!context.flags().yes && streams.in_is_terminal && streams.err_is_terminal) {
    if (context.Confirm("All locks and virtual IP addresses will stop, because " + problem +
                        ". Continue?")) {
      return absl::OkStatus();
    }
    return WithAdvice(CodedError(absl::StatusCode::kFailedPrecondition, codes::kNotConfirmed,
                                 "cancelled; nothing was changed"),
                      {.fix = "sotto lock voters"});
  }
  absl::Status status = CodedError(absl::StatusCode::kFailedPrecondition,
                                   codes::kConfirmationNeeded, problem + "; nothing was changed");
  status =
      WithAdvice(status, {.why = "Every lock and virtual IP address needs that majority.",
                          .state = absl::StrJoin(survey.states, ", ", absl::PairFormatter(": "))});
  if (!survey.held.empty()) {
    status = WithAdvice(status, {.state = "Held locks: " + NameList(survey.held) + "."});
  } else if (survey.is_awaited) {
    status = WithAdvice(status, {.state = "A host is waiting for a lock."});
  }
  return WithAdvice(
      status,
      {.fix = "First repair the other voters, or name new ones with `sotto lock voters set`.\n"
              "To continue anyway, add --yes-stop-locks."});
}

}  // namespace

VoterSurvey SurveyVoters(const Context& context, ApiClient client, const std::string& member) {
  client.set_timeout_s(std::min(context.TimeoutOr(kVoterSurveyTimeoutS), kVoterSurveyTimeoutS));
  const auto response = client.Call(api::kGetLeases);
  if (!response.ok()) return {{member}};
  VoterSurvey survey{{member.empty() ? response->observer : member}};
  survey.is_cut_off = survey.member == response->observer;
  for (const api::LeaseVoter& voter : response->data.voters) {
    survey.states[voter.name] = voter.state;
    if (voter.name != survey.member && voter.state != "unreachable") survey.is_cut_off = false;
  }
  for (const api::HeldLease& lease : response->data.leases) survey.held.push_back(lease.name);
  survey.is_awaited = response->data.awaited;
  if (survey.states.size() == 1 && survey.states.contains(survey.member)) {
    const auto members = client.Call(api::kGetMembers);
    survey.is_last_member =
        members.ok() && std::ranges::all_of(members->data, [&](const api::Member& row) {
          return row.name == survey.member || row.state == "left";
        });
  }
  return survey;
}

absl::Status CheckVoterLoss(Context& context, VoterLoss loss, bool has_consent,
                            const std::function<VoterSurvey()>& survey) {
  const bool may_wait = !has_consent && loss != VoterLoss::kEviction;
  VoterSurvey voters = may_wait ? AwaitSettledVoters(context, survey) : survey();
  const std::string who = DeletesVoterState(loss) ? "this host" : Escape(voters.member);
  const auto warn = [&](const std::string& text) {
    context.err() << "warning: " << who << " is a lock voter. " << text << '\n';
    return absl::OkStatus();
  };
  if (voters.states.empty() && DeletesVoterState(loss)) {
    return warn(
        "The node does not answer, so the other voters were not checked. Locks need a reset if "
        "most voters lose their state.");
  }
  if (!voters.states.contains(voters.member) || voters.is_last_member) return absl::OkStatus();
  if (!has_consent && DestroysVoterMajority(voters, loss)) {
    const bool is_teardown = context.flags().yes && loss != VoterLoss::kRejoin;
    if (!is_teardown || !AreLocksIdle(voters, survey)) return AskToStopLocks(context, voters);
    return warn(
        "The voters have no majority without it. No lock is held now, but later locks, cron jobs "
        "and virtual IP addresses will fail. See `sotto explain LOCK_NO_MAJORITY`.");
  }
  return warn(DescribeRemainingVoters(voters));
}

// This flag has no environment variable, because a leftover one would give consent.
void AddStopLocksFlag(Verb& verb, bool* has_consent) {
  verb.Switch("--yes-stop-locks", has_consent,
              "Continue even if the lock voters lose their majority");
}

void AwaitRestoredVote(Context& context, const ApiClient& client) {
  const auto ask = [&] {
    // A node that has just started needs a moment to reach the voters.
    VoterSurvey survey;
    for (int attempt = 0; attempt < 4; ++attempt) {
      survey = SurveyVoters(context, client, "");
      if (const VoterCounts counts(survey); counts.working >= counts.majority) break;
    }
    return survey;
  };
  const VoterSurvey survey = AwaitSettledVoters(context, ask);
  const auto own = survey.states.find(survey.member);
  if (own == survey.states.end() || own->second != "lost_state") return;
  context.err() << "warning: this host is a lock voter, and has not got its vote back yet. Check "
                   "`sotto lock voters`.\n";
}

}  // namespace sotto::cli
