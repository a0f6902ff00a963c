// How long to wait for a member's reply. Probes, queries, leases, topics and the diagnostic
// commands all derive their waits here, from the one estimate in MemberInfo::round_trip.
#ifndef SOTTO_GOSSIP_PROTOCOL_REPLY_WAIT_H_
#define SOTTO_GOSSIP_PROTOCOL_REPLY_WAIT_H_

#include <algorithm>

#include "sotto/time.h"

namespace sotto {

// A longer round trip lengthens no wait, so a slow member cannot stall the others without limit.
inline constexpr Duration kRoundTripMax = Duration::Seconds(2);

// A request over a new stream takes four round trips: TCP, TLS, the preamble and the request. The
// fifth allows for a lost segment.
inline constexpr int kNewStreamTrips = 5;

// The wait for an exchange of `trips` round trips. `floor` is the wait within one site. Half a
// round trip is added to each for jitter.
constexpr Duration ReplyWait(Duration floor, Duration round_trip, int trips = 1) {
  return std::max(floor, std::min(round_trip, kRoundTripMax) * trips * 3 / 2);
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_REPLY_WAIT_H_
