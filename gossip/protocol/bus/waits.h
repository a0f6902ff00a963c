// How long the bus waits for a member. Each wait is a constant within one site, and grows with the
// round trip beyond it.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_WAITS_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_WAITS_H_

#include "gossip/protocol/reply_wait.h"
#include "sotto/time.h"

namespace sotto::bus {

// The round trips to open a stream and get the first answer.
inline constexpr int kOpenTrips = 6;
// The round trips in which TCP's slow start reaches its full rate.
inline constexpr int kSlowStartTrips = 10;
// The round trips in which a new process gets the member list, and then the subscriptions.
inline constexpr int kStartTrips = 3 * kOpenTrips;

struct Wait {
  constexpr Duration At(Duration round_trip) const { return ReplyWait(floor, round_trip, trips); }

  Duration floor;
  int trips = 1;
};

// A member with a full queue causes back-pressure for this long after its last acknowledgement.
inline constexpr Wait kStallWait{Duration::Millis(500), kOpenTrips};
// Other signs of life extend that time up to this limit.
inline constexpr Wait kStallWaitMax{Duration::Seconds(5), 2 * kOpenTrips + kSlowStartTrips};
// A member is slow if a full queue takes longer to write. TCP's send buffer holds a third or more.
inline constexpr Wait kSlowPace{Duration::Seconds(2), 3};
inline constexpr Wait kSlowStart{Duration(), kSlowStartTrips};
// A stream that gets no answer is replaced.
inline constexpr Wait kSilenceWait{Duration::Seconds(10), kOpenTrips};
inline constexpr Wait kUnreachableWait{Duration::Seconds(5), 2 * kOpenTrips};
// A subscription becomes ready without the members that have not acknowledged it.
inline constexpr Wait kReadyWait{Duration::Seconds(1), kOpenTrips};
// Both count from the first message of the start phase.
inline constexpr Wait kBacklogBlocksFor{Duration::Seconds(3), kStartTrips};
inline constexpr Wait kBacklogKeptFor{Duration::Seconds(15), kStartTrips + kOpenTrips};
// The first Publish() waits for the members' subscriptions.
inline constexpr Wait kFirstPublishWait{Duration::Seconds(1), kStartTrips};
// A node that leaves waits for its published messages to be acknowledged.
inline constexpr Wait kDrainWait{Duration::Seconds(2), kStartTrips + kOpenTrips};
// After Topics::Finish(), it then waits for its end marks to be acknowledged.
inline constexpr Wait kEndMarkWait{Duration::Millis(400), kOpenTrips};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_WAITS_H_
