// The rows of a cluster's keys in a transaction: ClusterKeys, ClusterMembers, ClusterKeyHistory,
// and the Systems row in use. What may be done with them is key_table.h's business.
//
// Rows that are not as we write them are never followed: an unreadable one is left out and
// reported. Threads: as the transaction. Errors: as sql.h and systems_rows.h.
#ifndef SOTTO_STORE_TABLES_KEY_ROWS_H_
#define SOTTO_STORE_TABLES_KEY_ROWS_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/keyring.h"
#include "store/cluster_key.h"
#include "store/sql/database.h"
#include "store/tables/key_provenance.h"

namespace sotto {

// That are not REMOVED: in a store that several hosts use, since all of them enforce this
// limit; and in one of a single host's own, into which others' keys come, too.
inline constexpr size_t kStoredKeysMax = 4;
inline constexpr size_t kOwnStoredKeysMax = 8;

// The actor of a key that a member handed over.
inline constexpr char kActorMember[] = "a member";
// The actor of the key that `sotto ca rotate --compromised` writes.
inline constexpr char kActorCaReset[] = "ca rotate";
// The actor of a key that was found in the Systems row.
inline constexpr char kActorExternal[] = "external";
// The actor of the keys that `node` writes in an automatic repair.
std::string RepairActor(std::string_view node);

// How a key came into the table. The column Actor stores it, so the texts above must not change.
enum class KeyOrigin : uint8_t {
  kLocal,  // a command, the schedule or the first start
  kMember,
  kCaReset,
  kSystemsRow,
  kRepair,
};

enum class KeyState : uint8_t { kPrepared, kActive, kRetired, kRemoved };
// "PREPARED", as it stands in the table.
std::string_view ToString(KeyState state);
std::optional<KeyState> ParseKeyState(std::string_view text);

// One row of ClusterKeys.
struct KeyRow {
  uint64_t generation = 0;
  KeyId id;
  KeyState state = KeyState::kPrepared;
  std::string value;  // as in Systems: base64, or wrapped; empty once REMOVED
  int64_t created_ms = 0, activated_ms = 0, retire_at_ms = 0;
  std::string actor;       // who made it, for display; decisions use origin()
  bool automatic = false;  // activated by the leader as soon as all living members hold it

  KeyOrigin origin() const;
  bool operator==(const KeyRow&) const = default;
};

// One row of ClusterMembers: what a member last said of itself.
struct KeyMember {
  std::string name;
  std::optional<uint64_t> held;     // the newest generation that it can open
  std::optional<uint64_t> sealing;  // the generation that it seals with
  std::string trouble;              // the code that keeps it from a newer key; or empty
  int64_t last_seen_ms = 0;

  bool operator==(const KeyMember&) const = default;
};

// Selects member rows by primary key, so the cost does not depend on the table's size.
struct MemberQuery {
  // The most names in one statement. PostgreSQL would scan the table for a longer list.
  static constexpr size_t kNamesPerStatement = 8;

  bool all = false;      // every row; the other fields are then ignored
  size_t page_rows = 0;  // this many rows that follow `after` in the server's order
  std::string after = {};
  std::set<std::string, std::less<>> names = {};
};

// All of one moment. Its values are overwritten when it goes.
// It may have only some member rows. A decision that needs all of them takes ClusterRows.
struct KeyRows {
  std::string row;                    // the name of the Systems row in use
  std::string value;                  // what it holds; empty where `row_status` is not OK
  absl::Status row_status;            // KEY_MISSING, KEY_ROW_TYPE, …
  std::vector<KeyRow> keys;           // oldest first
  std::string moved_to;               // the store that took over; empty: none
  std::string malformed;              // a row of ours that is unreadable, and left out; or empty
  bool has_own_row_marker = false;    // see order_rows.h
  std::string labels;                 // encoded and not yet verified (order_rows.h); or empty
                                      // Not where the rows were locked:
  std::string foreign_row;            // the name of a row in Systems that is not ours; empty: none
  std::vector<std::string> same_key;  // other clusters here whose ACTIVE key is this one's

  KeyRows() = default;
  ~KeyRows();
  KeyRows(KeyRows&&) = default;
  KeyRows& operator=(KeyRows&& other) noexcept;
  KeyRows& operator=(const KeyRows&) = delete;

  const KeyRow* active() const;
  // The newest PREPARED one that is newer than the ACTIVE one; null if none.
  const KeyRow* next() const;
  // The next key if there is one, and otherwise the active one.
  const KeyRow* newest_usable() const { return next() != nullptr ? next() : active(); }
  const KeyRow* Find(uint64_t generation) const;
  const KeyRow* Find(KeyId id) const;          // removed ones too
  const KeyRow* FindLive(KeyId id) const;      // not REMOVED
  const KeyRow* FindUpcoming(KeyId id) const;  // PREPARED, and newer than the ACTIVE one
  uint64_t newest() const;                     // the highest generation, removed ones too; 0: none

  // The member rows that were read, sorted by name. A missing name proves nothing.
  const std::vector<KeyMember>& seen_members() const { return members; }
  // Nothing if the read did not cover this name. Null if the table has no such row.
  std::optional<const KeyMember*> LookUpMember(std::string_view name) const;
  bool has_all_members() const { return coverage.is_complete; }
  // The names that were looked up, whether or not they have a row.
  const std::set<std::string, std::less<>>& asked_names() const { return coverage.names; }
  // MemberQuery::after for the next page. Empty at the end of the table.
  const std::string& next_page() const { return coverage.next_page; }
  // The part of ReadKeyRows that reads ClusterMembers.
  absl::Status ReadMembers(SqlTransaction& transaction, std::string_view cluster,
                           const MemberQuery& query);

 protected:
  struct Coverage {
    bool is_complete = false;
    std::set<std::string, std::less<>> names;  // looked up, whether or not they have a row
    std::string next_page;
  };

  KeyRows(const KeyRows&) = default;

  std::vector<KeyMember> members;  // sorted by name
  Coverage coverage;
};

// KeyRows with every member row.
struct ClusterRows : KeyRows {
  ClusterRows() { coverage.is_complete = true; }
  ClusterRows(ClusterRows&&) = default;
  ClusterRows& operator=(ClusterRows&&) = default;
  // A copy of `rows`, or nothing if they may lack a member row.
  static std::optional<ClusterRows> IfComplete(const KeyRows& rows);

  using KeyRows::members;
  const KeyMember* FindMember(std::string_view name) const;
  // Members with another store: what their rows here say came with a copy, or was left behind.
  void DropMembers(const std::set<std::string>& names);

 private:
  explicit ClusterRows(const KeyRows& rows) : KeyRows(rows) {}
};

// Who does not seal with a key newer than `generation`, as far as its record says; by name.
std::vector<std::string> NeededBy(const ClusterRows& rows, uint64_t generation);

// If `rows` fell back to the shared Systems row, reports the cluster's own row as missing instead.
// The shared row may hold the key of another cluster or program.
void RequireOwnRow(std::string_view cluster, KeyRows* rows);

// STORE_MOVED: the keys are changed in another store by now.
absl::Status CheckNotMoved(const KeyRows& rows);
// KEY_TABLE_MALFORMED.
absl::Status CheckWellFormed(const KeyRows& rows);

// KEY_RING_FULL: `keys_max` keys are not REMOVED; the message says who is in the way.
absl::Status CheckRoom(const ClusterRows& rows, size_t keys_max = kStoredKeysMax);

// Whether the table was set back: its ACTIVE key is older than `generation_seen`, and that one is
// not PREPARED either (a member may seal a moment before the table says so).
bool IsBehind(const KeyRows& rows, uint64_t generation_seen);
absl::Status Rollback(const KeyRows& rows, uint64_t generation_seen);

struct KeyEvent {
  int64_t at_ms = 0;
  std::string actor, action, detail;
  uint64_t generation = 0;
  KeyId id;
  // ReadKeyEvents sets it for the events that add a key to the table.
  std::optional<KeyProvenance> provenance = {};
};

// The channel of NOTIFY (PostgreSQL) on which changes are told; its payload is the cluster's name.
inline constexpr std::string_view kKeysChannel = "sotto_keys";

// All rows of the cluster, locked or not. Without `tables`, for a store that no node has used yet:
// what Systems holds.
absl::StatusOr<ClusterRows> ReadKeyRows(SqlTransaction& transaction, std::string_view cluster,
                                        bool lock, bool tables = true);
// The same with only the member rows that `members` selects.
absl::StatusOr<KeyRows> ReadKeyRowsWith(SqlTransaction& transaction, std::string_view cluster,
                                        const MemberQuery& members, bool lock, bool tables = true);
// Tells those who listen once the transaction is committed. Nothing on databases without NOTIFY.
absl::Status NotifyKeys(SqlTransaction& transaction, std::string_view cluster);
// Only the Systems row in use and the keys, without a lock or the owner check.
absl::StatusOr<KeyRows> ReadKeysOnly(SqlTransaction& transaction, std::string_view cluster);
absl::Status InsertKeyRow(SqlTransaction& transaction, std::string_view cluster, const KeyRow& row);
absl::Status DeleteKeyRow(SqlTransaction& transaction, std::string_view cluster,
                          uint64_t generation);
absl::Status WriteKeyMember(SqlTransaction& transaction, std::string_view cluster,
                            const KeyMember& member);
absl::Status InsertKeyEvent(SqlTransaction& transaction, std::string_view cluster,
                            const KeyEvent& event);
absl::StatusOr<std::vector<KeyEvent>> ReadKeyEvents(SqlTransaction& transaction,
                                                    std::string_view cluster, size_t limit);
absl::Status SetKeyValue(SqlTransaction& transaction, std::string_view cluster, uint64_t generation,
                         std::string_view value);

// The key of a row, checked against the row's own words: generation and id.
//   the codes of ParseClusterKey but KEY_ROLLBACK, and KEY_CORRUPT where row and value disagree. A
//   plain value is KEY_PLAIN_REFUSED here as in Systems: who can write the database must not choose
//   the key through another table.
absl::StatusOr<ClusterKeyRef> KeyOfRow(const KeyRow& row, std::string_view cluster,
                                       const KeyPolicy& policy);

// What the Systems row holds, beside what the table says.
struct SystemsKey {
  ClusterKeyRef key;              // new to the table; null where it is known
  const KeyRow* known = nullptr;  // the ACTIVE or a PREPARED one
};
// `rows.row_status` is OK. The codes of ParseClusterKey but KEY_ROLLBACK; KEY_RETURNS: a retired or
// removed key; KEY_ID_COLLISION: another key with the id of a known one.
absl::StatusOr<SystemsKey> KeyInSystems(const KeyRows& rows, std::string_view cluster,
                                        const KeyPolicy& policy);

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_KEY_ROWS_H_
