// This node's own membership: when it announces itself and at which incarnation, how it refutes
// accusations, name conflicts, and leaving (docs/internals/protocol.md, Member lifecycle).
//
// Ownership: it is the only writer of LocalState. Threads: none.
// Errors: a name conflict or an exhausted boot number silences the node and emits kNameConflict.
#ifndef SOTTO_GOSSIP_PROTOCOL_LIFECYCLE_LOCAL_MEMBER_H_
#define SOTTO_GOSSIP_PROTOCOL_LIFECYCLE_LOCAL_MEMBER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/health_monitor.h"
#include "gossip/protocol/detector/signer_record.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"
#include "gossip/protocol/sync/anti_entropy.h"
#include "sotto/case_book.h"

namespace sotto {

class LocalMember {
 public:
  // `self` is the state that `ctx` refers to.
  LocalMember(LocalState& self, ProtocolContext& ctx, Membership& members, Disseminator& gossip,
              HealthMonitor& health, AntiEntropy& sync, SignerRecords& accusers, CaseBook& history)
      : self_(self),
        ctx_(ctx),
        members_(members),
        gossip_(gossip),
        health_(health),
        sync_(sync),
        accusers_(accusers),
        history_(history) {}

  // ---- announcing
  // Call it before Start.
  void AddCapability(uint64_t bit) { self_.identity.capabilities |= bit; }
  void Start();
  // Signs the first Alive once the contacts have answered and no other process uses this name.
  void TryAnnounce();
  // A sync reached `peer`, at a one-time address if `is_hint`. A peer with this node's name keeps
  // the name if it was there first.
  void CheckNameConflict(const Source& peer, bool is_hint);
  // `reached` is the process that answered the kTwin sync, or null.
  void OnConflictCheckFinished(const Source* reached);
  void OnBootPersisted(uint32_t boot_number);
  void OnBootPersistFailed(uint32_t boot_number);
  void OnBootRetryTimer() { ctx_.actions.push_back(PersistBoot{boot_wanted_}); }
  void OnAliveSigned(const StatementRef& statement);

  // ---- changes
  void SetTags(std::vector<Tag> tags);
  void SetFindings(std::vector<std::string> findings);
  // Announces tags that were set while no traffic arrived, and findings that are due.
  void AnnouncePendingChanges();
  void SetAddresses(std::vector<Endpoint> addresses);
  void SetBootId(const BootId& boot_id);
  // Fills in the fields that differ for this node.
  void Describe(MemberInfo& info) const;

  // ---- statements about this node
  // `source` sent the statement and may be null. True if this node's row changed.
  bool Apply(const StatementRef& statement, const MemberEntry* source);
  void OnUnprovenAccusation(const std::string& from, StatementKind kind, Incarnation incarnation);
  // Refutes all pending accusations with one new Alive.
  void Refute();

  // ---- leaving
  void Leave();
  void OnLeaveSigned(const StatementRef& statement);
  // Finishes leaving if the Leave has been sent often enough.
  void OnGossipRound();
  void FinishLeave();

 private:
  bool MayHaveConflict() const;
  void FallSilent(std::string detail);
  void SignAlive(BroadcastClass broadcast_class);
  void RaiseIncarnation(BroadcastClass broadcast_class);
  void SetIncarnation(Incarnation incarnation);
  void RequestBoot(uint64_t boot_number);
  bool HasPendingTags() const;
  // Signs again with fewer tags if the Alive fits no packet. True if it did.
  bool ReduceTags(const Statement& alive);
  void OnOtherProcess(const Statement& statement);
  void OnAccused(const Statement& accusation, const MemberEntry* source);
  void OnRefutedAccusation(const StatementRef& accusation, const MemberEntry& source);
  void ScheduleRefutation(const std::string& accuser, bool trusted);
  void SendOwnAlive(MemberEntry& member);

  LocalState& self_;
  ProtocolContext& ctx_;
  Membership& members_;
  Disseminator& gossip_;
  HealthMonitor& health_;
  AntiEntropy& sync_;
  SignerRecords& accusers_;
  CaseBook& history_;

  // The next Alive.
  bool sign_pending_ = false;
  BroadcastClass sign_class_ = BroadcastClass::kJoin;
  bool emit_announced_ = false;
  std::vector<Tag> fitting_tags_;  // of the last Alive that fit a packet
  uint32_t boot_wanted_ = 0;       // being persisted; 0 if none is
  int boot_attempts_ = 0;
  std::vector<std::string> findings_;
  std::optional<Instant> findings_due_;  // set while the last Alive has other findings

  // Name conflicts.
  std::optional<BootId> outranked_;    // the process whose boot number this node has overtaken
  std::optional<BootId> unreachable_;  // the process that did not answer the conflict check
  bool is_checking_conflict_ = false;

  // Refutation.
  std::map<std::string, bool, std::less<>> accused_by_;  // pending accusers; true if trusted
  std::string last_forwarder_;                           // sent the last of these accusations
  std::vector<std::string> refute_to_;                   // get the refutation directly
  Instant refute_after_;
  Instant refute_untrusted_after_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_LIFECYCLE_LOCAL_MEMBER_H_
