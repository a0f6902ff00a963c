// Slows down the restorations of a voter whose ID keeps changing. That happens if a host loses its
// state at every start, or if two hosts have one name.
//
// Ownership: the Voter owns it. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_RESTORATION_BACKOFF_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_RESTORATION_BACKOFF_H_

#include <algorithm>
#include <map>
#include <string>

#include "gossip/protocol/lease/values.h"
#include "sotto/time.h"

namespace sotto::lease {

class RestorationBackoff {
 public:
  void OnNewList(const VoterList& before, const VoterList& after, Instant now) {
    std::erase_if(histories_, [&](const auto& entry) {
      return !after.Find(entry.first) || now - entry.second.last > kForgetAfter;
    });
    for (const NamedVoter& voter : after.voters) {
      const NamedVoter* former = before.Find(voter.name);
      if (former == nullptr || former->id == voter.id) continue;
      History& history = histories_[voter.name];
      history.last = now;
      if (++history.count < kWithoutPause) continue;
      history.pause = std::clamp(history.pause * 2, kPauseMin, kPauseMax);
    }
  }

  bool IsPaused(const std::string& name, Instant now) const {
    const auto found = histories_.find(name);
    return found != histories_.end() && now < found->second.last + found->second.pause;
  }

 private:
  static constexpr int kWithoutPause = 4;
  static constexpr Duration kPauseMin = Duration::Seconds(10);
  static constexpr Duration kPauseMax = Duration::Seconds(600);
  static constexpr Duration kForgetAfter = Duration::Hours(1);

  struct History {
    int count = 0;
    Instant last;
    Duration pause;
  };
  std::map<std::string, History> histories_;
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_RESTORATION_BACKOFF_H_
