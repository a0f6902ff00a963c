// The rows of the locks that the database grants (decision 0072), on a connection of their own.
//
// They are rows of ClusterKeyHistory with At = -3, so they need no new table or grant. No history
// shows them, and `sotto store copy` copies them. Each read and each write is one statement outside
// a transaction, so a client that freezes leaves no row locked.
//
//   Id          "server", "floor", or 32 hex digits of the SHA-256 of the lock's name
//   Action      "free", or "held " and the holder's ID
//   Actor       the member
//   Generation  the token
//   KeyId       the version
//   Detail      "WRITTEN_MS ACQUIRED_MS TTL_MS NAME". It is text, because the server adds the time.
//
// Threads: one at a time. Blocking: each statement takes up to 2 s. Errors: those of sql.h and
// of the owner check. A database that the cluster has left gives DB_READ_ONLY.
#ifndef SOTTO_STORE_TABLES_LEASE_ROWS_H_
#define SOTTO_STORE_TABLES_LEASE_ROWS_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/protocol/lease/row_values.h"
#include "store/sql/database.h"

namespace sotto {

class LeaseRows {
 public:
  // `database` is on a server. A read runs `check_owner` when it finds a new identity note.
  LeaseRows(std::shared_ptr<Database> database, std::string cluster, Database::Body check_owner);

  // It leaves the fields about the members and the other servers to the caller.
  absl::StatusOr<lease::RowSnapshot> Read(const lease::RowRead& read);
  // Returns whether the condition held, and the identity note is still the one that passed the
  // check. If none has passed, it reads first. While two earlier writes still hang on the server,
  // it sends no further one, and returns DB_TIMEOUT.
  absl::StatusOr<bool> Write(const lease::RowWrite& write);
  // The names in ClusterMembers.
  absl::StatusOr<std::set<std::string>> ReadMembers();
  void Disconnect() { connection_.reset(); }
  // As in Database. Any thread may call it.
  void StopLookUpWaits() { database_->StopLookUpWaits(); }

 private:
  absl::StatusOr<SqlResult> Run(const SqlStatement& statement);
  absl::StatusOr<SqlResult> RunRead(const lease::RowRead& read);
  absl::StatusOr<int64_t> CountHangingWrites();
  absl::StatusOr<bool> RunWrite(const SqlStatement& statement);

  const std::shared_ptr<Database> database_;
  const std::string cluster_;
  const Database::Body check_owner_;
  const std::string tag_;  // random; it marks this object's writes in the server's session list
  std::unique_ptr<SqlConnection> connection_;
  bool has_timed_out_ = false;  // since the last statement that succeeded
  bool may_have_hanging_writes_ = false;
  size_t held_rows_ = 0;                 // in the last scan
  std::optional<std::string> identity_;  // the note of the last check, unless that failed
};

// Returns a text that identifies the server's process, or an empty one if the server is read-only.
// It needs no table.
absl::StatusOr<std::string> ReadWritableServer(SqlConnection& connection, SqlTime deadline);
// Whether a snapshot's epoch comes from the server with that text.
bool IsEpochOfServer(std::string_view epoch, const std::string& server);

// For a cluster that has just got its first key: lets the database grant locks without the gate.
absl::Status AddLockServerRow(SqlTransaction& transaction, std::string_view cluster);
// Whether these are the columns At and Id of that row.
bool IsLockServerRow(const SqlValue& at, const SqlValue& id);
// Stops the database from granting and renewing locks.
absl::Status DeleteLockServerRow(SqlTransaction& transaction, std::string_view cluster);

struct LockRowsSummary {
  bool has_server_row = false;
  uint64_t highest_token = 0;  // an upper bound; 0 without any row
};
absl::StatusOr<LockRowsSummary> SummarizeLockRows(SqlTransaction& transaction,
                                                  std::string_view cluster);

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_LEASE_ROWS_H_
