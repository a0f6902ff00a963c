// Spreads the answers to a query over time in a large cluster (decision 0039).
//
// Gossip delivers a query to all members almost at once. Their answers would overflow the sender's
// socket buffer, and the sender would also lose the acks of its probes.
// Pure functions. `members` counts the live members.
#ifndef SOTTO_GOSSIP_PROTOCOL_EVENTS_ANSWER_PACE_H_
#define SOTTO_GOSSIP_PROTOCOL_EVENTS_ANSWER_PACE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "sotto/statement.h"
#include "sotto/time.h"

namespace sotto {

// This many answers fit into a socket buffer of Linux's default size.
inline constexpr size_t kUnpacedMembersMax = 256;
// The time that gossip needs to deliver a query to all members of a large cluster.
inline constexpr Duration kQueryDeliveryTime = Duration::Seconds(1);

// The time that all members need to answer, at 2,000 answers a second.
inline Duration AnswerWindow(size_t members) {
  const size_t paced = members - std::min(members, kUnpacedMembersMax);
  return Duration::Micros(500) * static_cast<int64_t>(paced);
}

// What a sender adds to its timeout, so that the members can use the whole window.
inline Duration ExtraQueryTime(size_t members) {
  if (members <= kUnpacedMembersMax) return {};
  return kQueryDeliveryTime + AnswerWindow(members) * 4 / 3;
}

// How long after a query's arrival the member with this Alive answers. The member keeps its
// position from one query to the next, so repeated queries refresh its answer at even intervals.
// A filter may match few members, so a query with a filter is answered at once.
inline Duration AnswerDelay(const SaidQuery& query, size_t members, const Statement& alive) {
  if (query.filter != QueryFilter()) return {};
  constexpr int64_t kSlots = 1 << 16;
  // The sender's timeout began before the query arrived here.
  const Duration left =
      std::max(Duration::Millis(query.timeout_ms) - kQueryDeliveryTime, Duration());
  const Duration window = std::min(AnswerWindow(members), left * 3 / 4);
  return window * static_cast<int64_t>(PrefixOf(alive.hash) % kSlots) / kSlots;
}

// When an answer without a receipt is first repeated. The probe timeout of the profile `wan` is
// longer than many queries last.
inline Duration AnswerRetryAfter(const SaidQuery& query, Duration probe_timeout) {
  return std::min(probe_timeout,
                  std::max(Duration::Millis(query.timeout_ms / 4), Duration::Millis(500)));
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_EVENTS_ANSWER_PACE_H_
