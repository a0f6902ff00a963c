#include "gossip/protocol/detector/prober.h"

#include <algorithm>
#include <vector>

#include "gossip/protocol/probe_times.h"
#include "gossip/protocol/reply_wait.h"

namespace sotto {
namespace {

constexpr Duration kAppPingTimeout = Duration::Minutes(1);
// Members pinged after the successor. One must reply, so a look-ahead accuses at most this many,
// which equals the default `accusation_burst`.
constexpr size_t kLookAheadMembers = 16;
// Probe intervals between two look-aheads. It limits their traffic under packet loss or overload.
constexpr int kLookAheadIntervals = 5;
constexpr int kRepeatsPerTimeout = 8;
// A relayed ping crosses two links. An accepted stream has completed one of its round trips.
constexpr int kRelayedTrips = 2;
constexpr int kAcceptedStreamTrips = kNewStreamTrips - 1;

using FirstProbe = MemberEntry::FirstProbe;

// Updates what `_sotto/reach` reports.
void NoteProbed(MemberEntry& member) {
  if (member.first_probe == FirstProbe::kNone) member.first_probe = FirstProbe::kOpen;
  if (member.probes_since_datagram < UINT8_MAX) ++member.probes_since_datagram;
  if (member.probes_since_stream < UINT8_MAX) ++member.probes_since_stream;
}

}  // namespace

// ---- the schedule -------------------------------------------------------------------------------

void Prober::Start() {
  const auto arm_within = [this](TimerKind kind, Duration most) {
    ctx_.Arm(kind, ctx_.now + ctx_.probe_rng.Between(Duration(), most));
  };
  const ProtocolOptions& options = ctx_.options;
  if (!options.quick_checks) return arm_within(TimerKind::kProbeTick, options.probe_interval);
  arm_within(TimerKind::kWatchTick, WatchPace(options));
  arm_within(TimerKind::kProbeTick, RandomProbePace(options));
}

// The health score does not slow this timer, because acks are what improves the score.
void Prober::OnRingTimer() {
  ctx_.Arm(TimerKind::kWatchTick, ctx_.now + WatchPace(ctx_.options));
  if (!ctx_.self.IsParticipating()) return;
  if (MemberEntry* successor = members_.NextOnRing()) {
    StartProbe(*successor);
    if (IsFar(*successor)) ProbeNearSuccessor();
  }
  links_.Retest();
  meter_.Sweep();
  // Broken links explain why members fail to reach this node, so its address is not at fault.
  if (!links_.Confirmed().empty()) health_.ForgetUnreachableFrom();
}

// Whether the distance makes a failing probe last longer than the probe interval.
bool Prober::IsFar(const MemberEntry& member) const {
  const ProtocolOptions& options = ctx_.options;
  return options.probe_timeout + WaitFor(&member, {}, kRelayedTrips) > options.probe_interval;
}

// A member's watcher may be far from it, so the members of each site also watch each other.
void Prober::ProbeNearSuccessor() {
  for (MemberEntry* member : members_.RingSuccessors(RoundTripMeter::kSuccessorsMeasured)) {
    if (!IsFar(*member)) return StartProbe(*member);
  }
}

// When many members fail at once, those behind a silent successor have lost their watcher. Probing
// them in turn would take one ring tick each. A late random probe starts this too, because its
// failure would raise the health score and block the look-ahead of the next ring probe. The pings
// carry no broadcasts, because many of them may be lost.
void Prober::OnLookAheadTimer() {
  if (ctx_.now < look_ahead_after_ || !health_.MayAccuse() || health_.local_health().score() > 0) {
    return;
  }
  look_ahead_after_ = ctx_.now + ctx_.options.probe_interval * kLookAheadIntervals;
  // The relays have time to reply, and the next ring probe can skip the new suspects.
  const Duration round = ctx_.options.probe_timeout + NackAfter(ctx_.options);
  for (MemberEntry* member : members_.RingSuccessors(1 + kLookAheadMembers)) {
    if (probes_.IsProbing(member->number)) continue;
    const uint64_t nonce = OpenWithTimers(*member, round);
    probes_.Get(nonce).is_look_ahead = true;
    gossip_.Send(*member, {{Ping{nonce}}, {}});
  }
}

// Whether `member` precedes the first successor that has replied. That successor watches the rest
// of the ring. If none has replied, this node is the likelier cause.
bool Prober::IsInSilentRun(const MemberEntry& member, Instant since) const {
  bool is_passed = false;
  for (const MemberEntry* next : members_.RingSuccessors(1 + kLookAheadMembers)) {
    if (next->answered >= since) return is_passed;
    is_passed = is_passed || next == &member;
  }
  return false;
}

// Random probes find what the ring misses: one-way links, and a member whose watcher has failed.
void Prober::OnRandomTimer() {
  const ProtocolOptions& options = ctx_.options;
  random_probe_after_ = ctx_.now + options.probe_interval;
  ctx_.Arm(TimerKind::kProbeTick,
           ctx_.now + (options.quick_checks ? RandomProbePace(options) : health_.ProbeRound()));
  if (!ctx_.self.IsParticipating()) return;
  auto number = order_.Next(ctx_.probe_rng);
  const MemberEntry* successor = options.quick_checks ? members_.NextOnRing() : nullptr;
  const bool is_successor = successor && number == successor->number;
  if (is_successor && members_.living().size() > 1) number = order_.Next(ctx_.probe_rng);
  if (number) StartProbe(*members_.Find(*number));
}

void Prober::HurryRandomProbe() {
  if (ctx_.options.quick_checks) ctx_.Arm(TimerKind::kProbeTick, random_probe_after_);
}

// ---- one probe ----------------------------------------------------------------------------------

uint64_t Prober::Open(MemberEntry& member, bool is_check) {
  const uint64_t nonce = ctx_.nonce_rng.Next();
  probes_.Open(nonce, {.member = member.number,
                       .boot_id = member.alive->alive->boot_id,
                       .started = ctx_.now,
                       .ends = ctx_.now,
                       .incarnation = member.alive->incarnation,
                       .is_check = is_check});
  meter_.Track(member, nonce);
  return nonce;
}

Probe Prober::Close(uint64_t nonce) {
  ctx_.Cancel(TimerKind::kProbeTimeout, nonce);
  ctx_.Cancel(TimerKind::kProbeEnd, nonce);
  ctx_.Cancel(TimerKind::kProbeRepeat, nonce);
  ctx_.Cancel(TimerKind::kLookAhead, nonce);
  Probe probe = probes_.Take(nonce).value();
  MemberEntry* member = members_.Find(probe.member);
  if (member && member->first_probe == FirstProbe::kOpen) member->first_probe = FirstProbe::kEnded;
  return probe;
}

// It never shortens the probe.
void Prober::KeepOpenFor(uint64_t nonce, Duration time) {
  Probe& probe = probes_.Get(nonce);
  if (ctx_.now + time <= probe.ends) return;
  probe.ends = ctx_.now + time;
  ctx_.Arm(TimerKind::kProbeEnd, probe.ends, nonce);
}

Duration Prober::WaitFor(const MemberEntry* member, Duration floor, int trips) const {
  return ReplyWait(floor, members_.RoundTripTo(member), trips);
}

Duration Prober::TimeoutOf(const MemberEntry& member) const {
  const ProtocolOptions& options = ctx_.options;
  const Duration timeout =
      options.quick_checks ? FirstTimeout(options, member.rtt) : options.probe_timeout;
  return WaitFor(&member, timeout * health_.TimeoutFactor());
}

uint64_t Prober::OpenWithTimers(MemberEntry& member, Duration round) {
  ++ctx_.counters.probes;
  const uint64_t nonce = Open(member, false);
  ctx_.Arm(TimerKind::kProbeTimeout, ctx_.now + TimeoutOf(member), nonce);
  KeepOpenFor(nonce, std::max(round, TimeoutOf(member) + WaitFor(&member, {}, kRelayedTrips)));
  return nonce;
}

void Prober::StartProbe(MemberEntry& member) {
  const uint64_t nonce = OpenWithTimers(member, health_.ProbeRound());
  NoteProbed(member);
  gossip_.SendMessages(member, {Ping{nonce}});
  if (!ctx_.options.quick_checks) return;
  // On a broken link, the ack of the known relay saves the other relays and the stream.
  AskRelays(nonce, member, 0);
  // After a single lost datagram, a relayed ack arrives before this timer and cancels it.
  const Duration timeout = TimeoutOf(member);
  ctx_.Arm(TimerKind::kLookAhead, ctx_.now + timeout + WaitFor(&member, timeout / 2), nonce);
}

// At most one check per probe interval. The ping carries the accusation to the accused.
bool Prober::Check(MemberEntry& member) {
  const ProtocolOptions& options = ctx_.options;
  if (!options.quick_checks || ctx_.now < member.limits->check_after) return false;
  if (!health_.MayAccuse() || !member.alive || !member.IsLiving()) return false;
  member.limits.Edit().check_after = ctx_.now + options.probe_interval;
  ++ctx_.counters.checks;
  const uint64_t nonce = Open(member, true);
  // The stream does not wait for a far member's ack, because the member's neighbours need this
  // node's result before their suspicion can end.
  const Duration stream_after = options.probe_timeout / 4;
  ctx_.Arm(TimerKind::kProbeTimeout, ctx_.now + stream_after, nonce);
  KeepOpenFor(nonce, std::max(options.probe_timeout * health_.TimeoutFactor(),
                              stream_after + WaitFor(&member)));
  gossip_.SendMessages(member, {Ping{nonce}});
  return true;
}

// The direct path may be at fault, so try relays and a stream.
void Prober::OnProbeTimeout(uint64_t nonce) {
  Probe& probe = probes_.Get(nonce);
  if (!probe.unsent && health_.NoteSent()) suspicions_.ExtendAll();
  MemberEntry* target = members_.FindLiving(probe.member);
  if (probe.is_look_ahead && (!target || !IsInSilentRun(*target, probe.started))) {
    ++ctx_.counters.probes_voided;
    Close(nonce);
    return;
  }
  if (!target || EndIfRefuted(nonce, *target)) return;
  if (probe.is_look_ahead) NoteProbed(*target);
  probe.indirect = true;
  if (!probe.is_check && !target->knows_us && ctx_.now >= target->hello_after) {
    target->must_hello = true;
    gossip_.SendMessages(*target, {Ping{nonce}});
  }
  AskRelays(nonce, *target, probe.is_check ? 0 : ctx_.options.indirect_probes);
  const bool repeats = ctx_.options.quick_checks && !probe.unsent && suspicions_.SuggestsLoss();
  probe.stream_waits = repeats && !probe.is_check && !streams_.LacksUdp(*target);
  if (!probe.stream_waits) streams_.Dial(*target, nonce, probe.ends);
  if (repeats) RepeatPing(nonce);
}

void Prober::AskRelays(uint64_t nonce, const MemberEntry& target, int count) {
  Probe& probe = probes_.Get(nonce);
  probe.relays.clear();
  probe.relays_asked = ctx_.now;
  for (MemberEntry* relay : links_.PickRelays(target, static_cast<size_t>(count))) {
    ++ctx_.counters.indirect_asked;
    probe.relays.push_back({.relay = relay->number});
    gossip_.SendMessages(*relay, {IndirectPing{nonce, target.name}});
    // A far relay delays the result only if there is no direct path.
    if (count == 0 || probe.unsent) KeepOpenFor(nonce, WaitFor(relay, {}, kRelayedTrips));
  }
}

// A few more pings cost far less than a TLS handshake, or than an accusation, which every member
// checks and gossips.
void Prober::RepeatPing(uint64_t nonce) {
  Probe& probe = probes_.Get(nonce);
  MemberEntry* target = members_.FindLiving(probe.member);
  if (!target || EndIfRefuted(nonce, *target)) return;
  gossip_.Send(*target, {{Ping{RepeatNonce(nonce)}}, {}});
  const Duration timeout = WaitFor(target, ctx_.options.probe_timeout * health_.TimeoutFactor());
  const Instant next = ctx_.now + timeout / kRepeatsPerTimeout;
  ctx_.Arm(TimerKind::kProbeRepeat, next, nonce);
  const Duration stream_after = WaitFor(target, ctx_.options.probe_timeout, kRelayedTrips);
  if (probe.stream_waits && next > probe.started + stream_after) {
    probe.stream_waits = false;
    streams_.Dial(*target, nonce, probe.ends);
  }
}

// A refutation makes a check pointless. It arrived without an ack, so the link may be broken. One
// accusation thus shows every node whether it needs a relay for this member.
bool Prober::EndIfRefuted(uint64_t nonce, const MemberEntry& member) {
  const Probe& probe = probes_.Get(nonce);
  if (!probe.is_check || member.suspicion || member.alive->incarnation <= probe.incarnation) {
    return false;
  }
  if (member.answered < probe.started) links_.NoteUnanswered(member, probe.incarnation);
  ++ctx_.counters.probes_voided;
  Close(nonce);
  return true;
}

// A probe proves nothing if the member restarted or refuted since, or if this node was isolated.
bool Prober::IsObsolete(const Probe& probe, const MemberEntry& member) const {
  return !ctx_.self.IsParticipating() || member.alive->alive->boot_id != probe.boot_id ||
         (!member.suspicion && member.since > probe.started) ||
         (ctx_.options.quick_checks &&
          probe.started + ctx_.options.probe_timeout <= health_.hearing().resumed());
}

void Prober::OnProbeEnd(uint64_t nonce) {
  const Probe probe = Close(nonce);
  MemberEntry* member = members_.FindLiving(probe.member);
  const Instant last_traffic = health_.hearing().heard();
  if (!member || IsObsolete(probe, *member) || health_.IsMute() ||
      (probe.IsVoid() && last_traffic > probe.started)) {
    ++ctx_.counters.probes_voided;
    return;
  }
  const bool host_responded = member->host->said_at >= probe.started;
  const bool is_refused = host_responded && member->host->says == HostSays::kRefuses;
  if (probe.indirect && !probe.stream_unsent && !host_responded &&
      member->answered < probe.started) {
    suspicions_.NoteHostSilent(*member);
  }
  if (member->answered < probe.started) links_.NoteProbeFailed(*member);
  // An unhealthy node accuses only after asking relays, and a check asks none. In a large cluster,
  // an accusation after two verdicts adds nothing.
  const bool is_unhealthy = health_.local_health().score() > 0 && !is_refused;
  const bool is_decided = members_.living().size() > kCheckersMax && member->suspicion &&
                          suspicions_.VerdictsOn(*member) >= 2;
  if (probe.is_check && (is_unhealthy || is_decided)) {
    ++ctx_.counters.probes_voided;
    if (member->suspicion) suspicions_.Rearm(*member);
    return;
  }
  ++ctx_.counters.probes_failed;
  Evidence evidence = EvidenceOf(probe, *member);
  if (is_refused) {
    // The refusal ended the probe before the relays could reply.
    evidence.relays_asked = evidence.relays_nacked;
  } else if (!probe.is_check) {
    LowerOwnHealth(probe);
  } else if (members_.suspects() >= 2) {
    // Others accused this member first, so only several suspects point to a partition.
    health_.minority().ConsiderCensus();
  }
  // Without any traffic during the round, this node is the likelier cause and signs nothing. The
  // nacks of far relays cannot have arrived yet, so earlier traffic counts instead.
  const Instant round =
      std::min(probe.started, ctx_.now - ctx_.options.probe_interval) - members_.LongestRoundTrip();
  suspicions_.OnProbeFailed(*member, evidence, is_refused || last_traffic > round);
}

// A healthy relay sends at least a nack, so each overdue nack counts against this node.
void Prober::LowerOwnHealth(const Probe& probe) {
  // The probe that started the look-ahead counts this event.
  if (probe.is_look_ahead) return;
  const bool expects_nacks = ctx_.options.lifeguard.nacks && !probe.relays.empty();
  const Duration travel_time = std::max(ctx_.now - probe.relays_asked - NackAfter(ctx_.options),
                                        WaitAfterRefusal(ctx_.options));
  const auto silent = std::ranges::count_if(probe.relays, [&](const Probe::Asked& asked) {
    const MemberEntry* relay = members_.FindLiving(asked.relay);
    return !asked.nacked && relay && !relay->suspicion && WaitFor(relay) <= travel_time;
  });
  health_.local_health().Worsen(expects_nacks ? static_cast<int>(silent) : 1);
  if (probe.Nacked() < probe.relays.size() || probe.relays.empty()) {
    health_.minority().ConsiderCensus();
  }
}

Evidence Prober::EvidenceOf(const Probe& probe, const MemberEntry& member) const {
  Evidence evidence;
  evidence.direct_failed = !probe.unsent;
  evidence.relays_asked = static_cast<uint8_t>(probe.relays.size());
  evidence.relays_nacked = static_cast<uint8_t>(probe.Nacked());
  if (probe.indirect && !probe.stream_unsent) evidence.stream = Evidence::Stream::kFailed;
  evidence.health_score = static_cast<uint8_t>(health_.local_health().score());
  const Duration silent = std::min(ctx_.now - member.heard, kEvidenceSilenceMax);
  evidence.silent_for = Duration::Millis(silent.millis());
  return evidence;
}

void Prober::Succeed(uint64_t nonce) {
  ++ctx_.counters.probes_answered;
  const Probe probe = Close(nonce);
  const bool is_quick =
      ctx_.now - probe.started <= WaitFor(members_.Find(probe.member), ctx_.options.probe_timeout);
  health_.local_health().Improve(ctx_.now, is_quick);
}

bool Prober::OnAck(MemberEntry& from, uint64_t nonce) {
  meter_.OnAck(from, nonce);
  streams_.NoteAck(from.number, nonce);
  const bool is_repeat = probes_.Find(nonce) == nullptr;
  if (is_repeat) nonce = RepeatNonce(nonce);
  const Probe* probe = probes_.Find(nonce);
  if (!probe) return false;  // late or forged
  const bool direct = probe->member == from.number;
  if (!direct && !probe->HasAsked(from.number)) {
    ++ctx_.counters.ignored;
    return false;
  }
  NoteReply();
  if (direct && !is_repeat) {
    ctx_.actions.push_back(MeasuredRtt{from.name, ctx_.now - probe->started});
    ctx_.counters.probe_rtt.Add(ctx_.now - probe->started);
  }
  if (direct) {
    health_.ClearSendRefused(from);
    from.probes_since_datagram = 0;
  } else {
    links_.NoteRelayed(probe->member, from);
    streams_.NoteAck(probe->member, nonce);
  }
  Succeed(nonce);
  return true;
}

void Prober::OnNack(const MemberEntry& from, uint64_t nonce) {
  Probe* probe = probes_.Find(nonce);
  if (!probe) return;
  for (Probe::Asked& asked : probe->relays) {
    if (asked.relay != from.number) continue;
    asked.nacked = true;
    NoteReply();
  }
}

void Prober::OnStreamAck(uint64_t nonce) {
  const Probe* probe = probes_.Find(nonce);
  if (!probe) return;
  if (MemberEntry* member = members_.Find(probe->member)) {
    member->probes_since_stream = 0;
    member->answered = ctx_.now;
  }
  NoteReply();
  Succeed(nonce);
}

void Prober::OnStreamUnsent(uint64_t nonce) {
  Probe* probe = probes_.Find(nonce);
  if (!probe) return;
  probe->stream_unsent = true;
  health_.local_health().OwnFault(ctx_.now);
}

void Prober::OnStreamHost(std::string_view name, const BootId& boot_id, bool accepts) {
  MemberEntry* member = members_.Find(name);
  if (!member || !member->Runs(boot_id)) return;
  suspicions_.NoteHostResponse(*member, accepts);
  for (const uint64_t nonce : probes_.Unanswered(member->number)) {
    Probe& probe = probes_.Get(nonce);
    if (!accepts) {
      const Instant soon = ctx_.now + WaitFor(member, WaitAfterRefusal(ctx_.options));
      probe.ends = std::min(probe.ends, soon);
      ctx_.Arm(TimerKind::kProbeEnd, probe.ends, nonce);
    } else if (!probe.is_check && !probe.stream_accepted) {
      probe.stream_accepted = true;
      KeepOpenFor(nonce, WaitFor(member, {}, kAcceptedStreamTrips));
    }
  }
}

// An unsent ping cannot be acked, so its probe asks the relays at once.
void Prober::OnSendFailed(std::string_view name) {
  ++ctx_.counters.sends_refused;
  const MemberEntry* member = members_.FindLiving(name);
  if (!member) return;
  health_.NoteSendRefused(*member);
  const std::vector<uint64_t> unsent = probes_.NoteRefused(member->number);
  if (!unsent.empty()) health_.ReportSendRefused(*member);
  for (const uint64_t nonce : unsent) {
    ctx_.Cancel(TimerKind::kProbeTimeout, nonce);
    OnProbeTimeout(nonce);
  }
  if (probes_.IsAnySwallowed()) health_.NoteProbeUnsent();
}

void Prober::OnPause(Duration unseen) {
  meter_.OnPause();
  for (const uint64_t nonce : probes_.BegunUntil(ctx_.now + unseen - ctx_.options.probe_timeout)) {
    ++ctx_.counters.probes_voided;
    Close(nonce);
  }
}

// ---- the application's pings --------------------------------------------------------------------

uint64_t Prober::PingForApplication(std::string_view name, size_t open_max) {
  std::erase_if(app_pings_,
                [this](const auto& ping) { return ctx_.now - ping.second.sent > kAppPingTimeout; });
  MemberEntry* member = members_.FindOther(name);
  if (!member || !member->alive || !ctx_.self.IsActive() || app_pings_.size() >= open_max) return 0;
  const uint64_t nonce = ctx_.nonce_rng.Next();
  app_pings_[nonce] = {member->number, ctx_.now};
  meter_.Track(*member, nonce);
  gossip_.SendMessages(*member, {Ping{nonce}});
  return nonce;
}

bool Prober::OnApplicationAck(MemberEntry& from, uint64_t nonce) {
  const auto it = app_pings_.find(nonce);
  if (it == app_pings_.end() || it->second.member != from.number) return false;
  const Duration rtt = ctx_.now - it->second.sent;
  app_pings_.erase(it);
  meter_.OnAck(from, nonce);
  ctx_.actions.push_back(MeasuredRtt{from.name, rtt});
  ctx_.actions.push_back(PingAnswered{nonce, rtt});
  return true;
}

}  // namespace sotto
