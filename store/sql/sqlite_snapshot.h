// Copies an SQLite database that is in use, including the transactions in its write-ahead log.
//
// Threads: no state; calls block on the disk.
#ifndef SOTTO_STORE_SQL_SQLITE_SNAPSHOT_H_
#define SOTTO_STORE_SQL_SQLITE_SNAPSHOT_H_

#include <cstddef>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace sotto {

// The bytes of a database file in WAL mode, with the content of `path` at one moment and without
// deleted rows. DB_MISSING, DB_UNREADABLE, DB_LOCKED, DB_CORRUPT; FILE_TOO_LONG above `bytes_max`.
absl::StatusOr<std::string> SnapshotSqlite(const std::string& path, size_t bytes_max);

// Whether untrusted bytes are an intact database with a Systems table. DB_CORRUPT.
absl::Status CheckSqliteImage(std::string image);

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_SQLITE_SNAPSHOT_H_
