#include "gossip/server/apps/stream_quota.h"

#include <algorithm>

#include "gossip/agent/findings/daemon.h"
#include "gossip/protocol/nearly_full.h"

namespace sotto {

StreamQuota::Slot StreamQuota::Take(int64_t uid) {
  {
    const MutexLock lock(mutex_);
    if (open_[uid] == kPerUserMax) return nullptr;
    ++open_[uid];
  }
  return {this, [uid](StreamQuota* quota) {
            const MutexLock lock(quota->mutex_);
            if (--quota->open_[uid] == 0) quota->open_.erase(uid);
          }};
}

void StreamQuota::AddNotes(std::vector<HealthNote>* notes) const {
  const MutexLock lock(mutex_);
  size_t total = 0;
  for (const auto& [uid, count] : open_) {
    total += count;
    if (!IsNearlyFull(count, kPerUserMax)) continue;
    notes->push_back(findings::kUserStreamsNearLimit.Note(uid, count, kPerUserMax));
  }
  if (!IsNearlyFull(total, kTotalMax)) return;
  const auto top = std::ranges::max_element(open_, {}, [](const auto& use) { return use.second; });
  notes->push_back(findings::kStreamsNearLimit.Note(total, kTotalMax, top->first, top->second));
}

}  // namespace sotto
