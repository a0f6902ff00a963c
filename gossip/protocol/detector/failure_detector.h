// The failure detector (docs/internals/protocol.md, Failure detection). It decides what another
// member's accusation does: start or confirm a suspicion, trigger a direct check, or nothing.
//
// Ownership: it owns Suspicions, Prober, PingRelay and PartitionScan. Threads: none.
// Errors: an accusation from a discredited or rate-limited signer is counted and starts nothing.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_FAILURE_DETECTOR_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_FAILURE_DETECTOR_H_

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/health_monitor.h"
#include "gossip/protocol/detector/partition_scan.h"
#include "gossip/protocol/detector/ping_relay.h"
#include "gossip/protocol/detector/prober.h"
#include "gossip/protocol/detector/suspicions.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"

namespace sotto {

class FailureDetector {
 public:
  FailureDetector(ProtocolContext& ctx, Membership& members, Disseminator& gossip,
                  HealthMonitor& health)
      : ctx_(ctx),
        members_(members),
        gossip_(gossip),
        suspicions_(ctx, members, gossip, health),
        prober_(ctx, members, gossip, health, suspicions_),
        relay_(ctx, members, gossip),
        scan_(ctx, members, gossip, health) {}

  Suspicions& suspicions() { return suspicions_; }
  Prober& prober() { return prober_; }
  PingRelay& relay() { return relay_; }
  PartitionScan& scan() { return scan_; }

  // Handles an accusation of a living member at its current incarnation. `source` sent it and may
  // be null. With `forward`, an accusation that has an effect is gossiped.
  void OnAccusation(MemberEntry& member, const StatementRef& accusation, const MemberEntry* source,
                    bool forward);
  // The member is still suspect, and its refutation is overdue.
  void OnWarnTimer(MemberEntry& member);
  // The process did not run for a while. The clock does not show the time `unseen`.
  void OnPause(Duration unseen);

 private:
  void OnDiscredited(MemberEntry& member, const StatementRef& accusation, const MemberEntry* source,
                     bool forward);
  // This node may be the only one that reaches the accused before a suspicion ends early elsewhere.
  bool NotifiesAccused() const { return ctx_.options.quick_checks && ctx_.options.lifeguard.buddy; }
  // True if a ping was sent.
  bool CheckAccused(MemberEntry& member);
  // Another member declared the suspect dead. True if that is still worth gossiping.
  bool OnVerdict(MemberEntry& member);

  ProtocolContext& ctx_;
  const Membership& members_;
  Disseminator& gossip_;
  Suspicions suspicions_;
  Prober prober_;
  PingRelay relay_;
  PartitionScan scan_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_FAILURE_DETECTOR_H_
