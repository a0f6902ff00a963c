// Pings a member on behalf of another one (SWIM's ping-req), and sends Lifeguard's nack.
//
// Ownership: it owns the open requests. Threads: none.
// Errors: a request for an unknown target, or beyond a limit of relays.h, is counted and ignored.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_PING_RELAY_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_PING_RELAY_H_

#include <cstdint>
#include <optional>

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/relays.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"

namespace sotto {

class PingRelay {
 public:
  PingRelay(ProtocolContext& ctx, const Membership& members, Disseminator& gossip)
      : ctx_(ctx), members_(members), gossip_(gossip) {}

  void OnIndirectPing(const MemberEntry& from, const IndirectPing& request);
  // Returns the request that the ack completes. The caller acks it to the prober.
  std::optional<Relay> OnAck(const MemberEntry& from, uint64_t nonce);
  // True if many unsuspected targets in a row were silent, which suggests a partition.
  [[nodiscard]] bool OnNackTimer(uint64_t nonce);
  std::optional<Relay> Close(uint64_t nonce);
  void CloseAll();

 private:
  ProtocolContext& ctx_;
  const Membership& members_;
  Disseminator& gossip_;
  Relays relays_;
  int silent_targets_ = 0;  // since the last ack
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_PING_RELAY_H_
