// How a joiner finds out what it has missed (docs/internals/decisions/0015).
//
// In a mass join, gossip about one joiner can finish before the other joiners are known, so they
// miss it. Once its table is briefly stable, a joiner therefore asks a few members for their table
// hashes. It syncs with one that differs, and repeats until all agree.
//
// While other nodes join through the same contact, few tables are complete, but the contact knows
// every joiner. So at first only the contact is asked, and a sync waits until its table is stable.
// Other members are asked once the contact has agreed several times, stops responding or never
// stabilizes. The contact may itself be joining, or may lie.
//
// This class schedules the comparisons and evaluates the acks. The caller sends the pings, starts
// the syncs and sets the timer. It reads no clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_SYNC_JOINING_H_
#define SOTTO_GOSSIP_PROTOCOL_SYNC_JOINING_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "sotto/time.h"

namespace sotto {

class Joining {
 public:
  // The number of members asked in one comparison.
  static constexpr size_t kAsked = 3;

  // The table is compared once it is unchanged for `settle`, or after `settle_max` at the latest.
  Joining(Duration settle, Duration settle_max) : settle_(settle), settle_max_(settle_max) {}

  // Call it when a contact has responded and this node is announced.
  void Begin(Instant now);
  void End();
  bool is_under_way() const { return is_under_way_; }

  // An established member can also miss a mass join. The sign is hellos from several unknown
  // members, followed by an ack with a different hash. The comparisons then restart.
  void MeetStranger() { ++strangers_; }
  bool HasMissedCrowd(bool ack_agrees);

  // The smallest number of other members in a large cluster, and of newcomers in a mass join.
  static constexpr size_t kCrowd = 32;
  // The member numbers of the contacts that have responded.
  void AddContact(uint32_t member);
  const std::vector<uint32_t>& contacts() const { return contacts_; }
  // Whether to ask a contact next. `unanswered` means that the last ping got no ack.
  bool AsksContact(Instant now, bool unanswered);
  bool GoesByContact() const { return is_contact_asked_ && !contacts_.empty(); }
  // Whether the contact's table is ahead of this node's, or other joiners are probably still
  // fetching it.
  bool IsCatchingUp(Instant now) const;
  // Whether the cluster has grown by kCrowd members since the first table. Until the next sync,
  // only the changes of the contact's hash show that.
  bool SeesCrowd() const { return HasGrown() || changes_ * kMembersPerChange >= kCrowd; }
  // Call it when no contact is live or responding.
  void LoseContact();
  // Other nodes join through this node, and rely on it to announce them.
  void ServeJoiner() { has_served_ = true; }
  bool has_served() const { return has_served_; }
  // Records that only contacts got our Alive. TakeUntold returns true once if they are then lost.
  void LeaveUntold() { is_untold_ = true; }
  bool TakeUntold();
  // Records the number of live members. Growth explains changes in the contact's table, so it
  // extends the wait. Unlike hashes, members cannot be forged.
  void NoteMembers(Instant now, size_t members);
  // When a table that last changed at `changed` is compared.
  Instant CompareAt(Instant changed) const;

  // ---- one comparison ---------------------------------------------------------------------------
  enum class With : uint8_t { kSome, kContact };
  void Open(With with, uint64_t own_hash);
  void Ask(uint64_t nonce, uint32_t member) { asked_.emplace(nonce, member); }
  enum class Answer : uint8_t {
    kNotAsked,   // the ack belongs to another ping
    kOutdated,   // our table has changed since the ping
    kDiffers,    // sync with this member
    kAskAgain,   // the contact may soon have more updates
    kAskOthers,  // the contact has agreed for long enough
    kAgrees,     // others have not answered yet
    kAllAgree,   // nothing was missed
  };
  Answer Take(Instant now, uint32_t from, uint64_t nonce, uint64_t their_hash, uint64_t own_hash);
  // Returns how many members agreed, or nullopt if no comparison was open.
  std::optional<size_t> Close();

  // The wait before the next question to the contact. It grows with the number of `members`,
  // because they may all be asking.
  Duration ContactPause(size_t members) const;

  // ---- resulting syncs --------------------------------------------------------------------------
  void SyncBegins(Instant now);
  // Returns the pause before the next comparison, or nullopt if the join has used all its syncs.
  std::optional<Duration> SyncEnded(bool has_learned);

 private:
  static constexpr size_t kStrangers = 2;
  static constexpr int kSyncsMax = 8;
  static constexpr int kContactSyncsMax = kSyncsMax - 2;  // the rest are left for others
  // The others are asked once the contact has agreed for this many times `settle`.
  static constexpr int kAgreedSettles = 6;
  // After a mass join, the contact can serve about this many syncs per `settle`.
  static constexpr int64_t kSyncsPerSettle = 50;
  // The longest pause between questions to an unchanged contact, in multiples of `settle`.
  static constexpr int kStillPauseMax = 4;
  static constexpr int kUnansweredMax = 3;
  // The longest wait for the contact of a growing cluster, in multiples of `settle_max`.
  static constexpr int kGrowingMax = 3;
  // From this many members on, the shortest pause is a full `settle`.
  static constexpr size_t kPaceMembers = 256;
  // Each change of the contact's hash counts as this many members that this node does not know yet.
  static constexpr size_t kMembersPerChange = 8;
  // The pause may grow by one `settle` per this many members, up to kPauseMax.
  static constexpr size_t kPauseMembers = 250;
  static constexpr size_t kPauseMax = 5;

  Duration Pace(size_t members) const;
  bool HasGrown() const { return members_ >= first_members_ + kCrowd; }
  Answer TakeContacts(Instant now, uint64_t their_hash, uint64_t own_hash);

  Duration settle_, settle_max_;
  Instant latest_;  // deadline for a comparison, even if tables still change
  Instant begun_;
  size_t members_ = 0;  // the highest count so far
  size_t first_members_ = 0;
  bool is_under_way_ = false;
  std::vector<uint32_t> contacts_;
  bool is_contact_asked_ = false;
  size_t strangers_ = 0;  // since the last ack that agreed
  bool has_served_ = false;
  bool is_untold_ = false;
  bool is_contact_lost_ = false;
  int unanswered_ = 0;         // consecutive unanswered pings to the contact
  uint64_t contact_hash_ = 0;  // in its last answer
  int still_ = 0;              // consecutive answers with an unchanged hash
  size_t moved_ = 0;           // consecutive answers with a changed hash
  size_t changes_ = 0;         // all answers with another hash than the previous one
  bool contact_differs_ = false;
  Instant agreed_since_;
  bool is_open_ = false;
  With with_ = With::kSome;
  uint64_t own_hash_ = 0;
  std::map<uint64_t, uint32_t> asked_;  // member numbers of the pending pings, by nonce
  size_t agreed_ = 0;
  int syncs_ = 0;
  int fruitless_ = 0;  // consecutive syncs that brought nothing new
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_SYNC_JOINING_H_
