// Extends deadlines by the distance to a database server (decision 0017).
//
// Deadlines are chosen for a server in the same site. Work on a far server continues past them for
// as long as each reply arrives within a few round trips.
#ifndef SOTTO_STORE_SQL_ROUND_TRIP_H_
#define SOTTO_STORE_SQL_ROUND_TRIP_H_

#include <algorithm>
#include <atomic>
#include <chrono>
#include <utility>

#include "store/sql/sql.h"

namespace sotto {

// Threads: Add from one thread at a time; the rest from any.
class SqlRoundTrip {
 public:
  // Takes the lower of the last two samples, so that one slow statement changes nothing.
  void Add(SqlTime::duration sample) {
    estimate_ = std::min({sample, std::exchange(last_, sample), kMax});
  }
  SqlTime::duration estimate() const { return estimate_; }
  // The deadline of a request that is sent now.
  SqlTime ForReply(SqlTime deadline) const { return ForReply(deadline, estimate()); }
  static SqlTime ForReply(SqlTime deadline, SqlTime::duration round_trip) {
    return std::max(deadline, SqlTime::clock::now() + std::min(round_trip, kMax) * kReplyTrips);
  }
  // The deadline for getting the connection, and for starting another attempt.
  SqlTime ForAttempt(SqlTime deadline) const { return deadline + estimate() * kAttemptTrips; }

 private:
  static constexpr SqlTime::duration kMax = std::chrono::seconds(1);
  static constexpr int kReplyTrips = 5;     // leaves time for a retransmission or TCP's slow start
  static constexpr int kAttemptTrips = 20;  // a new connection and one key change

  SqlTime::duration last_ = kMax;
  std::atomic<SqlTime::duration> estimate_{SqlTime::duration::zero()};
};

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_ROUND_TRIP_H_
