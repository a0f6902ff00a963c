// The state machine of every other member: alive, suspect, dead, left, forgotten and removed
// (docs/internals/protocol.md, The member table). It applies statements and verdicts to Membership,
// and passes each change to the parts that depend on it.
//
// Ownership: it owns the wall clock reading, against which certificates expire. Threads: none.
// Errors: a statement for which the table has no room is counted and ignored.
#ifndef SOTTO_GOSSIP_PROTOCOL_LIFECYCLE_PEER_LIFECYCLE_H_
#define SOTTO_GOSSIP_PROTOCOL_LIFECYCLE_PEER_LIFECYCLE_H_

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/failure_detector.h"
#include "gossip/protocol/detector/health_monitor.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"
#include "gossip/protocol/sync/anti_entropy.h"

namespace sotto {

class PeerLifecycle {
 public:
  PeerLifecycle(ProtocolContext& ctx, Membership& members, Disseminator& gossip,
                HealthMonitor& health, FailureDetector& detector, AntiEntropy& sync)
      : ctx_(ctx),
        members_(members),
        gossip_(gossip),
        health_(health),
        detector_(detector),
        sync_(sync) {}

  // Applies a membership statement about another member. `source` sent it and may be null. With
  // `quiet`, it is not gossiped. True if the row changed.
  bool Apply(const StatementRef& statement, const MemberEntry* source, bool quiet);
  // Follows Apply for an Alive that came without a packet, such as in a hello.
  void OnIntroduced(const StatementRef& alive, bool is_new_row);
  void OnMemberTimer(MemberEntry& member);
  // A scan has found the live member on the other side of a partition.
  void OnCutOff(MemberEntry& member);
  void OnWallClock(int64_t unix_s);
  // Drops all statements that these certificates signed about their own members.
  void OnUntrusted(std::span<const Hash256> certificates);
  // False if the name is unknown or this node's.
  bool Forget(std::string_view name);

 private:
  // Null if the table has no room.
  MemberEntry* FindOrAdd(const Statement& statement);
  void Remove(MemberEntry& member);
  void OnAlive(MemberEntry& member, const StatementRef& previous, bool quiet);
  void OnLeave(MemberEntry& member, bool quiet);
  void OnAccusation(MemberEntry& member, const StatementRef& accusation, const MemberEntry* source,
                    bool forward);
  // False if the member was already forgotten.
  bool OnForget(MemberEntry& member, const StatementRef& forget, bool forward);
  void SetState(MemberEntry& member, MemberState state);
  // `state` is kDead or kForgotten.
  void Declare(MemberEntry& member, MemberState state, std::vector<std::string> by,
               std::string detail = {});
  void Reject(MemberEntry& member);
  bool HasExpired(const MemberEntry& member) const;
  void Expire(MemberEntry& member);

  ProtocolContext& ctx_;
  Membership& members_;
  Disseminator& gossip_;
  HealthMonitor& health_;
  FailureDetector& detector_;
  AntiEntropy& sync_;
  int64_t wall_unix_s_ = 0;  // 0 if unknown or implausible
  bool is_clock_suspect_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_LIFECYCLE_PEER_LIFECYCLE_H_
