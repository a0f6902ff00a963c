// Keeps counting the replies to renewal rounds that have timed out. A retry starts a new round, so
// without this no renewal could succeed while replies take longer than a round.
//
// Ownership: the Holder owns it. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_LATE_RENEWALS_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_LATE_RENEWALS_H_

#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "gossip/protocol/lease/round.h"
#include "gossip/protocol/lease/values.h"
#include "sotto/time.h"

namespace sotto::lease {

class LateRenewals {
 public:
  void Add(const Round& round, Instant lease_deadline) {
    std::vector<Round>& rounds = rounds_[round.request().name];
    // The oldest round stays, because its replies have had the most time.
    if (rounds.size() == kRoundsPerLease) rounds.erase(rounds.begin() + 1);
    rounds.emplace_back(round).set_end(lease_deadline);
  }

  // Returns whether the reply belongs to one of the rounds.
  bool OnReply(const std::string& from, const Message& reply) {
    const auto found = rounds_.find(reply.name);
    if (found == rounds_.end()) return false;
    for (Round& round : found->second) {
      if (round.request().round != reply.round) continue;
      round.Take(from, reply);
      return true;
    }
    return false;
  }

  // The latest round for this grant that has a majority, or null.
  const Round* FindWon(const Grant& grant) const {
    const auto found = rounds_.find(grant.name);
    if (found == rounds_.end()) return nullptr;
    const Round* won = nullptr;
    for (const Round& round : found->second) {
      if (round.request().holder == grant.holder && round.HasMajority()) won = &round;
    }
    return won;
  }

  void Forget(const std::string& name) { rounds_.erase(name); }
  void DropExpired(Instant now) {
    std::erase_if(rounds_, [now](const auto& entry) { return entry.second.back().end() <= now; });
  }

 private:
  static constexpr size_t kRoundsPerLease = 8;

  std::map<std::string, std::vector<Round>> rounds_;  // by lease name, oldest first
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_LATE_RENEWALS_H_
