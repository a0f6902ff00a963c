// The member list: one row per name, the living members, the set hash and the majority count.
//
// It is the lowest part. It sends nothing and notifies no other part: a change returns what
// happened, and the caller passes that on.
// Ownership: it owns the rows. A row keeps its address until Remove.
// Threads: none. Errors: a lookup returns null for an unknown member.
#ifndef SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_MEMBERSHIP_H_
#define SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_MEMBERSHIP_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/protocol/context.h"
#include "gossip/protocol/membership/member_table.h"
#include "sotto/set_hash.h"

namespace sotto {

// Whether a row can hold this kind. All other kinds belong to extensions.
constexpr bool IsMembershipKind(StatementKind kind) { return kind <= StatementKind::kForget; }

// Whether the statement is a well-formed statement about membership.
bool IsMembershipStatement(const StatementRef& statement);

// The members that accuse `member` at its current incarnation, sorted.
std::vector<std::string> AccusersOf(const MemberEntry& member);

// The incarnation that an accusation of `member` must name. Empty if the member never announced.
std::optional<Incarnation> AccusedAt(const MemberEntry& member);

class Membership {
 public:
  // The members that count toward the majority, this node included. Ephemeral members count only
  // if no other member does. Counting just the live ones could give both sides a majority.
  struct Voters {
    size_t living = 0;
    size_t known = 0;  // live members plus listed dead ones
    bool omits_ephemeral = false;
  };
  // The set hash in a member's last ack.
  struct View {
    uint32_t member = 0;
    uint64_t hash = 0;
  };
  static constexpr size_t kViewsMax = 4;
  static constexpr size_t kRecentChangesKept = 256;

  explicit Membership(ProtocolContext& ctx);

  // `check` says whether the signer of an Alive is ephemeral (decision 0031).
  void SetEphemeralCheck(std::function<bool(const Statement&)> check) {
    is_ephemeral_ = std::move(check);
  }

  // ---- lookups
  MemberEntry& own() const { return own_; }
  // Sorted by name, this node included.
  const std::vector<std::unique_ptr<MemberEntry>>& rows() const { return table_.rows(); }
  // The other alive and suspect members, in no meaningful order.
  const std::vector<MemberEntry*>& living() const { return living_; }
  // The alive and suspect members, this node included.
  size_t LivingCount() const { return living_.size() + 1; }
  size_t suspects() const { return suspects_; }
  // `key` is a name, a row number or a boot id.
  template <typename Key>
  MemberEntry* Find(const Key& key) const {
    return table_.Find(key);
  }
  // Like Find, but never this node.
  template <typename Key>
  MemberEntry* FindOther(const Key& key) const {
    MemberEntry* member = Find(key);
    return member == &own_ ? nullptr : member;
  }
  // Like FindOther, but only alive and suspect members.
  template <typename Key>
  MemberEntry* FindLiving(const Key& key) const {
    MemberEntry* member = Find(key);
    return member && member->IsLiving() ? member : nullptr;
  }
  // Draws up to `count` distinct living members.
  std::vector<MemberEntry*> PickLiving(size_t count, const MemberEntry* except);
  // This node's successor on the ring. It skips suspects, or nobody would watch their successors.
  MemberEntry* NextOnRing();
  // The next `count` members on the ring that are not suspect, nearest first.
  std::vector<MemberEntry*> RingSuccessors(size_t count) const;
  // The member's own highest statement. For this node it is its Alive, null after it left, and the
  // other process's statement after a name conflict.
  StatementRef StatementOf(const MemberEntry& member) const;
  Voters CountVoters() const;

  // ---- after a long pause of this process
  // A member may have stopped during the pause, and the others may have dropped its tombstone.
  // Passing on its Alive would revive it there.
  void OnPause(Duration late);
  // Whether packets from before the end of such a pause may still be waiting in the socket.
  bool IsResuming() const { return ctx_.now < resumed_; }
  // Whether another member has not answered since such a pause. Equal member lists confirm the
  // living too, but not the dead: a peer without the tombstone would list those as new members.
  bool IsUnconfirmed(const MemberEntry& member) const {
    if (member.IsLiving() && agreed_ >= resumed_) return false;
    return &member != &own_ && member.state != MemberState::kLeft && member.answered < resumed_;
  }

  // ---- rows
  // Whether `accuser` may create a row for a name that has not announced itself.
  bool MayIntroduce(std::string_view accuser) const;
  // The oldest row that holds only accusations, or null.
  MemberEntry* OldestUnlisted() const;
  // `accuser` is empty if the member announced itself.
  MemberEntry& Add(std::string_view name, std::string_view accuser);
  void Remove(MemberEntry& member);
  // Merges a statement into another member's row.
  MergeResult Apply(MemberEntry& member, const StatementRef& statement);
  // Records the member's current process and addresses.
  void AdoptAlive(MemberEntry& member, const StatementRef& alive);
  // Drops all statements of a member whose certificate is rejected.
  void Reject(MemberEntry& member);

  // ---- states
  enum class Change : uint8_t { kNone, kNowLiving, kNoLongerLiving };
  // Also arms the member's timer, except for a suspect: Suspicions arms that one.
  Change SetState(MemberEntry& member, MemberState state);
  // Stops showing a member that is gone. Its tombstone stays until its timer fires again.
  void Hide(MemberEntry& member);
  // Emits an event about another member.
  void Emit(EventKind kind, const MemberEntry& about, std::vector<std::string> by = {},
            std::string detail = {});

  // ---- round trips, for ReplyWait
  Duration LongestRoundTrip() const { return longest_round_trip_; }
  // An unmeasured or unknown member may be as far as the farthest one.
  Duration RoundTripTo(const MemberEntry* member) const;
  void SetRoundTrip(MemberEntry& member, Duration estimate);
  // A joining node uses this value until it has measured a member.
  void NoteContactRoundTrip(Duration measured);

  // ---- changes
  void NoteChanged(const MemberEntry& member);
  // The members whose state, Alive or row has changed since the last call. Names can repeat.
  std::vector<std::string> TakeChanged() { return std::exchange(changed_, {}); }
  // The same for a reader outside the protocol; see Protocol::MembersChangedSince.
  uint64_t revision() const { return revision_; }
  std::optional<std::vector<std::string>> ChangedSince(uint64_t revision) const;

  // ---- the set hash
  SetHash hash() const { return hasher_.value(); }
  Instant hash_changed_at() const { return hash_changed_at_; }
  void UpdateHash(MemberEntry& member);
  void NoteView(MemberEntry& from, uint64_t hash);
  // The last kViewsMax acks of distinct members, oldest first.
  const std::vector<View>& views() const { return views_; }
  void ClearViews() { views_.clear(); }

 private:
  Change SetLiving(MemberEntry& member, bool living);
  // Remove a member from the counts before it changes, and add it again afterwards.
  void AddToCounts(const MemberEntry& member);
  void RemoveFromCounts(const MemberEntry& member);
  void UpdateFarthest(const MemberEntry& changed);
  void ArmStateTimer(const MemberEntry& member);

  ProtocolContext& ctx_;
  MemberTable table_;
  MemberEntry& own_;
  std::vector<MemberEntry*> living_;
  MemberEntry* next_on_ring_ = nullptr;       // a cache; null means unknown
  std::map<uint32_t, std::string> unlisted_;  // row number to the accuser that introduced it
  Duration longest_round_trip_;               // of the living members
  const MemberEntry* farthest_ = nullptr;     // the member that has it
  Instant resumed_;
  Instant agreed_;  // when all of `views_` last had this node's hash
  size_t suspects_ = 0;
  size_t dead_shown_ = 0;
  Voters ephemeral_;  // without this node
  std::function<bool(const Statement&)> is_ephemeral_;
  SetHasher hasher_;
  Instant hash_changed_at_;
  std::vector<View> views_;
  std::vector<std::string> changed_;
  uint64_t revision_ = 0;
  std::deque<std::string> recent_changes_;  // one name for each of the last revisions
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_MEMBERSHIP_H_
