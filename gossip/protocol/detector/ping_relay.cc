#include "gossip/protocol/detector/ping_relay.h"

#include "gossip/protocol/probe_times.h"
#include "gossip/protocol/reply_wait.h"

namespace sotto {
namespace {

constexpr int kSilentTargetsMax = 4;

}  // namespace

void PingRelay::OnIndirectPing(const MemberEntry& from, const IndirectPing& request) {
  MemberEntry* target = members_.FindOther(request.target);
  if (!target || !target->alive || relays_.IsFull(from.number)) {
    ++ctx_.counters.ignored;
    return;
  }
  const uint64_t nonce = ctx_.nonce_rng.Next();
  relays_.Open(nonce, {from.number, target->number, request.nonce});
  if (ctx_.options.lifeguard.nacks) {
    ctx_.Arm(TimerKind::kRelayNack, ctx_.now + NackAfter(ctx_.options), nonce);
  }
  const Duration wait = ReplyWait(ctx_.options.probe_interval * 2, members_.RoundTripTo(target));
  ctx_.Arm(TimerKind::kRelayEnd, ctx_.now + wait, nonce);
  gossip_.SendMessages(*target, {Ping{nonce}});
}

std::optional<Relay> PingRelay::OnAck(const MemberEntry& from, uint64_t nonce) {
  const Relay* relay = relays_.Find(nonce);
  if (!relay || relay->target != from.number) return std::nullopt;
  silent_targets_ = 0;
  return Close(nonce);
}

bool PingRelay::OnNackTimer(uint64_t nonce) {
  const Relay& relay = relays_.Get(nonce);
  if (MemberEntry* prober = members_.Find(relay.prober)) {
    gossip_.SendMessages(*prober, {Nack{relay.nonce}});
  }
  const MemberEntry* target = members_.FindLiving(relay.target);
  if (!target || target->suspicion || ++silent_targets_ < kSilentTargetsMax) return false;
  silent_targets_ = 0;
  return true;
}

std::optional<Relay> PingRelay::Close(uint64_t nonce) {
  ctx_.Cancel(TimerKind::kRelayNack, nonce);
  ctx_.Cancel(TimerKind::kRelayEnd, nonce);
  return relays_.Take(nonce);
}

void PingRelay::CloseAll() {
  for (const uint64_t nonce : relays_.Nonces()) Close(nonce);
}

}  // namespace sotto
