// The values of the lease protocol (decision 0035): voter lists, messages, stored state, results.
//
// Plain data. An Instant here is on a clock that keeps counting while the host is suspended.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_VALUES_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_VALUES_H_

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sotto/time.h"

namespace sotto::lease {

inline constexpr Duration kTtlMin = Duration::Seconds(2);
inline constexpr Duration kTtlMax = Duration::Seconds(60);
inline constexpr int kRenewalsPerTtl = 5;
inline constexpr uint64_t kTokenFloorMax = uint64_t{1} << 52;  // JSON readers keep 53 bits
inline constexpr size_t kNameBytesMax = 64;
inline constexpr size_t kNamesMax = 320;  // held at one time
// Applications and limited hosts together get this many. The rest is reserved for the operator.
inline constexpr size_t kApplicationNamesMax = 256;
inline constexpr size_t kSessionsMax = 1'024;  // open requests of one host
inline constexpr size_t kVotersMax = 5;
inline constexpr size_t kLineagesMax = 8;
inline constexpr size_t kGrantsPerPage = 4;       // this many fit into one datagram
inline constexpr size_t kWaitNamesMax = 12;       // two sets and a list fit into one datagram
inline constexpr size_t kWaitNamesPerPage = 200;  // in a reply to kHeldNames
inline constexpr uint32_t kPriorityMax = 255;

static_assert(kRenewalsPerTtl >= 3, "a lease must survive a lost renewal");
static_assert(2 * kTokenFloorMax <= uint64_t{1} << 53, "tokens above the floor must fit into JSON");
static_assert(kApplicationNamesMax < kNamesMax, "applications must leave names for the operator");

// The user ID of an application on its host. Unset: an operator, or a release before 0.4.0.
using User = std::optional<uint32_t>;

// How long each name waits, by its hash. No name waits longer than its list.
using NameWaits = std::map<uint32_t, Duration>;
inline constexpr Duration kWholeWait = kTtlMax;
// The lease names that a wait applies to. Unset: all names get the whole wait.
using WaitNames = std::optional<NameWaits>;

inline void AddWait(uint32_t hash, Duration wait, NameWaits& waits) {
  waits[hash] = std::max(waits[hash], wait);
}

inline void AddWaitNames(const WaitNames& more, WaitNames& names) {
  if (names && more) {
    for (const auto& [hash, wait] : *more) AddWait(hash, wait, *names);
  }
  if (!more || (names && names->size() > kWaitNamesMax)) names.reset();
}

// Orders all voter lists. A reset starts a higher generation, and a change raises the epoch.
struct ListRank {
  uint64_t generation = 0;  // 0: no list
  uint64_t epoch = 0;
  ListRank Next() const { return {generation, epoch + 1}; }
  friend auto operator<=>(const ListRank&, const ListRank&) = default;
};

struct NamedVoter {
  std::string name;
  uint64_t id = 0;  // stored with the voter's grants, so it is lost with them
  friend bool operator==(const NamedVoter&, const NamedVoter&) = default;
};

struct VoterList {
  ListRank rank;
  std::vector<NamedVoter> voters;  // sorted by name; empty after a conflict between two lists
  uint64_t floor = 0;              // new tokens are higher
  Duration wait;  // a voter grants no new lease for this long after it learns of the list
  // Random IDs of the first lists that this one descends from. Two lists must share one.
  std::vector<uint64_t> lineages;
  WaitNames wait_names;

  bool exists() const { return rank.generation != 0; }
  size_t majority() const { return voters.size() / 2 + 1; }
  const NamedVoter* Find(const std::string& name) const {
    for (const NamedVoter& voter : voters) {
      if (voter.name == name) return &voter;
    }
    return nullptr;
  }
  std::vector<std::string> Names() const {
    std::vector<std::string> names;
    names.reserve(voters.size());
    for (const NamedVoter& voter : voters) names.push_back(voter.name);
    return names;
  }
};

inline bool IsMajorityIn(const std::vector<std::string>& voters, const std::set<std::string>& set) {
  size_t count = 0;
  for (const std::string& name : voters) count += set.count(name);
  return count > voters.size() / 2;
}

// The numbers of Kind and ReplyCode are sent on the wire.
enum class Kind : uint8_t {
  kReply = 1,
  kList = 2,       // the sender's list; a receiver with a later list sends that back
  kFreed = 3,      // to a waiter: the lease was released
  kQuery = 4,      // is the lease free, and what is its highest token?
  kAcquire = 5,    // grant it with this token
  kRenew = 6,      // extend it; only sent while the lease is valid
  kRelease = 7,    // its holder has stopped working
  kHandOver = 8,   // to a voter of the previous list: can a rival still win under that list?
  kStatus = 9,     // do you vote?
  kGrants = 10,    // the same, with the grants whose names follow `name`
  kIdentify = 11,  // what is your voter ID?
  kPrepare = 12,   // Paxos phase 1 for the next list; the voter stops granting
  kAccept = 13,    // Paxos phase 2
  kSetMinGeneration = 14,  // never vote under a generation below `ballot`
  kInstall = 15,           // store this list
  kHeldNames = 16,  // to a voter of the previous list: which hashes from `token` on were in use?
};

enum class ReplyCode : uint8_t {
  kSilent = 0,  // no reply
  kYes = 1,
  kHeld = 2,         // another holder has the lease, or has had this token
  kWaiting = 3,      // leases of an earlier list may still be valid
  kFull = 4,         // too many leases are held
  kNotVoter = 5,     // the list does not have this host's name and ID
  kChanging = 6,     // a change of the list is in progress
  kResetting = 7,    // a reset is in progress, or was interrupted
  kDiskFailed = 8,   // the voter cannot store its state in time
  kStaleBallot = 9,  // the voter has promised a higher ballot
};

struct GrantInfo {
  std::string name;
  std::string member;
  uint64_t token = 0;
  Duration ttl;
  Duration remaining;
  Duration age;  // since the voter first saw the grant, or last started
  // The voter read it from disk and has seen no renewal, so the holder may be gone.
  bool is_restored = false;
};

// How full a voter's table is, and who holds the most leases in it.
struct Usage {
  uint32_t held = 0;
  std::string member;
  User user;
  uint32_t held_by_user = 0;
};

// Each kind uses a few of the fields.
struct Message {
  Kind kind = Kind::kList;
  uint64_t round = 0;  // random; a reply repeats it
  ListRank rank;       // of the list that the request is for
  std::string name;    // of the lease
  uint64_t holder = 0;
  uint64_t token = 0;   // in a reply: the highest that the voter knows
  Duration time;        // the TTL; in a reply: how long until the voter can grant
  uint64_t ballot = 0;  // in a reply to kStatus: 1 if the requester's restoration is paused
  ReplyCode code = ReplyCode::kSilent;
  uint64_t voter_id = 0;
  std::vector<GrantInfo> grants;
  std::optional<VoterList> list;      // a list that is in force
  std::optional<VoterList> proposal;  // a list that may never be chosen
  bool had_voters = false;
  // In a reply to kPrepare or kHeldNames. In a reply to kStatus: empty if only some names wait.
  WaitNames wait_names;
  // In a reply to kStatus: the slowest disk write that the held leases survive during a change.
  // In kIdentify, unless zero: say yes only after a write that was this fast.
  Duration write_limit;
  uint32_t priority = 0;  // of a waiter; in a reply: the highest of another member's waiters
  User user{};
  std::optional<Usage> usage{};  // in a reply to kStatus, if a limit is nearly used up
  bool is_awaited = false;       // in a reply to kGrants: a host has recently asked for a lease
  int64_t unix_ms = 0;           // the sender's clock, in kQuery, kStatus and their replies
};

struct StoredGrant {
  uint64_t highest = 0;  // of all tokens under this name
  uint64_t holder = 0;   // 0: free
  std::string member;
  uint64_t token = 0;
  Duration ttl;
  User user{};
};

// What a host keeps on its disk. It must be stored whole or not at all, and never be restored.
struct StoredState {
  uint64_t id = 0;  // 0 until the host is first asked for it
  VoterList list;
  bool has_waited = false;      // for list.wait
  uint64_t floor = 0;           // no token at or below it is granted
  uint64_t min_generation = 0;  // this host never votes under an earlier generation
  // Paxos for the successor of `list`.
  uint64_t promised = 0;
  uint64_t accepted_ballot = 0;
  std::optional<VoterList> accepted;
  std::map<std::string, StoredGrant> grants;
  // The cluster had voters before this start. The driver keeps this apart from the rest, so that
  // it survives their loss and is part of a backup.
  bool had_voters = false;
  // Authenticates the lease handles of the admin API. The protocol only stores it.
  std::string handle_key;
  VoterList previous_list;  // for the handover of this host's leases
};

// One holding of a lease, from its acquisition to its release or deadline.
struct Grant {
  std::string name;
  uint64_t holder = 0;  // random, and new for each attempt
  uint64_t token = 0;
  Duration ttl;
  ListRank rank;  // of the list that last granted or renewed it; zero if a database grants it
  Instant deadline;
  User user{};
  int64_t acquired_ms = 0;  // on the database's clock; zero if voters grant it

  bool is_from_database() const { return rank.generation == 0; }
};

// A member that supports leases.
struct Peer {
  std::string name;
  bool has_left = false;
  bool is_forgotten = false;  // by `sotto forget` or an eviction
  bool is_limited = false;    // its copy of the voter list does not count
  bool is_live = false;       // alive or suspect
};

struct VoterStatus {
  std::string name;
  ReplyCode code = ReplyCode::kSilent;
  Duration wait;                  // for kWaiting
  bool delays_all_names = false;  // for kWaiting
};

struct HeldLease : GrantInfo {
  size_t votes = 0;              // from a database: 1 unless the lease is overdue
  int64_t acquired_unix_ms = 0;  // only from a database
};

// A change of holder, as one voter saw it.
struct HolderChange {
  // kUnknown: the grant ran out while this voter was paused or cut off.
  enum class Type : uint8_t { kAcquired, kReleased, kExpired, kUnknown };
  Type type = Type::kAcquired;
  GrantInfo grant;
};

enum class Outcome : uint8_t {
  kOk,
  kHeld,         // by `held_by`, if that is known
  kWaiting,      // for `wait`
  kFull,         // too many leases or requests
  kNoVoters,     // no member knows a list
  kNoMajority,   // `voters` has those that did not vote
  kLost,         // the deadline has passed
  kNoAnswer,     // `voters` has the members that a change needs and did not get
  kNeedsReset,   // the list is lost, two lists conflict, or a reset was interrupted
  kBusy,         // another change is in progress
  kUnfinished,   // the list is chosen, but `voters` have not stored it
  kEphemeral,    // the list would start to depend on ephemeral members
  kUnconfirmed,  // the database shows no live holder, but a lease may be valid for `wait`
};

// The outcome of an operation. The fields that an outcome does not mention are empty.
struct Result {
  uint64_t operation = 0;
  Outcome outcome = Outcome::kOk;
  Grant grant;
  std::string held_by;
  Duration wait;
  std::vector<VoterStatus> voters;
  std::vector<HeldLease> leases;
  VoterList list;
  bool had_voters = false;  // in a listing: see StoredState
  bool is_cut_off = false;  // set by the driver: no list, and the node has not reached its cluster
  bool is_evicted = false;
  uint32_t waiting_priority = 0;  // after a renewal: the highest of another member's waiters
  bool is_changed = false;        // the list differs from the one that the change found
  bool is_ephemeral = false;      // after a change: most voters are ephemeral
  bool is_awaited = false;        // in a listing: a host has recently asked for a lease
  bool is_from_database = false;
  // Why the database grants no lock. After a change of the voters: why it was not checked.
  std::string problem{};
  std::vector<std::string> without_setting{};  // as in LeaseEngine::Health
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_VALUES_H_
