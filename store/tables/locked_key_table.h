// A cluster's key table in a transaction that holds its lock. It has the writes and checks that the
// steps of key_rotation.h, key_import.h and key_repair.h share.
//
// Ownership: it borrows its arguments for one attempt of the transaction.
// Threads: as the transaction. Errors: see key_table.h.
#ifndef SOTTO_STORE_TABLES_LOCKED_KEY_TABLE_H_
#define SOTTO_STORE_TABLES_LOCKED_KEY_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "store/sql/database.h"
#include "store/tables/key_rows.h"

namespace sotto::key_steps {

// Frames that were encrypted with a retired key can be in flight for this long.
inline constexpr int64_t kFlightMs = 2'000;

class LockedKeyTable {
 public:
  // `rows` were read in `sql` with the lock.
  LockedKeyTable(SqlTransaction& sql, ClusterRows& rows, const std::string& cluster,
                 const std::function<int64_t()>& clock)
      : sql_(sql), rows_(rows), cluster_(cluster), clock_(clock) {}

  SqlTransaction& sql() { return sql_; }
  ClusterRows& rows() { return rows_; }
  const std::string& cluster() const { return cluster_; }
  int64_t Now() const { return clock_(); }

  // Null if rows() has no such generation.
  KeyRow* Find(uint64_t generation);
  // Inserts or overwrites the key's row in the database. It does not change rows().
  absl::Status Write(const KeyRow& key);
  // Changes `key` and writes it. The value of a REMOVED key is wiped.
  absl::Status SetState(KeyRow* key, KeyState state);
  // Wipes old keys until there are fewer than `keys_max`. Keys that no member uses go first.
  absl::Status MakeRoom(std::string_view actor, size_t keys_max);

  // Adds an event to the history, and notifies the listeners (PostgreSQL).
  absl::Status Note(std::string_view actor, std::string_view action, const KeyRow& key,
                    std::string_view detail);
  // Call it before `key` is retired or removed in favor of another key.
  absl::Status NoteIfManualKeySkipped(const KeyRow& key, std::string_view actor, int64_t now_ms);
  // Does nothing if the provenance has no reason.
  absl::Status RecordProvenance(const KeyRow& key, KeyProvenance provenance);

 private:
  SqlTransaction& sql_;
  ClusterRows& rows_;
  const std::string& cluster_;
  const std::function<int64_t()>& clock_;
};

// Succeeds if the table is well formed and has one ACTIVE key, and the Systems row is readable.
absl::Status CheckUsable(const KeyRows& rows);
// KEY_ROLLBACK if the table is older than a key that this node has used.
absl::Status CheckNotBehind(const KeyRows& rows, const KeyPolicy& policy);
// KEY_IN_USE if a member encrypts with `key`, which can happen while it is still PREPARED.
absl::Status CheckUnused(const ClusterRows& rows, const KeyRow& key);
// Whether the Systems row holds a current key, or a new one that TakeExternal would import.
// The keys in `former` are not new.
bool HasUsableRow(const KeyRows& rows, std::string_view cluster, const KeyPolicy& policy,
                  const std::set<KeyId>& former = {});

// A FAILED_PRECONDITION error.
absl::Status Forbidden(std::string_view code, const std::string& message);
// The key's generation and fingerprint, for a message.
std::string NameOf(const KeyRow& key);

}  // namespace sotto::key_steps

#endif  // SOTTO_STORE_TABLES_LOCKED_KEY_TABLE_H_
