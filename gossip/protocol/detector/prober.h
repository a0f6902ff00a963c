// SWIM's probe: a direct ping, then indirect pings and a stream, and a suspicion if all fail.
// Probes may overlap. It also sends the pings that the application asks for.
//
// Ownership: it owns the probe order, the open probes, FallbackStreams, BrokenLinks and
// RoundTripMeter.
// Threads: none.
// Errors: an ack with an unknown nonce is ignored.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBER_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string_view>

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/broken_links.h"
#include "gossip/protocol/detector/fallback_streams.h"
#include "gossip/protocol/detector/health_monitor.h"
#include "gossip/protocol/detector/probe_order.h"
#include "gossip/protocol/detector/probes.h"
#include "gossip/protocol/detector/round_trip_meter.h"
#include "gossip/protocol/detector/suspicions.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"

namespace sotto {

class Prober {
 public:
  Prober(ProtocolContext& ctx, Membership& members, Disseminator& gossip, HealthMonitor& health,
         Suspicions& suspicions)
      : ctx_(ctx),
        members_(members),
        gossip_(gossip),
        health_(health),
        suspicions_(suspicions),
        streams_(ctx, members, gossip, health.hearing()),
        links_(ctx, members, gossip, streams_),
        meter_(ctx, members, gossip) {}

  FallbackStreams& streams() { return streams_; }
  BrokenLinks& links() { return links_; }
  RoundTripMeter& meter() { return meter_; }
  bool ReliesOnStreams() const { return health_.hearing().ReliesOnStreams(); }

  // ---- the schedule
  void Start();
  void AddTarget(const MemberEntry& member) { order_.Insert(member.number, ctx_.probe_rng); }
  void RemoveTarget(const MemberEntry& member) {
    order_.Remove(member.number);
    links_.Clear(member);
  }
  // Probes this node's successor on the ring.
  void OnRingTimer();
  // A probe has had no reply so far, so this probes the next members on the ring.
  void OnLookAheadTimer();
  // Probes the next member in the random order.
  void OnRandomTimer();
  // Runs the next random probe early, to collect another member's set hash.
  void HurryRandomProbe();

  // ---- one probe
  void StartProbe(MemberEntry& member);
  // Pings a member that others accuse, without random relays. False if no ping was sent.
  bool Check(MemberEntry& member);
  void OnProbeTimeout(uint64_t nonce);
  void RepeatPing(uint64_t nonce);
  void OnProbeEnd(uint64_t nonce);
  // True if the ack completes a probe.
  bool OnAck(MemberEntry& from, uint64_t nonce);
  void OnNack(const MemberEntry& from, uint64_t nonce);
  void OnStreamAck(uint64_t nonce);
  void OnStreamUnsent(uint64_t nonce);
  void OnStreamHost(std::string_view name, const BootId& boot_id, bool accepts);
  void OnSendFailed(std::string_view name);
  // Cancels the probes that timed out during a pause. The clock does not show the time `unseen`.
  void OnPause(Duration unseen);
  // A member has shown that this node's packets arrive.
  void NoteReply() {
    if (health_.NoteReply()) suspicions_.ExtendAll();
  }

  // ---- the application's pings, which never cause a suspicion
  // Returns the nonce, or 0 if the member cannot be pinged or `open_max` pings are open.
  uint64_t PingForApplication(std::string_view name, size_t open_max);
  // True if the ack completes such a ping.
  bool OnApplicationAck(MemberEntry& from, uint64_t nonce);

 private:
  struct AppPing {
    uint32_t member = 0;
    Instant sent;
  };

  uint64_t Open(MemberEntry& member, bool is_check);
  uint64_t OpenWithTimers(MemberEntry& member, Duration round);
  Probe Close(uint64_t nonce);
  void KeepOpenFor(uint64_t nonce, Duration time);
  Duration WaitFor(const MemberEntry* member, Duration floor = {}, int trips = 1) const;
  Duration TimeoutOf(const MemberEntry& member) const;
  bool IsFar(const MemberEntry& member) const;
  void ProbeNearSuccessor();
  bool IsInSilentRun(const MemberEntry& member, Instant since) const;
  void AskRelays(uint64_t nonce, const MemberEntry& target, int count);
  bool EndIfRefuted(uint64_t nonce, const MemberEntry& member);
  void Succeed(uint64_t nonce);
  bool IsObsolete(const Probe& probe, const MemberEntry& member) const;
  void LowerOwnHealth(const Probe& probe);
  Evidence EvidenceOf(const Probe& probe, const MemberEntry& member) const;

  ProtocolContext& ctx_;
  Membership& members_;
  Disseminator& gossip_;
  HealthMonitor& health_;
  Suspicions& suspicions_;
  FallbackStreams streams_;
  BrokenLinks links_;
  RoundTripMeter meter_;
  ProbeOrder order_;
  Probes probes_;
  Instant random_probe_after_;
  Instant look_ahead_after_;
  std::map<uint64_t, AppPing> app_pings_;  // by nonce
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBER_H_
