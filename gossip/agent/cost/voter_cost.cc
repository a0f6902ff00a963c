#include "gossip/agent/cost/voter_cost.h"

#include "absl/strings/str_cat.h"
#include "gossip/agent/findings/costs.h"
#include "gossip/agent/keys/unmet.h"
#include "gossip/lease/lease_text.h"

namespace sotto {
namespace {

std::string ToleratedFailures(size_t count) {
  return count == 0 ? "no failure" : absl::StrCat(count, count == 1 ? " failure" : " failures");
}

}  // namespace

bool DeletesVoterState(VoterLoss loss) {
  return loss == VoterLoss::kReset || loss == VoterLoss::kRejoin;
}

VoterCounts::VoterCounts(const VoterRemoval& removal) : majority(removal.states.size() / 2 + 1) {
  for (const auto& [name, state_name] : removal.states) {
    const VoterState state = ParseVoterState(state_name);
    const bool is_busy = state == VoterState::kWaiting || state == VoterState::kChanging;
    const bool works = is_busy || state == VoterState::kVoting;
    if (works) ++working;
    if (works && name != removal.member) ++others_working;
    // Renewals need no disk, so a voter with a failed disk still keeps the holders running.
    if (works || state == VoterState::kDiskFailed) ++renewing;
    if (state == VoterState::kLostState) ++lost;
    if (is_busy) ++busy;
  }
}

bool DestroysVoterMajority(const VoterRemoval& removal, VoterLoss loss) {
  const VoterCounts counts(removal);
  const VoterState state = ParseVoterState(removal.states.at(removal.member));
  if (counts.others_working >= counts.majority || state == VoterState::kLostState) return false;
  if (counts.renewing >= counts.majority && state != VoterState::kUnreachable) return true;
  // Locks have already stopped, but this voter's state may be needed to resume without a reset.
  if (loss == VoterLoss::kEviction) {
    return counts.lost > 0 && removal.states.size() - counts.lost == counts.majority;
  }
  return DeletesVoterState(loss) && counts.lost < counts.majority && !removal.is_cut_off;
}

std::string DescribeRemainingVoters(const VoterRemoval& removal) {
  const VoterCounts counts(removal);
  if (counts.others_working < counts.majority) {
    return "No majority of the other voters is available. See `sotto explain LOCK_NO_MAJORITY`.";
  }
  return absl::StrCat(
      "Without it, the voters tolerate ",
      ToleratedFailures(counts.others_working - counts.majority),
      ". If no host returns under its name, replace it with `sotto lock voters set`.");
}

std::vector<HealthNote> CostOfVoterRemoval(const VoterRemoval& removal, VoterLoss loss) {
  if (!removal.states.contains(removal.member) || removal.is_last_member) return {};
  if (DestroysVoterMajority(removal, loss)) {
    return {findings::kLosesVoterMajority.NoteAbout({removal.member}, removal.member)};
  }
  return {findings::kLosesVoter.NoteAbout({removal.member}, removal.member,
                                          DescribeRemainingVoters(removal))};
}

std::vector<HealthNote> CostOfVoterList(const std::vector<std::string>& current,
                                        const std::vector<std::string>& next) {
  // The lease driver rejects an even number of voters.
  if (next.size() % 2 == 0 || next.size() >= current.size()) return {};
  return {findings::kShortensVoterList.NoteAbout(
      next, NameList(next), ToleratedFailures(next.size() / 2), NameList(current),
      ToleratedFailures(current.size() / 2), current.size())};
}

}  // namespace sotto
