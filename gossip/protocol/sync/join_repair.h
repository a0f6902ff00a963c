// Finds what this node missed while it joined. It compares set hashes with its contact and a few
// members, and syncs with one that differs. joining.h has the rules. This class sends the pings and
// arms the timer.
//
// Ownership: it owns the progress of the join. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_SYNC_JOIN_REPAIR_H_
#define SOTTO_GOSSIP_PROTOCOL_SYNC_JOIN_REPAIR_H_

#include <string_view>
#include <vector>

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/health_monitor.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"
#include "gossip/protocol/sync/joining.h"
#include "gossip/protocol/sync/sync_tracker.h"

namespace sotto {

class JoinRepair {
 public:
  JoinRepair(ProtocolContext& ctx, Membership& members, Disseminator& gossip,
             const HealthMonitor& health, SyncTracker& syncs, bool has_contacts)
      : ctx_(ctx),
        members_(members),
        gossip_(gossip),
        health_(health),
        syncs_(syncs),
        joining_(ctx.options.join_settle, ctx.options.join_settle_max),
        is_caught_up_(!has_contacts) {}

  // ---- progress
  bool has_contact_answered() const { return has_contact_answered_; }
  // This node knows what happened before it joined, or has nobody to ask.
  bool is_caught_up() const { return is_caught_up_; }
  void MarkCaughtUp() { is_caught_up_ = true; }
  // A contact was added. A node that knows no member starts its join again.
  void OnContactAdded();
  void OnContactAnswered(std::string_view name);
  // This node's first Alive is signed. False if only the contacts should spread it.
  bool OnAnnounced(bool is_new_name);

  // ---- mass joins
  // Whether many other nodes may be joining through the same contact.
  bool IsMassJoin() const {
    return ReliesOnContact() || (joining_.is_under_way() && !IsSmallCluster());
  }
  // This holds at any size, because the first table does not show how many others are joining.
  bool ReliesOnContact() const { return joining_.GoesByContact(); }
  // Joiners are busy verifying tables. Probes of them would time out, and each would cost relays
  // and a TLS handshake.
  bool PostponesProbes() const { return joining_.IsCatchingUp(ctx_.now); }
  // No other member watches this node's successor, so ring probes wait only in a mass join.
  bool PostponesRingProbes() const { return PostponesProbes() && joining_.SeesCrowd(); }
  // No question to the contact is due, so this node expects no datagram.
  bool IsSyncing() const { return !ctx_.timers.IsArmed({TimerKind::kJoinAgain, 0}); }
  // Whether this node should not gossip the first statement of `member`, which `source` sent.
  bool LeavesGossipToOthers(const MemberEntry& member, const MemberEntry* source) const;
  // A member introduced itself before any gossip about it arrived.
  void NoteStranger() { joining_.MeetStranger(); }
  // Another node is joining through this one.
  void NoteJoinerServed() { joining_.ServeJoiner(); }
  // Any ack arrived. It may show that this node missed a mass join.
  void NoteView(bool agrees);

  // ---- comparisons
  void OnTimer();
  // True if the ack answers a comparison.
  bool OnAck(const MemberEntry& from, const Ack& ack);
  void OnSyncFinished(const OpenSync& sync);

 private:
  bool IsSmallCluster() const { return members_.living().size() < Joining::kCrowd; }
  void Begin();
  void GreetMembers();
  void Finish();
  void CompareAfter(Duration wait);
  void CompareWith(Joining::With with, const std::vector<MemberEntry*>& asked);
  void SyncWith(const MemberEntry& member);
  std::vector<MemberEntry*> LivingContacts() const;

  ProtocolContext& ctx_;
  Membership& members_;
  Disseminator& gossip_;
  const HealthMonitor& health_;
  SyncTracker& syncs_;
  Joining joining_;
  bool has_contact_answered_ = false;
  bool is_caught_up_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_SYNC_JOIN_REPAIR_H_
