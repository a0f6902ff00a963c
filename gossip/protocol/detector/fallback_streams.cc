#include "gossip/protocol/detector/fallback_streams.h"

#include <algorithm>

#include "gossip/protocol/detector/probe.h"
#include "gossip/protocol/reply_wait.h"

namespace sotto {
namespace {

// A dial may fail without a report, so the records expire.
constexpr Duration kDialRemembered = Duration::Seconds(10);
// A listener closes a connection that is silent for 5 s.
constexpr Duration kHandshakeDelayMax = Duration::Millis(500);
constexpr int kPingsBeforeHandshake = 5;

}  // namespace

bool FallbackStreams::LacksUdp(const MemberEntry& member) const {
  return member.probes_since_stream < member.probes_since_datagram || hearing_.ReliesOnStreams();
}

void FallbackStreams::Dial(const MemberEntry& member, uint64_t nonce, Instant ack_due) {
  ctx_.actions.push_back(SendStreamPing{member.alive, nonce});
  std::erase_if(streams_,
                [this](const auto& one) { return ctx_.now - one.second.dialed > kDialRemembered; });
  if (!member.knows_us || LacksUdp(member)) return;
  const Instant waits_until =
      ack_due == Instant::Never() ? ack_due : ctx_.now + (ack_due - ctx_.now) / 8;
  streams_[nonce] = {.member = member.number, .dialed = ctx_.now, .waits_until = waits_until};
}

void FallbackStreams::NoteAck(uint32_t member, uint64_t nonce) {
  for (const uint64_t original : {nonce, RepeatNonce(nonce)}) {
    const auto found = streams_.find(original);
    if (found != streams_.end() && found->second.member == member) found->second.is_acked = true;
  }
}

StreamPingStep FallbackStreams::Poll(uint64_t nonce) {
  const auto found = streams_.find(nonce);
  if (found == streams_.end() || !ctx_.self.IsParticipating()) return {};
  Stream& stream = found->second;
  MemberEntry* member = members_.FindLiving(stream.member);
  // A stream to a suspect also fetches the refutation.
  if (!member || member->suspicion) return {};
  if (stream.is_acked) return {.hangs_up = true};
  const Duration delay = std::min(ctx_.options.probe_timeout / 10, kHandshakeDelayMax);
  stream.waits_until = std::min(stream.waits_until, ctx_.now + delay);
  const Duration wait = ReplyWait(delay / kPingsBeforeHandshake, members_.RoundTripTo(member));
  if (ctx_.now + wait > stream.waits_until) return {};
  gossip_.Send(*member, {{Ping{RepeatNonce(nonce)}}, {}});
  return {.wait = wait};
}

}  // namespace sotto
