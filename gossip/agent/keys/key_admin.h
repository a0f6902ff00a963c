// What the admin API asks of the cluster's keys: the table's rows, who holds and seals with what,
// and the steps of a rotation. One step a call: whoever drives a rotation can end at any moment,
// and whoever comes next reads from Look() where it stands.
//
// Threads: every call from any thread; blocking on the database, and some on answers of members.
// Invariant: nothing in here is a secret; keys go by generation and id.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEY_ADMIN_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEY_ADMIN_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/agent/keys/unmet.h"
#include "sotto/health_note.h"
#include "sotto/keyring.h"
#include "sotto/member.h"
#include "store/tables/key_rows.h"

namespace sotto {

// One row of ClusterKeys. Times are milliseconds since 1970; 0: not yet.
struct KeyRowView {
  uint64_t generation = 0;
  KeyId id;
  std::string state;                       // "prepared", "active", "retired", "removed"
  std::optional<AeadAlgorithm> algorithm;  // nothing where this node does not hold it
  std::string kek;  // the id of the KEK that wraps it in the table; empty: it lies there plain
  bool held_here = false;  // this node can open frames with it
  bool seals_here = false;
  std::optional<uint64_t> frames_sealed;  // by this node, under the key that it seals with
  int64_t created_ms = 0, activated_ms = 0, retire_at_ms = 0;
  std::string actor;       // "uid 0", "schedule", "external", …
  bool automatic = false;  // the leader activates it once all living members hold it
};

// One known member: of the table, of gossip, or both.
struct KeyHolderView {
  std::string name;
  std::optional<MemberState> state;  // nothing: gossip does not know it
  std::optional<uint64_t> held;  // the newest generation that it can open; nothing: none on record
  std::optional<uint64_t> sealing;
  // The same as it says itself: numbers differ from store to store, ids do not.
  std::optional<KeyId> held_id, sealing_id;
  std::string trouble;                // the code that keeps it from taking a newer key; or empty
  std::optional<double> seen_s_ago;   // since it wrote its row, answered or went down
  bool in_store = false;              // it has a row in this store
  bool answered = false;              // the record is what it has just said, not the row
  std::optional<uint64_t> key_drops;  // frames it has dropped for a key reason since its start
  std::vector<std::string> keks;      // ids of the KEKs that it has loaded; if it answered
  std::optional<bool> has_schedule = {};  // nothing: it has not answered
};

struct KeyOverview {
  std::string cluster;
  std::string store_url;               // without a password
  absl::Status store;                  // of the last look at it
  std::vector<KeyRowView> keys;        // newest first; removed ones only where they were asked for
  std::vector<KeyHolderView> members;  // by name
  std::string leader;                  // who keeps the schedule; may be empty
  int64_t next_rotation_ms = 0;        // 0: none is scheduled
  int64_t retire_after_s = 0;          // the setting: how long an old key stays readable
  absl::Status blocked;  // why the leader does not go on by itself: KEY_RING_FULL, …; also where
                         // nothing is due yet, and a rotation would be refused
  absl::Status remark;   // KEY_OF_TWO_CLUSTERS, SYSTEMS_SHARED: to know before a change by hand

  std::vector<Unmet> unmet;
  // Members by name:
  std::vector<std::string> exposed;  // live, and encrypt with a key that outsiders may know
  bool has_leaked_keys = false;      // leaked keys are still accepted, because of `needing`
  std::vector<std::string> needing;
  std::vector<std::string> unconfirmed;     // live, and have not confirmed that keys are destroyed
  std::vector<std::string> cannot_confirm;  // unsupported members, and programs with own keys

  std::vector<HealthNote> notes = {};  // about the Systems row
  absl::Status obstacle = {};          // the result of CheckRotation, if it was requested
  // The hosts that are down and need an old key to return. Nothing without the database.
  std::optional<std::vector<std::string>> would_lock_out = {};
};

struct PrepareOrder {
  std::string actor;
  std::vector<std::string> skip;  // programs that keep no keys, and are restarted afterwards
  bool automatic = false;         // the daemons activate the key once all live members hold it
};
struct ReplaceOrder {
  std::string actor;
  std::vector<std::string> skip;
  bool leaked = false;                // first mark every key as leaked
  std::vector<std::string> lock_out;  // hosts that may lose access when the leaked keys go
};
struct PrepareOutcome {
  uint64_t generation = 0;
  KeyId id;
  uint64_t active_generation = 0;
  KeyId active_id;
  std::string kek;                        // that wraps it; or empty
  bool resumed = false;                   // it was prepared before
  std::vector<KeyId> removed_early = {};  // the retired keys that made room for it
};

struct ActivateOrder {
  uint64_t generation = 0;
  std::vector<std::string> skip;          // living members that need not hold it
  std::optional<int64_t> retire_after_s;  // of the old key; nothing: the setting
  std::string actor;
};
struct RemoveOrder {
  uint64_t generation = 0;
  std::vector<std::string> lock_out;  // members that may lose it
  std::string actor;
};

// One check of `sotto keys verify`.
struct KeyCheck {
  std::string name;     // "row and table agree"
  absl::Status status;  // OK, or what is wrong
  bool repaired = false;
};

class KeyAdmin {
 public:
  virtual ~KeyAdmin() = default;

  // With `ask`, living members whose record is not fresh are asked first (at most 2 s); `removed`:
  // rows of removed keys, too. Without the database: what this node holds, and `store` says why.
  virtual absl::StatusOr<KeyOverview> Keys(bool ask, bool removed) = 0;
  // The error that PrepareKey would return now, or ReplaceKey if `is_leaked`. It changes no key.
  virtual absl::Status CheckRotation(bool is_leaked, const std::vector<std::string>& skip) = 0;
  // A new key in the table, or the one that waits there already. STORE_NOT_SHARED, KEY_RING_FULL,
  // KEY_ROLLBACK, STORE_MOVED, SCHEMA_NOT_ALLOWED, DB_*.
  virtual absl::StatusOr<PrepareOutcome> PrepareKey(const PrepareOrder& order) = 0;
  // The key that replaces the exposed or leaked ones. It is made now unless it exists. As above,
  // and STATE_UNWRITABLE.
  virtual absl::StatusOr<PrepareOutcome> ReplaceKey(const ReplaceOrder& order) = 0;
  // Also of a key that is active already: OK. KEY_UNKNOWN, KEY_NOT_SPREAD (which living members
  // lack it), KEY_STATE (it is retired or removed), STORE_NOT_SHARED, DB_*.
  virtual absl::Status ActivateKey(const ActivateOrder& order) = 0;
  // Also of a key that is removed already: OK. KEY_UNKNOWN, KEY_IN_USE (it is active),
  // KEY_STILL_NEEDED (by whom), DB_*.
  virtual absl::Status RemoveKey(const RemoveOrder& order) = 0;
  // Newest first.
  virtual absl::StatusOr<std::vector<KeyEvent>> KeyHistory(uint64_t limit) = 0;
  // Compares table, row and what this node holds. With `repair`, a table that was set back to an
  // old backup gets back what this node holds.
  virtual absl::StatusOr<std::vector<KeyCheck>> VerifyKeys(bool repair,
                                                           const std::string& actor) = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEY_ADMIN_H_
