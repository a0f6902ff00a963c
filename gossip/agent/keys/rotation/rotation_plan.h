// What a leader does next about a cluster's keys, and why not: the schedule, somebody's raw UPDATE,
// keys whose time is over (docs/internals/rotation.md). Pure: from one moment's table and what
// gossip knows.
//
// Two leaders at once are harmless: each step is one of key_table.h's, and runs once.
// Units: milliseconds; times since 1970. Threads: none.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_ROTATION_ROTATION_PLAN_H_
#define SOTTO_GOSSIP_AGENT_KEYS_ROTATION_ROTATION_PLAN_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/agent/keys/database/database_mode.h"
#include "sotto/member.h"
#include "store/tables/key_rows.h"

namespace sotto {

struct RotationSettings {
  int64_t interval_ms = int64_t{30} * 86'400'000;  // 0: no schedule
  int64_t retire_after_ms = int64_t{24} * 3'600'000;
  bool is_sole_reader = false;  // store.sole_reader
};

// What is known of the members that live, alive or suspected.
struct LivingMember {
  std::string name;
  // What it has said of itself just now, where that is newer than its row; else nothing.
  std::optional<uint64_t> held;
  std::optional<uint64_t> sealing = {};
};

// What a node knows of the stores of the others. An SQLite file serves one machine: members
// elsewhere do not read a key that is made there, and have to take it from this node. The defaults
// stand for a server, which every host can reach.
struct StoreSharing {
  DatabaseKind kind = DatabaseKind::kRemoteServer;
  bool has_contacts = false;        // besides itself: configured ones, or members known from before
  bool reached = false;             // another member was, since this start
  std::set<std::string> apart;      // were met, keep their keys elsewhere, and were not forgotten
  std::set<std::string> unsure;     // have a row here that may have come with a copy (RowSays)
  std::set<std::string> programs;   // embed a node that keeps the key of its start
  std::set<std::string> takers;     // take keys from members into stores of their own
  size_t known = 1, living = 1;     // members, this one too
  std::set<std::string> dead = {};  // count as known, but not as living

  DatabaseMode mode() const { return DatabaseModeOf(kind, !apart.empty()); }
};

// What a member's row in ClusterMembers tells of its store.
enum class RowSays : uint8_t {
  kNone,    // there is no row
  kStale,   // nobody refreshes it: it came with a copy of another host's store
  kUnsure,  // fresh, but nobody was seen to write it: perhaps such a copy, of a moment ago
  kShared,  // the member writes into this store
};

// A member that gossip shows.
struct SeenMember {
  std::string name;
  MemberState state = MemberState::kAlive;
  RowSays row = RowSays::kNone;
};

// The times of the members' rows as they were first read: a later one was written since.
class FirstRows {
 public:
  void Note(const KeyRows& rows);
  void Forget(const std::string& name) { seen_ms_.erase(name); }
  void MarkMoved(const std::string& name) { seen_ms_[name] = 0; }
  bool HasMoved(const KeyMember& row) const;

 private:
  std::map<std::string, int64_t> seen_ms_;  // by name, of the rows that there are
};

enum class RotationStep : uint8_t { kNone, kPrepare, kActivate, kRemove };

struct RotationPlan {
  RotationStep step = RotationStep::kNone;
  uint64_t generation = 0;                  // of kActivate and kRemove
  std::string why = {};                     // for the log and the history: "30 days old"
  std::vector<std::string> waits_for = {};  // live members that lack the next key
  absl::Status blocked = {};                // something is due, and this is in the way
  bool by_design = false;  // `blocked` follows from how the store is used: nothing is to be mended
  bool asks = false;       // a live member must first report the key that it encrypts with
  bool is_scheduled = false;  // the step is kPrepare, and only the key's age requires it
};

// `usage_due`: a member has sealed so many frames that the key should go.
RotationPlan PlanRotation(const ClusterRows& rows, const std::vector<LivingMember>& living,
                          const RotationSettings& settings, int64_t now_ms, bool usage_due,
                          const StoreSharing& sharing = {});

// The step for the table's next key: wait for the live members, then activate it.
RotationPlan PlanActivation(const ClusterRows& rows, const std::vector<LivingMember>& living,
                            int64_t now_ms, const StoreSharing& sharing);
// Prepares a key because outsiders may know the newest one. Unlike the schedule, this needs no
// majority, does not wait for hosts that are down, and makes room in a full table.
RotationPlan PlanReplacement(const ClusterRows& rows, const std::vector<LivingMember>& living,
                             const StoreSharing& sharing, const std::vector<std::string>& skip,
                             std::string why);
// Whether no key is prepared, expired or due for rotation. The members then cannot affect the plan.
bool IsIdle(const KeyRows& rows, const RotationSettings& settings, int64_t now_ms);
// Whether the retention time of a RETIRED key has passed.
bool HasExpiredKey(const KeyRows& rows, int64_t now_ms);
bool IsRotationDue(const KeyRows& rows, const RotationSettings& settings, int64_t now_ms);
// Whether the scheduled rotation is late by a quarter of the interval.
bool IsLongOverdue(const KeyRows& rows, const RotationSettings& settings, int64_t now_ms);

// The part of it that every store needs, whoever leads: a RETIRED key goes once its time is over
// and nobody seals with it, by the rows here and by the word of those that live and have none.
RotationPlan PlanRemoval(const ClusterRows& rows, const std::vector<LivingMember>& living,
                         int64_t now_ms, const StoreSharing& sharing = {});

// The oldest RETIRED key, which a full table gives up before its retention time has passed. As in
// PlanRemoval, a host that is down counts only if it has a row. `rows` must be full.
// KEY_RING_FULL names the hosts that need the key.
absl::StatusOr<const KeyRow*> FindSpareKey(const ClusterRows& rows,
                                           const std::vector<LivingMember>& living);

// When the schedule's next rotation is due: the interval, and up to a tenth of it more, the same
// for every node that computes it. 0: never.
int64_t NextRotationAt(const KeyRows& rows, const RotationSettings& settings);

// Living members that have no row in this store: they have another one.
std::vector<std::string> NotSharing(const ClusterRows& rows,
                                    const std::vector<LivingMember>& living);
// Whether a key that is made here reaches everybody who lives, by this store or from this node; who
// of `programs` stands in `skip` need not be reached. Who is away takes it when it returns.
//   STORE_NOT_SHARED   FAILED_PRECONDITION  it names who can't have it
//   PEERS_NOT_REACHED  FAILED_PRECONDITION  nobody knows yet who shares this store
absl::Status CheckShared(const ClusterRows& rows, const std::vector<LivingMember>& living,
                         const StoreSharing& sharing = {},
                         const std::vector<std::string>& skip = {});
// Whether this node may change the key by itself where hosts have a store each: one that is cut off
// leaves that to the others. PEERS_NOT_REACHED.
absl::Status CheckCompany(const StoreSharing& sharing);
// SYSTEMS_SHARED: another program reads the Systems table, and perhaps the key's row; that one is
// changed by hand alone.
absl::Status CheckOwnTable(const KeyRows& rows, const RotationSettings& settings);
// The same for the `hosts` with other databases that report such a row. OK if there is none.
absl::Status CheckOtherTables(const std::vector<std::string>& hosts);
// STORE_NOT_SHARED: the schedule waits for these `members`, which lack a required capability.
absl::Status CheckSupported(const std::vector<std::string>& members);

// `apart` of StoreSharing after a look: who lives and writes no row here is added, or is dead
// without one; who lives and writes one shares this store by now, and goes, as does who was
// forgotten. Who left may have taken its row along.
std::set<std::string> StillApart(std::set<std::string> apart, const std::vector<SeenMember>& seen);
// `unsure` after a look: who lives and was not seen to write its row, and who went before it was.
std::set<std::string> StillUnsure(const std::set<std::string>& unsure,
                                  const std::vector<SeenMember>& seen);

// Where hosts have a store each: whether this one is to activate its next key, which others have
// sealed with for `heard_for_ms`. All that live here hold it by then, or have had their time.
inline constexpr int64_t kFollowPatienceMs = 15'000;
bool IsDueToFollow(const ClusterRows& rows, const std::vector<LivingMember>& living, KeyId heard,
                   int64_t heard_for_ms);

// Living members that do not hold `generation` as far as their row or their word says.
std::vector<std::string> Lacking(const ClusterRows& rows, const std::vector<LivingMember>& living,
                                 uint64_t generation);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_ROTATION_ROTATION_PLAN_H_
