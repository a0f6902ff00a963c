// Tracks members that repeatedly accuse this node although it refutes them. Health reports use this
// as evidence that its address is unreliable. The size is bounded. It reads no clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_DOUBTERS_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_DOUBTERS_H_

#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/time.h"

namespace sotto {

class Doubters {
 public:
  // An accuser is forgotten kKept after its last accusation. It counts once its accusations span
  // kLasts.
  static constexpr Duration kKept = Duration::Minutes(5);
  static constexpr Duration kLasts = Duration::Seconds(30);
  static constexpr size_t kMax = 64;

  void Note(Instant now, std::string_view accuser) {
    std::erase_if(doubts_, [now](const auto& doubt) { return now - doubt.second.last > kKept; });
    auto it = doubts_.find(accuser);
    if (it == doubts_.end()) {
      if (doubts_.size() >= kMax) return;
      it = doubts_.emplace(accuser, Doubt{now, now}).first;
    }
    it->second.last = now;
  }

  // Returns the sorted names. Empty if there is only one, so one member cannot cause a finding.
  std::vector<std::string> Names(Instant now) const {
    std::vector<std::string> names;
    for (const auto& [name, doubt] : doubts_) {
      if (now - doubt.last <= kKept && doubt.last - doubt.first >= kLasts) names.push_back(name);
    }
    if (names.size() < 2) names.clear();
    return names;
  }

 private:
  struct Doubt {
    Instant first, last;
  };
  std::map<std::string, Doubt, std::less<>> doubts_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_DOUBTERS_H_
