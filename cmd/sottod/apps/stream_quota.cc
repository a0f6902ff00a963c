#include "cmd/sottod/apps/stream_quota.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_codes.h"
#include "gossip/protocol/nearly_full.h"

namespace sotto {

StreamQuota::Slot StreamQuota::Take(int64_t uid) {
  {
    const std::lock_guard lock(mutex_);
    if (open_[uid] == kPerUserMax) return nullptr;
    ++open_[uid];
  }
  return {this, [uid](StreamQuota* quota) {
            const std::lock_guard lock(quota->mutex_);
            if (--quota->open_[uid] == 0) quota->open_.erase(uid);
          }};
}

void StreamQuota::AddNotes(std::vector<HealthNote>* notes) const {
  const std::lock_guard lock(mutex_);
  size_t total = 0;
  for (const auto& [uid, count] : open_) {
    total += count;
    if (!IsNearlyFull(count, kPerUserMax)) continue;
    notes->push_back(
        {codes::kApiBusy, NoteLevel::kNote,
         absl::StrCat("user ", uid, " has opened ", count, " of its ", kPerUserMax, " streams")});
  }
  if (!IsNearlyFull(total, kTotalMax)) return;
  const auto top = std::ranges::max_element(open_, {}, [](const auto& use) { return use.second; });
  notes->push_back({codes::kApiBusy, NoteLevel::kYellow,
                    absl::StrCat("applications have opened ", total, " of ", kTotalMax,
                                 " streams; user ", top->first, " has ", top->second)});
}

}  // namespace sotto
