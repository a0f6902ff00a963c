// Extends a census that few members answer to all members, so that the small side of a partition
// need not probe the others one by one (docs/internals/protocol.md, Census).
//
// The members that reply are witnesses, and are asked to ping the silent ones. The scan spares a
// member that a witness introduces. Any other sign of a path to a silent member cancels the scan,
// and leaves the decision to the ordinary probes.
// Ownership: it owns the running scan. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_PARTITION_SCAN_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_PARTITION_SCAN_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/health_monitor.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"

namespace sotto {

class PartitionScan {
 public:
  PartitionScan(ProtocolContext& ctx, Membership& members, Disseminator& gossip,
                const HealthMonitor& health)
      : ctx_(ctx), members_(members), gossip_(gossip), health_(health) {}

  // Starts a scan unless one is running or was recent.
  void Consider();
  void Cancel();
  // Returns the members that are cut off, once the scan is complete.
  std::vector<MemberEntry*> OnTimer();
  void OnAck(uint64_t nonce);
  void OnNack(const MemberEntry& from, uint64_t nonce);
  // True if the request only introduces a member that its sender reaches.
  bool TakeIntroduction(const IndirectPing& request);

  // A dead member has returned, so this pings the members that scans found to be cut off. They
  // were never accused, and learn only through their acks that they must refute.
  void OnMemberReturned();
  void OnRecallTimer();

 private:
  struct Target {
    uint32_t member = 0;
    Incarnation incarnation;
  };
  struct Scan {
    Instant started;
    uint64_t relay_nonce = 0;
    uint64_t sends_refused = 0;  // the counter at the start
    std::vector<Target> silent;  // in random order
    std::vector<uint32_t> witnesses;
    std::set<uint32_t> reached_by_others;
    size_t introduced = 0;  // witnesses
    size_t members = 0;     // the others at the start, live or dead
    size_t step = 0;
    size_t requests = 0;  // sent to witnesses
    size_t nacks = 0;
    std::set<uint32_t> unconfirmed;  // witnesses that have sent no nack
    bool is_retry = false;
  };

  void CollectWitnesses(Scan& scan) const;
  bool IsPlausible(const Scan& scan) const;
  // Whether a silent member shows a sign of life that no introduction explains.
  bool HasFoundPath(const Scan& scan) const;
  void CancelForPath();
  void Retry();
  void IntroduceWitnesses(Scan& scan);
  void SendStep(Scan& scan);

  ProtocolContext& ctx_;
  Membership& members_;
  Disseminator& gossip_;
  const HealthMonitor& health_;
  std::optional<Scan> scan_;
  Instant next_scan_;
  std::optional<Scan> cancelled_;  // the last scan, if it found a path
  std::vector<uint32_t> cut_off_;  // row numbers
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_PARTITION_SCAN_H_
