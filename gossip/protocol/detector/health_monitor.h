// Tracks whether this node is itself the faulty one: Lifeguard's health score, isolation, refused
// sends and key errors (docs/internals/protocol.md, Failure detection). The failure detector asks
// it before accusing a member.
//
// Ownership: it owns that state and the MinorityDetector. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_HEALTH_MONITOR_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_HEALTH_MONITOR_H_

#include <string>
#include <string_view>

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/doubters.h"
#include "gossip/protocol/detector/hearing.h"
#include "gossip/protocol/detector/local_health.h"
#include "gossip/protocol/detector/minority_detector.h"
#include "gossip/protocol/detector/send_trouble.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"

namespace sotto {

class HealthMonitor {
 public:
  HealthMonitor(ProtocolContext& ctx, Membership& members, Disseminator& gossip);

  // ---- results
  const Hearing& hearing() const { return hearing_; }
  LocalHealth& local_health() { return local_health_; }
  MinorityDetector& minority() { return minority_; }
  // The factor by which this node stretches its timeouts.
  int TimeoutFactor() const {
    return ctx_.options.lifeguard.health_scaling ? local_health_.score() + 1 : 1;
  }
  Duration ProbeRound() const { return ctx_.options.probe_interval * TimeoutFactor(); }
  bool MayAccuse() const;
  bool HasKeyErrors() const { return ctx_.now < key_errors_until_; }
  // No datagram leaves this host.
  bool IsMute() const { return send_errors_.IsMute(ctx_.now); }
  // Several members could have replied, but none has for two probe intervals.
  bool IsUnanswered() const;
  // A missing reply may be this node's own fault.
  bool IsDoubtful() const;
  // Inbound traffic has stopped. It means nothing on a node that has no peers.
  bool SeemsUnreachable() const;
  // Fills in the fields about health.
  void Describe(Standing& standing) const;

  // ---- traffic
  // Measures silence from now on.
  void Start();
  // A valid frame or stream arrived. If it returns true, the caller must call EndSilence.
  [[nodiscard]] bool NoteTraffic() { return hearing_.Hear(ctx_.now); }
  void EndSilence();
  void NoteDatagram();
  void NoteDatagramAck() { hearing_.NoteDatagramAck(); }
  void NoteStreamAck();
  void NoteInboundStream() { hearing_.HearDial(ctx_.now); }
  // A member has shown that this node's packets arrive. Returns what NoteSent returns.
  [[nodiscard]] bool NoteReply();
  // `accuser` reached this node neither by datagram nor by stream.
  void NoteUnreachableFrom(std::string_view accuser) { doubters_.Note(ctx_.now, accuser); }
  void ForgetUnreachableFrom() { doubters_ = {}; }
  void OnIsolationTimer();

  // ---- sends that the kernel refuses
  void NoteSendRefused(const MemberEntry& member);
  // Emits kSendsRefused, at most once per episode.
  void ReportSendRefused(const MemberEntry& member);
  // No datagram of a whole probe left this host.
  void NoteProbeUnsent() { send_errors_.Swallow(ctx_.now); }
  // A datagram left this host. True if none had for so long that suspicions must be extended.
  [[nodiscard]] bool NoteSent();
  // The member acked a datagram, or is no longer living.
  void ClearSendRefused(const MemberEntry& member);

  // ---- other inputs
  void OnMemberLiving();
  void OnMemberForgotten();
  void OnPause();
  void OnLoopLag(Duration lag);
  void OnKeyError();

 private:
  Duration SilenceMax() const;
  Duration UnansweredMax() const;
  Instant WatchReplies();
  void UpdateIsolated(std::string detail);

  ProtocolContext& ctx_;
  const Membership& members_;
  Disseminator& gossip_;
  Hearing hearing_;
  LocalHealth local_health_;
  SendTrouble send_errors_;
  Doubters doubters_;
  MinorityDetector minority_;
  bool is_isolated_ = false;
  Instant key_errors_until_;
  Instant key_errors_reported_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_HEALTH_MONITOR_H_
