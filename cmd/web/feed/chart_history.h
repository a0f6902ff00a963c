// The last hour of one node's traffic, round-trip times and member counts, kept in memory.
//
// Threads: any. Errors: none.
#ifndef SOTTO_CMD_WEB_FEED_CHART_HISTORY_H_
#define SOTTO_CMD_WEB_FEED_CHART_HISTORY_H_

#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "gossip/server/api/responses.h"

namespace sotto {

class ChartHistory {
 public:
  static constexpr int64_t kSpanMs = 3'600'000;
  static constexpr int64_t kIntervalMinMs = 4'500;

  // Records a sample, unless the previous one is newer than kIntervalMinMs.
  void Add(int64_t unix_ms, const api::Status& status, const std::vector<api::Member>& members);

  // One array for each series, oldest first, with null for an unknown value. With a `member`, the
  // only series are the time and that member's round-trip time.
  std::string Json(const std::string& member) const;

 private:
  struct Counters {
    std::string boot_id;
    double up_s = 0;
    uint64_t received = 0, sent = 0, dropped = 0;
  };
  // NaN stands for an unknown value.
  struct Sample {
    int64_t unix_ms = 0;
    float received = 0, sent = 0, dropped = 0;  // per second
    float rtt_median_ms = 0, rtt_max_ms = 0;
    float alive = 0, suspect = 0, dead = 0;
  };

  void AddRates(const api::Status& status, Sample* sample);
  void AddMembers(const std::vector<api::Member>& members, Sample* sample);

  mutable std::mutex mutex_;
  std::optional<Counters> counters_;
  std::deque<Sample> samples_;
  std::map<std::string, std::deque<float>> rtt_ms_;  // each ends with the newest sample
};

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_FEED_CHART_HISTORY_H_
