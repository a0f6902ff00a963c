// Repairs what gossip missed, by push/pull syncs (docs/internals/protocol.md, State sync). It syncs
// on a timer, and earlier when acks show that the other members' set hash differs.
//
// Ownership: it owns SyncTracker, JoinRepair, ContactDialer and Reconnector. Threads: none.
// Errors: a failed sync is retried with backoff.
#ifndef SOTTO_GOSSIP_PROTOCOL_SYNC_ANTI_ENTROPY_H_
#define SOTTO_GOSSIP_PROTOCOL_SYNC_ANTI_ENTROPY_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string_view>
#include <utility>

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/health_monitor.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"
#include "gossip/protocol/sync/contact_dialer.h"
#include "gossip/protocol/sync/join_repair.h"
#include "gossip/protocol/sync/reconnector.h"
#include "gossip/protocol/sync/sync_tracker.h"

namespace sotto {

class AntiEntropy {
 public:
  AntiEntropy(ProtocolContext& ctx, Membership& members, Disseminator& gossip,
              const HealthMonitor& health, uint32_t contacts)
      : ctx_(ctx),
        members_(members),
        gossip_(gossip),
        syncs_(ctx, members),
        join_(ctx, members, gossip, health, syncs_, contacts > 0),
        contacts_(ctx, members, syncs_, join_, contacts),
        reconnector_(ctx, syncs_),
        hash_sync_after_(ctx.now) {}

  SyncTracker& syncs() { return syncs_; }
  JoinRepair& join() { return join_; }
  ContactDialer& contacts() { return contacts_; }
  Reconnector& reconnector() { return reconnector_; }

  void Start();
  void OnRoutineTimer();
  // Starts a routine sync, with `peer` if it is living. It is rate-limited, and waits for an open
  // one with the same member.
  void SeekSync(std::string_view peer);
  // Records the set hash of an ack. True if the hashes of more members would help.
  [[nodiscard]] bool OnView(MemberEntry& from, uint64_t hash);
  // The same on a node that gossip does not reach. Waiting would not help, so it syncs at once.
  void OnViewWithoutGossip(MemberEntry& from, uint64_t hash);
  // Ignores syncs that other parts started. `reached` means that the peer was authenticated.
  void OnSyncFinished(const OpenSync& sync, SyncOutcome outcome, const Source* peer, bool reached);
  // It scans the members only after a change, so a driver can call it after each input.
  ViewAgreement Agreement() const;

 private:
  enum class Report : uint8_t { kUnknown, kAgrees, kDiffers };
  // The last result of Agreement(), and the member table that it was counted for.
  struct Tally {
    uint64_t hash = 0;
    Instant hash_changed_at;
    size_t living = 0;
    ViewAgreement views{};
  };

  Report ReportOf(const MemberEntry& member) const;
  void NoteView(MemberEntry& from, uint64_t hash);
  // `peer` if it is living, or else a random member. Null if this node cannot sync.
  const MemberEntry* PickPeer(std::string_view peer);
  void SeekFrom(std::string_view peer);
  void ConsiderHashSync();
  bool IsFruitless(uint64_t their_hash) const;
  void StartHashSync(const MemberEntry& member, uint64_t their_hash);
  void OnHashSyncFinished(const OpenSync& sync, SyncOutcome outcome);

  ProtocolContext& ctx_;
  Membership& members_;
  const Disseminator& gossip_;
  SyncTracker syncs_;
  JoinRepair join_;
  ContactDialer contacts_;
  Reconnector reconnector_;
  mutable std::optional<Tally> tally_;  // reset when a member's report changes
  Instant seek_after_;
  Instant catch_up_after_;  // paces OnViewWithoutGossip
  // Pairs of this node's hash and a peer's, for which a sync changed nothing.
  std::deque<std::pair<uint64_t, uint64_t>> fruitless_;
  Instant differ_since_ = Instant::Never();
  Instant hash_sync_after_;
  int hash_sync_attempts_ = 0;  // syncs that changed nothing
  int hash_sync_failures_ = 0;
  bool hash_sync_in_flight_ = false;
  bool needs_fallback_ = false;  // the last hash sync failed
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_SYNC_ANTI_ENTROPY_H_
