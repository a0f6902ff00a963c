#include "gossip/agent/hosts/lost_replicas.h"

#include <algorithm>
#include <ranges>

#include "sotto/event.h"

namespace sotto {

std::optional<LostReplicas::Count> LostReplicas::Judge(const NodeView& view,
                                                       const std::vector<MemberInfo>& earlier,
                                                       bool is_minority) {
  const MutexLock lock(mutex_);
  Count count;
  if (is_minority || is_confirmed_) {
    for (const std::vector<MemberInfo>* members : {&earlier, &view.members}) {
      for (const MemberInfo& member : *members) {
        if (member.is_self || IsLiving(member.state)) ++count.live;
        if (member.is_self || member.state != MemberState::kDead) {
          lost_.erase(member.name);
        } else if (!lost_.contains(member.name)) {
          lost_[member.name].id = DiscoveryId(cluster_, member.name);
        }
      }
    }
    for (const Lost& lost : std::views::values(lost_)) count.running += lost.credit_ms > 0 ? 1 : 0;
  }
  is_confirmed_ = count.running > count.live;
  if (is_confirmed_) return count;
  if (!is_minority) lost_.clear();
  return std::nullopt;
}

void LostReplicas::NoteRows(const std::vector<DiscoveryRow>& rows, int64_t elapsed_ms) {
  constexpr int kQuietIntervalsMax = 4;
  const MutexLock lock(mutex_);
  for (Lost& lost : std::views::values(lost_)) {
    const auto row = std::ranges::find(rows, lost.id, &DiscoveryRow::id);
    if (row == rows.end()) {  // a replica that stops deletes its row
      lost.credit_ms = 0;
      continue;
    }
    const bool has_changed = lost.last_ping_ms && *lost.last_ping_ms != row->last_ping_ms;
    lost.last_ping_ms = row->last_ping_ms;
    lost.credit_ms = has_changed ? kQuietIntervalsMax * interval_ms_
                                 : lost.credit_ms - std::min(elapsed_ms, interval_ms_);
  }
}

bool LostReplicas::IsFollowing() const {
  const MutexLock lock(mutex_);
  return !lost_.empty();
}

}  // namespace sotto
