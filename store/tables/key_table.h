// A cluster's keys in its database: every one of them and its state, who holds what, and the steps
// of a rotation (docs/internals/rotation.md).
//
//   PREPARED -> ACTIVE -> RETIRED -> REMOVED
//   opens       seals     opens      wiped, its id remembered
//
// Each step is one transaction that begins with the lock of the Systems row in use, so that two
// operators, two leaders and a raw UPDATE come one after the other. Invariant after each of them:
// exactly one key is ACTIVE, at most kStoredKeysMax are not REMOVED, and the Systems row holds the
// ACTIVE key or, while somebody's raw UPDATE waits to be spread, that newer one. Every step can be
// run again; what is done already is OK. A removed key never returns.
// Units: times are milliseconds since 1970, 0 for "not yet". Threads: safe. Blocking on the
// database: never on a node's strand. Errors: those of sql.h and systems_rows.h, and
//   KEY_MISSING        NOT_FOUND            Systems has no row for this cluster
//   KEY_TABLE_EMPTY    NOT_FOUND            no row of this cluster yet: Adopt comes first
//   KEY_UNKNOWN        NOT_FOUND            no such generation
//   KEY_STATE          FAILED_PRECONDITION  its state does not allow the step
//   KEY_TABLE_MALFORMED  DATA_LOSS          a row that sotto has not written so
//   KEY_ROLLBACK       FAILED_PRECONDITION  the table is older than what this node has used
//   KEY_IN_USE         FAILED_PRECONDITION  the ACTIVE key, or one that members seal with already,
//                                           cannot be removed
//   KEY_NOT_SPREAD     FAILED_PRECONDITION  members that must hold it do not; it names them
//   KEY_STILL_NEEDED   FAILED_PRECONDITION  members seal with no newer key, as far as their records
//                                           say; it names them
//   KEY_RING_FULL      RESOURCE_EXHAUSTED   kStoredKeysMax keys are not REMOVED
//   KEY_RETURNS        FAILED_PRECONDITION  a retired or removed key was written into the row
//   KEY_ID_COLLISION   ALREADY_EXISTS       another key of that id is there
//   STORE_MOVED        FAILED_PRECONDITION  the keys are changed in another store by now
//   ROW_CHANGED        ABORTED              the row holds a key that the table does not know yet
#ifndef SOTTO_STORE_TABLES_KEY_TABLE_H_
#define SOTTO_STORE_TABLES_KEY_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/keyring.h"
#include "store/cluster_key.h"
#include "store/sql/database.h"
#include "store/tables/key_rows.h"
#include "store/tables/systems_key.h"

namespace sotto {

namespace key_steps {
class LockedKeyTable;
}  // namespace key_steps

class KeyTable {
 public:
  using Clock = std::function<int64_t()>;

  // `clock`: milliseconds since 1970; null: the system's.
  KeyTable(std::shared_ptr<Database> database, std::string cluster, Clock clock = nullptr);

  const std::string& cluster() const { return cluster_; }
  Database& database() { return *database_; }
  int64_t Now() const { return clock_(); }

  // Runs inside the transaction: after each read, and both before and after each change to the
  // keys.
  // It may write if `is_locked`. An error ends the transaction.
  using Hook = std::function<absl::Status(SqlTransaction&, const KeyRows&, bool is_locked)>;
  // The same table with this hook.
  KeyTable With(Hook hook) const;
  // Runs the hook under the lock, and changes no key.
  absl::Status RunHook();

  // Reads every member row. Work that every member repeats must use ReadWith.
  absl::StatusOr<ClusterRows> Read();
  absl::StatusOr<KeyRows> ReadWith(const MemberQuery& members);

  // Takes over what Systems holds as the first ACTIVE key, where the table has none.
  // KEY_ROLLBACK: this node has used a higher generation, so the table needs Restore.
  absl::Status Adopt(const KeyPolicy& policy, std::string_view actor);

  struct Prepared {
    uint64_t generation = 0;
    KeyId id;
    bool resumed = false;  // it was there before
  };
  struct PrepareParams {
    ClusterKeyRef key;  // null: 32 fresh random bytes
    bool automatic = false;
    std::string actor;
    // This store is one host's own. No member needs an old key there to come back: the oldest goes
    // rather than that there is no room.
    bool is_separate = false;
    // Called with the key just before its row is written; an error ends the step.
    std::function<absl::Status(const ClusterKey&)> before_row = nullptr;
    // The key that the new one replaces, even if that one is only PREPARED. If the table has a
    // newer key by now, that key is the result and nothing is added.
    std::optional<KeyId> replaces = std::nullopt;
    // In a full shared table, the oldest key is removed to make room.
    bool makes_room = false;
    // The key answers an eviction or a leak. An invalid value in the Systems row is overwritten.
    bool is_urgent = false;
    KeyProvenance provenance = {};
  };
  // Adds the next generation, or gives the one that is PREPARED already; a `key` of another id than
  // that one's is KEY_STATE. ROW_CHANGED: the row holds a new key, and `key` is not the same.
  absl::StatusOr<Prepared> Prepare(const KeyPolicy& policy, const PrepareParams& params);

  struct ActivateParams {
    uint64_t generation = 0;
    std::vector<std::string> must_hold;  // members
    int64_t retire_after_ms = 0;         // of the key that was ACTIVE
    std::string actor;
    std::vector<std::string> without = {};  // living members that need not hold it: for the history
  };
  absl::Status Activate(const KeyPolicy& policy, const ActivateParams& params);
  // Changes how much longer a RETIRED key is accepted, and returns its new `retire_at_ms`.
  absl::StatusOr<int64_t> SetRetention(uint64_t generation, int64_t retire_after_ms);

  struct RemoveParams {
    uint64_t generation = 0;
    std::vector<std::string> lock_out;  // members that do not count
    std::string actor;
    std::set<std::string> apart = {};  // members with another store, whose rows here do not count
    bool is_forced = false;            // a RETIRED key is removed even if a member needs it
  };
  // A PREPARED key is given up; a RETIRED one is wiped once nobody needs it.
  absl::Status Remove(const RemoveParams& params);

  struct TakeOverParams {
    ClusterKeyRef key;  // never null
    bool automatic = false;
    uint64_t newest = 0;  // the highest generation that the caller has read
    // As in PrepareParams.
    std::function<absl::Status(const ClusterKey&)> before_row = nullptr;
  };
  // Adds a key that a member has handed over as the next generation, whatever is PREPARED already;
  // a key that is there stays as it is. KEY_RETURNS: it was REMOVED. ROW_CHANGED: the highest
  // generation is no longer `newest`, so that what was judged by it may be wrong.
  absl::Status TakeOver(const KeyPolicy& policy, const TakeOverParams& params);

  // A raw UPDATE of the Systems row: whatever key it holds becomes PREPARED, and is activated by
  // itself; the ACTIVE one is OK. The codes of ParseClusterKey where it holds none; nothing has
  // changed then.
  absl::Status TakeExternal(const KeyPolicy& policy, bool makes_room = false,
                            size_t keys_max = kStoredKeysMax, const std::string& found_by = {});
  // If a dump has put another cluster's key into the shared Systems row, writes the ACTIVE key into
  // a row of this cluster's own. Returns whether it did. TakeExternal also does this, and then
  // imports nothing. `seen`: a recent read, which usually makes a query unnecessary.
  absl::StatusOr<bool> LeaveForeignRow(const KeyRows& seen, const KeyPolicy& policy,
                                       std::string_view actor);

  // Decides the history's text, and what happens to an unknown key in the Systems row.
  enum class ReplaceReason : uint8_t {
    kImport,   // an operator brings the other members' key; an unknown key is overwritten
    kCaReset,  // an operator replaces a compromised CA; an unknown key is overwritten
    kRepair,   // a node repairs the table; an unknown key stays for TakeExternal
  };
  struct ReplaceParams {
    ClusterKeyRef key;
    int64_t retire_after_ms = 0;  // of the key that was ACTIVE
    std::string actor;
    std::optional<KeyId> replaces = std::nullopt;  // ROW_CHANGED unless this key is still ACTIVE
    uint64_t above = 0;                            // the new generation is higher than this
    bool has_own_row = false;                      // as in Restore
    // As in PrepareParams.
    std::function<absl::Status(const ClusterKey&)> before_row = nullptr;
    std::set<KeyId> known = {};  // as in Restore
    KeyProvenance provenance = {};
  };
  // Makes `key` the ACTIVE one at once, whatever it was here before, and writes it into the Systems
  // row. It waits for no member. `resumed`: it was ACTIVE already.
  absl::StatusOr<Prepared> Replace(const KeyPolicy& policy, ReplaceReason reason,
                                   const ReplaceParams& params);

  // Writes the member's own row.
  absl::Status Acknowledge(const KeyMember& member);
  // The same by somebody else, who has a signed answer of it: never adds a row, since a member
  // without one does not share this store.
  absl::Status Record(std::span<const KeyMember> members, std::optional<SqlTime> deadline = {});
  // It left or was forgotten: nobody waits for it any more. Whether it had a row.
  absl::StatusOr<bool> ForgetMember(std::string_view name);

  struct HeldKey {
    ClusterKeyRef key;
    KeyState state = KeyState::kActive;
    bool automatic = false;
  };
  // Mends the store from the keys that a node holds: adds those that a table which was set back
  // lacks, with their states; puts the value back into a row that has lost it; and the ACTIVE key
  // into a Systems row that is gone or holds no key. A key that is REMOVED there stays so
  // (KEY_RETURNS where the node seals with it). `retire_after_ms`: of the RETIRED ones that are
  // added. KEY_STATE: nothing is to be mended. `has_own_row`: the key belongs into the Systems row
  // with the cluster's name, even if that row is gone.
  // A new key in the Systems row stays there for TakeExternal. `known` names the former keys that
  // the node remembers, which are not new.
  absl::Status Restore(const KeyPolicy& policy, std::span<const HeldKey> held,
                       int64_t retire_after_ms, std::string_view actor, bool has_own_row = false,
                       std::set<KeyId> known = {});

  absl::StatusOr<std::vector<KeyEvent>> History(size_t limit);
  // Nothing if the database has none for this key.
  absl::StatusOr<std::optional<KeyProvenance>> ReadProvenance(KeyId id);
  // For a key that was made in another database. A stored provenance stays.
  absl::Status CopyProvenance(KeyId id, const KeyProvenance& provenance);

 private:
  using Change = std::function<absl::Status(key_steps::LockedKeyTable&)>;
  // Runs `change` under the row lock, between two calls of the hook. A retry runs it again.
  absl::Status Locked(const Change& change);
  template <typename T>
  absl::StatusOr<T> LockedForValue(
      const std::function<absl::StatusOr<T>(key_steps::LockedKeyTable&)>& change);
  absl::Status LockAndRunHook(SqlTransaction& transaction);

  const std::shared_ptr<Database> database_;
  const std::string cluster_;
  const Clock clock_;
  Hook hook_;
};

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_KEY_TABLE_H_
