// How a joiner finds out what it has missed (docs/internals/decisions/0015).
//
// Where many join at once, each is told of by gossip before all others know whom to tell: some miss
// some. So a joiner whose table has been still for a moment asks a few members for the hash of
// theirs, and syncs with one that differs, until nobody differs any more.
//
// Others may be joining through the same contact at this moment. Few tables are complete then,
// but all of them tell the contact: it alone is asked at first, and a sync waits until its table is
// still. The others are asked once it has agreed a few times, or does not answer, or won't come to
// rest: it may be joining itself, or lie.
//
// This is its book: when to compare, whom it has asked, and what their answers mean. The protocol
// sends the pings, begins the syncs and arms the timer. No clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_SYNC_JOINING_H_
#define SOTTO_GOSSIP_PROTOCOL_SYNC_JOINING_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "gossip/base/time.h"

namespace sotto {

class Joining {
 public:
  // So many are asked in one comparison.
  static constexpr size_t kAsked = 3;

  // A table that has not changed for `settle` is compared, and one that goes on changing after
  // `settle_max`.
  Joining(Duration settle, Duration settle_max) : settle_(settle), settle_max_(settle_max) {}

  // A contact has answered, and we are announced.
  void Begin(Instant now);
  void End();
  bool is_under_way() const { return is_under_way_; }

  // Who has joined long ago may miss a crowd too. It has if several newcomers said hello before
  // anybody had told of them, and an ack then shows another table: it begins again.
  void MeetStranger() { ++strangers_; }
  bool HasMissedCrowd(bool ack_agrees);

  // The smallest number of other members in a large cluster, and of newcomers in a mass join.
  static constexpr size_t kCrowd = 32;
  // By number; those that have answered.
  void AddContact(uint32_t member);
  const std::vector<uint32_t>& contacts() const { return contacts_; }
  // Whether a contact is asked next. `unanswered`: the last question was.
  bool AsksContact(Instant now, bool unanswered);
  bool GoesByContact() const { return is_contact_asked_ && !contacts_.empty(); }
  // Whether the contact's table is ahead of this node's, or other joiners are probably still
  // fetching it.
  bool IsCatchingUp(Instant now) const;
  // Whether the cluster has grown by kCrowd members since the first table. Until the next sync,
  // only the changes of the contact's hash show that.
  bool SeesCrowd() const { return HasGrown() || changes_ * kMembersPerChange >= kCrowd; }
  // None of them lives.
  void LoseContact();
  // Others join by this node, and leave news of themselves to it.
  void ServeJoiner() { has_served_ = true; }
  bool has_served() const { return has_served_; }
  // Our Alive was told to contacts alone. TakeUntold: true once, if they have fallen silent since.
  void LeaveUntold() { is_untold_ = true; }
  bool TakeUntold();
  // So many members live now. While they become more, the contact's table has reason to move, and
  // is waited for longer: members, unlike hashes, can't be made up.
  void NoteMembers(Instant now, size_t members);
  // When a table that last changed at `changed` is compared.
  Instant CompareAt(Instant changed) const;

  // ---- one comparison ---------------------------------------------------------------------------
  enum class With : uint8_t { kSome, kContact };
  void Open(With with, uint64_t own_hash);
  void Ask(uint64_t nonce, uint32_t member) { asked_.emplace(nonce, member); }
  enum class Answer : uint8_t {
    kNotAsked,   // the ack is of another ping
    kOutdated,   // news has come since
    kDiffers,    // a sync with this member helps
    kAskAgain,   // the contact may have more to tell in a moment
    kAskOthers,  // the contact has agreed for the last time
    kAgrees,     // others have not answered yet
    kAllAgree,   // nothing was missed
  };
  Answer Take(Instant now, uint32_t from, uint64_t nonce, uint64_t their_hash, uint64_t own_hash);
  // How many have agreed; nothing: none was open.
  std::optional<size_t> Close();

  // The wait before the next question to the contact. It grows with the number of `members`,
  // because they may all be asking.
  Duration ContactPause(size_t members) const;

  // ---- syncs that came of it --------------------------------------------------------------------
  void SyncBegins(Instant now);
  // The pause before the next comparison. Nothing: by now a difference is no matter of joining.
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
  // A growing cluster's contact is waited for up to so many times `settle_max`.
  static constexpr int kGrowingMax = 3;
  // From this many members on, the shortest pause is a full `settle`.
  static constexpr size_t kPaceMembers = 256;
  // Each change of the contact's hash counts as this many members that this node does not know yet.
  static constexpr size_t kMembersPerChange = 8;
  // For each so many members the pause may grow by another `settle`, up to the limit.
  static constexpr size_t kPauseMembers = 250;
  static constexpr size_t kPauseMax = 5;

  Duration Pace(size_t members) const;
  bool HasGrown() const { return members_ >= first_members_ + kCrowd; }
  Answer TakeContacts(Instant now, uint64_t their_hash, uint64_t own_hash);

  Duration settle_, settle_max_;
  Instant latest_;  // then tables are compared although they still change
  Instant begun_;
  size_t members_ = 0;  // the most that were noted
  size_t first_members_ = 0;
  bool is_under_way_ = false;
  std::vector<uint32_t> contacts_;
  bool is_contact_asked_ = false;
  size_t strangers_ = 0;  // since the last ack that agreed
  bool has_served_ = false;
  bool is_untold_ = false;
  bool is_contact_lost_ = false;
  int unanswered_ = 0;         // questions to the contact, in a row
  uint64_t contact_hash_ = 0;  // in its last answer
  int still_ = 0;              // so many answers in a row had no other
  size_t moved_ = 0;           // so many had another
  size_t changes_ = 0;         // all answers with another hash than the previous one
  bool contact_differs_ = false;
  Instant agreed_since_;
  bool is_open_ = false;
  With with_ = With::kSome;
  uint64_t own_hash_ = 0;
  std::map<uint64_t, uint32_t> asked_;  // by nonce; the number of who has not answered yet
  size_t agreed_ = 0;
  int syncs_ = 0;
  int fruitless_ = 0;  // in a row
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_SYNC_JOINING_H_
