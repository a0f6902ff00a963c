#include "gossip/agent/hosts/unmet_replicas.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace sotto {

UnmetReplicas::Verdict UnmetReplicas::Update(const std::vector<DiscoveryRow>& rows, int64_t now_ms,
                                             int64_t unix_ms) {
  const int64_t stopped_after_ms = 4 * interval_ms_;
  const int64_t unreachable_after_ms = 6 * interval_ms_;
  const int64_t running_ms = kRunningIntervals * interval_ms_;
  const std::map<std::string, History> before = std::exchange(histories_, {});
  Verdict verdict;
  for (const DiscoveryRow& row : rows) {
    History history{row.last_ping_ms, now_ms, now_ms};
    if (const auto found = before.find(row.id); found != before.end()) {
      const History& last = found->second;
      history.has_changed = last.has_changed || last.last_ping_ms != row.last_ping_ms;
      if (last.last_ping_ms == row.last_ping_ms) history.changed_ms = last.changed_ms;
      if (now_ms - last.changed_ms <= stopped_after_ms)
        history.running_since_ms = last.running_since_ms;
    } else if (std::abs(unix_ms - row.last_ping_ms) >= kDiscoveryStaleMs) {
      history.changed_ms -= stopped_after_ms + 1;  // a stale row counts only once it changes
    }
    histories_[row.id] = history;
    // The bounds come first, because a row can hold any number.
    const bool is_fresh =
        row.last_ping_ms > unix_ms - running_ms && row.last_ping_ms < unix_ms + running_ms;
    int64_t age_ms = is_fresh ? std::max<int64_t>(unix_ms - row.last_ping_ms, 0) : running_ms;
    if (history.has_changed) age_ms = std::min(age_ms, now_ms - history.changed_ms);
    verdict.running_for_ms = std::max(verdict.running_for_ms, running_ms - age_ms);
    if (now_ms - history.changed_ms > stopped_after_ms) continue;
    verdict.to_dial.push_back(row);
    if (history.changed_ms - history.running_since_ms >= unreachable_after_ms)
      verdict.unreachable.push_back(row.address());
  }
  std::ranges::sort(verdict.unreachable);
  return verdict;
}

}  // namespace sotto
