// Tracks the live members that this node cannot reach directly, and a relay that reaches each
// (docs/internals/protocol.md, Broken links). Its own pings never cause a suspicion.
//
// Ownership: it owns a bounded number of records. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_BROKEN_LINKS_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_BROKEN_LINKS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/fallback_streams.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"

namespace sotto {

class BrokenLinks {
 public:
  BrokenLinks(ProtocolContext& ctx, Membership& members, Disseminator& gossip,
              FallbackStreams& streams)
      : ctx_(ctx), members_(members), gossip_(gossip), streams_(streams) {}

  // A relay has acked a probe before the member itself did.
  void NoteRelayed(uint32_t member, const MemberEntry& relay);
  void NoteProbeFailed(const MemberEntry& member);
  // A direct ping to this incarnation of the member got no ack.
  void NoteUnanswered(const MemberEntry& member, Incarnation incarnation);
  // The member has replied directly, or is no longer live.
  void Clear(const MemberEntry& member) { links_.erase(member.number); }
  // Takes every ack that arrives in a datagram.
  void OnAck(MemberEntry& from, uint64_t nonce);
  void OnStreamAck(MemberEntry& from);
  // Pings the next few members, to confirm the fault or to notice its end.
  void Retest();

  // Picks `count` relays for a probe. A relay that is known to work is included even at count 0.
  std::vector<MemberEntry*> PickRelays(const MemberEntry& target, size_t count);
  // The members that have repeatedly replied only through relays, sorted.
  std::vector<std::string> Confirmed() const;

 private:
  struct Link {
    std::optional<uint32_t> relay;
    std::optional<Incarnation> failed_at;  // the member's, at the first failed probe
    uint64_t unanswered = 0;               // direct pings
    std::optional<uint64_t> search_nonce;  // of the last search for a relay
  };

  static bool IsConfirmed(const Link& link);
  bool IsConfirmed(const MemberEntry& member) const;
  bool AreAllConfirmed() const;
  // Null if there is no room.
  Link* FindOrAdd(uint32_t member);
  MemberEntry* LivingRelay(std::optional<uint32_t> number) const;

  ProtocolContext& ctx_;
  Membership& members_;
  Disseminator& gossip_;
  FallbackStreams& streams_;
  std::map<uint32_t, Link> links_;  // by row number
  uint32_t last_tested_ = 0;
  std::optional<uint32_t> last_relay_;  // the first guess for a link that has none
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_BROKEN_LINKS_H_
