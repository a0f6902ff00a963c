#include "gossip/node/one_off_joins.h"

#include <algorithm>

#include "gossip/base/check.h"

namespace sotto {
bool OneOffJoins::Begin(Instant now, std::string_view address) {
  if (in_flight_ >= kInFlightMax) return false;
  const auto held = entries_.find(address);
  if (held != entries_.end() && (held->second.in_flight || now < held->second.rests_until)) {
    return false;
  }
  if (!bucket_.Take(now, kLimit)) return false;
  if (held == entries_.end()) MakeRoom();
  entries_[std::string(address)].in_flight = true;
  ++in_flight_;
  return true;
}

void OneOffJoins::End(Instant now, std::string_view address, bool answered) {
  const auto it = entries_.find(address);
  SOTTO_CHECK(it != entries_.end() && it->second.in_flight);
  Entry& entry = it->second;
  entry.in_flight = false;
  --in_flight_;
  entry.failures = answered ? 0 : std::min(entry.failures + 1, 32);
  entry.rests_until =
      now + (answered ? kPauseAnswered : DoublingPause(kPauseMin, pause_max_, entry.failures - 1));
}

// The one that rests for the shortest time is the least loss.
void OneOffJoins::MakeRoom() {
  if (entries_.size() < kRememberedMax) return;
  auto victim = entries_.end();
  for (auto it = entries_.begin(); it != entries_.end(); ++it) {
    if (it->second.in_flight) continue;
    if (victim == entries_.end() || it->second.rests_until < victim->second.rests_until) {
      victim = it;
    }
  }
  SOTTO_CHECK(victim != entries_.end());
  entries_.erase(victim);
}

}  // namespace sotto
