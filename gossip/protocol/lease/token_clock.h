// Gives fencing tokens a lower bound, the seconds since 2026. Tokens then keep rising after the
// voters have lost their state or returned to an old one. Otherwise no promise depends on a clock:
// a voter refuses every token that is not above its highest.
//
// A token never falls, so a clock that is far ahead would do lasting harm. The bound is therefore
// the median of this host's clock and those that other members have recently sent.
//
// Ownership: the Machine owns it. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_TOKEN_CLOCK_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_TOKEN_CLOCK_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "gossip/protocol/lease/round.h"
#include "gossip/protocol/lease/values.h"
#include "sotto/time.h"

namespace sotto::lease {

inline constexpr int64_t kTokenEpochUnixMs = 1'767'225'600'000;  // 2026-01-01 00:00 UTC
inline constexpr uint64_t kClockTokenMax = INT32_MAX;            // in 2094

// The seconds since 2026. Zero for an earlier time, and beyond kClockTokenMax.
uint64_t ClockToken(int64_t unix_ms);

class TokenClock {
 public:
  explicit TokenClock(const Context& ctx) : ctx_(ctx) {}

  // For each message of a member that is not limited.
  void OnMessage(const std::string& from, const Message& message);
  // The lowest token for a new grant. Zero until most voters of the list have sent their clocks.
  uint64_t LowestToken(const VoterList& list) const;
  // Live members whose clocks are unknown, while one wrong clock could decide LowestToken. That is
  // so if this host knows only its own clock, or two clocks that disagree.
  std::vector<std::string> MembersToAsk() const;
  // A host that has just started knows no members to ask. It waits briefly for its join.
  void set_has_reached_cluster(bool has_reached);
  bool AwaitsJoin() const;

 private:
  struct Reading {
    int64_t unix_ms = 0;
    Instant at;
  };

  bool IsRecent(const Reading& reading) const;
  int64_t UnixMsNow(const Reading& reading) const;
  bool IsInDoubt() const;

  const Context& ctx_;
  std::map<std::string, Reading> readings_;  // of the other members
  std::optional<Instant> awaits_join_until_;
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_TOKEN_CLOCK_H_
