// Decides what the lock voters lose when a member is removed or their list is replaced.
//
// Ownership: plain values. Threads: pure functions. They cannot fail.
#ifndef SOTTO_GOSSIP_AGENT_COST_VOTER_COST_H_
#define SOTTO_GOSSIP_AGENT_COST_VOTER_COST_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "sotto/health_note.h"

namespace sotto {

// What is known about the voters when a command removes one member.
struct VoterRemoval {
  std::string member;
  std::map<std::string, std::string> states;  // by voter, as in GET /v1/leases; empty: unknown
  bool is_cut_off = false;  // the member itself was asked, and it reaches no other voter
  bool is_last_member = false;
};

enum class VoterLoss : uint8_t {
  kLeave,
  kEviction,
  kReset,
  kRejoin,
};
bool DeletesVoterState(VoterLoss loss);

struct VoterCounts {
  explicit VoterCounts(const VoterRemoval& removal);
  bool IsSettling() const { return working >= majority && lost + busy > 0; }

  size_t majority;
  size_t working = 0, others_working = 0, renewing = 0, lost = 0, busy = 0;
};

// For these two, the member must be a voter.
bool DestroysVoterMajority(const VoterRemoval& removal, VoterLoss loss);
std::string DescribeRemainingVoters(const VoterRemoval& removal);

// LOCK_NO_MAJORITY or LOCK_VOTER_DOWN. Empty unless the member is a voter.
std::vector<HealthNote> CostOfVoterRemoval(const VoterRemoval& removal, VoterLoss loss);
// LOCK_VOTER_DOWN if `next` tolerates fewer failures than `current`.
std::vector<HealthNote> CostOfVoterList(const std::vector<std::string>& current,
                                        const std::vector<std::string>& next);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_COST_VOTER_COST_H_
