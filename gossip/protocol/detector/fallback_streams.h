// The streams that are dialed because a ping is late. The connection alone shows whether the host
// is up, and the TLS handshake costs as much as dozens of pings. A connected stream therefore waits
// briefly while the ping is repeated, and hangs up if an ack arrives.
//
// Ownership: it owns one short-lived record per stream. Threads: none.
// Errors: a stream without a record performs its handshake at once.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_FALLBACK_STREAMS_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_FALLBACK_STREAMS_H_

#include <cstdint>
#include <map>

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/hearing.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"

namespace sotto {

class FallbackStreams {
 public:
  FallbackStreams(ProtocolContext& ctx, Membership& members, Disseminator& gossip,
                  const Hearing& hearing)
      : ctx_(ctx), members_(members), gossip_(gossip), hearing_(hearing) {}

  // Whether the last acks of this member, or of all members, came over streams.
  bool LacksUdp(const MemberEntry& member) const;
  // The stream spends at most an eighth of the time until `ack_due` on waiting.
  void Dial(const MemberEntry& member, uint64_t nonce, Instant ack_due = Instant::Never());
  // The member has acked this ping or a repetition, directly or through a relay.
  void NoteAck(uint32_t member, uint64_t nonce);
  // As Protocol::PollStreamPing.
  StreamPingStep Poll(uint64_t nonce);

 private:
  struct Stream {
    uint32_t member = 0;
    Instant dialed;
    Instant waits_until;
    bool is_acked = false;
  };

  ProtocolContext& ctx_;
  Membership& members_;
  Disseminator& gossip_;
  const Hearing& hearing_;
  std::map<uint64_t, Stream> streams_;  // by nonce
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_FALLBACK_STREAMS_H_
