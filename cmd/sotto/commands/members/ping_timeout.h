// The default time limit of a ping, for `sotto ping` and `sotto doctor`.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_MEMBERS_PING_TIMEOUT_H_
#define SOTTO_CMD_SOTTO_COMMANDS_MEMBERS_PING_TIMEOUT_H_

#include <cmath>
#include <optional>

#include "gossip/protocol/reply_wait.h"

namespace sotto::cli {

// ReplyWait in the admin API's seconds.
inline double PingTimeoutS(double floor_s, std::optional<double> round_trip_s,
                           int trips = kNewStreamTrips) {
  const Duration round_trip = Duration::Millis(std::llround(round_trip_s.value_or(0) * 1000));
  return std::fmax(floor_s, static_cast<double>(ReplyWait({}, round_trip, trips).millis()) / 1000);
}

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_MEMBERS_PING_TIMEOUT_H_
