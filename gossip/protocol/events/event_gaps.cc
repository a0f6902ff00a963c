#include "gossip/protocol/events/event_gaps.h"

#include <algorithm>

namespace sotto {

void EventGaps::OnNew(Instant now, const std::string& sender, uint64_t lamport, uint64_t previous) {
  overdue_.erase({sender, lamport});
  if (previous != 0 && previous != Newest(sender) && !store_.Holds(sender, previous)) {
    overdue_.emplace(std::pair(sender, previous),
                     overdue_.size() < kOverdueMax ? now + patience_ : now);
  }
  NoteNewest(sender, lamport);
}

void EventGaps::OnTooOld(Instant now, const std::string& sender, uint64_t lamport) {
  if (lamport <= Newest(sender)) return;
  overdue_[{sender, lamport}] = now;
  NoteNewest(sender, lamport);
}

std::set<std::string> EventGaps::TakeMissed(Instant now, uint64_t start) {
  std::set<std::string> senders;
  std::erase_if(overdue_, [&](const auto& entry) {
    const auto& [sender, lamport] = entry.first;
    if (lamport <= start) return true;
    if (entry.second > now && !store_.IsTooOld(sender, lamport)) return false;
    senders.insert(sender);
    return true;
  });
  return senders;
}

Instant EventGaps::NextDue() const {
  Instant next = Instant::Never();
  for (const auto& [event, deadline] : overdue_) next = std::min(next, deadline);
  return next;
}

uint64_t EventGaps::Newest(const std::string& sender) const {
  const auto found = newest_.find(sender);
  return found == newest_.end() ? 0 : found->second;
}

void EventGaps::NoteNewest(const std::string& sender, uint64_t lamport) {
  newest_[sender] = std::max(Newest(sender), lamport);
  if (newest_.size() <= kSendersMax) return;
  newest_.erase(std::ranges::min_element(newest_, {}, [](auto& one) { return one.second; }));
}

}  // namespace sotto
