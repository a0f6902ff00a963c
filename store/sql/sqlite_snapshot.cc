#include "store/sql/sqlite_snapshot.h"

#include <sqlite3.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdint>
#include <memory>

#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_judge.h"

namespace sotto {
namespace {

using SnapshotHandle = std::unique_ptr<sqlite3, int (*)(sqlite3*)>;

constexpr int kBusyMs = 5'000;
constexpr size_t kHeaderBytes = 100;
// Two bytes of the header select the journal: 1 for a rollback journal, 2 for WAL.
constexpr size_t kJournalModeAt = 18;
// A hostile schema must not keep the check busy forever.
constexpr int kCheckStepsMax = 1'000'000'000;

SnapshotHandle Open(const std::string& path, int flags) {
  sqlite3* db = nullptr;
  const int rc = sqlite3_open_v2(path.c_str(), &db, flags, nullptr);
  SnapshotHandle handle(db, &sqlite3_close_v2);
  if (rc != SQLITE_OK) handle.reset();
  return handle;
}

absl::Status Corrupt(const std::string& why) {
  return CodedError(absl::StatusCode::kDataLoss, codes::kDbCorrupt,
                    "the database is damaged: " + why);
}

absl::Status CopyError(const std::string& path, int rc) {
  const std::string why = absl::StrCat(path, ": ", sqlite3_errstr(rc));
  if (rc == SQLITE_CORRUPT || rc == SQLITE_NOTADB) return Corrupt(why);
  if (rc == SQLITE_BUSY || rc == SQLITE_LOCKED) {
    return CodedError(absl::StatusCode::kUnavailable, codes::kDbLocked, why);
  }
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kDbUnreadable, why);
}

// The first column of the first row, or SQLite's error message.
std::string Ask(sqlite3* db, const char* sql) {
  sqlite3_stmt* statement = nullptr;
  const bool has_row = sqlite3_prepare_v2(db, sql, -1, &statement, nullptr) == SQLITE_OK &&
                       sqlite3_step(statement) == SQLITE_ROW;
  const unsigned char* text = has_row ? sqlite3_column_text(statement, 0) : nullptr;
  std::string answer = text != nullptr ? reinterpret_cast<const char*>(text) : sqlite3_errmsg(db);
  sqlite3_finalize(statement);
  return answer;
}

}  // namespace

absl::StatusOr<std::string> SnapshotSqlite(const std::string& path, size_t bytes_max) {
  struct stat info{};
  if (stat(path.c_str(), &info) != 0 && errno == ENOENT) {
    return CodedError(absl::StatusCode::kNotFound, codes::kDbMissing,
                      path + ": the database file does not exist");
  }
  if (static_cast<uint64_t>(info.st_size) > bytes_max) return FileTooLong(path, bytes_max);
  // A read-only connection would leave journal files behind when no other connection is open.
  const SnapshotHandle source = Open(path, SQLITE_OPEN_READWRITE);
  const SnapshotHandle copy = Open(":memory:", SQLITE_OPEN_READWRITE);
  if (source == nullptr || copy == nullptr) return CopyError(path, SQLITE_CANTOPEN);
  sqlite3_busy_timeout(source.get(), kBusyMs);
  sqlite3_backup* backup = sqlite3_backup_init(copy.get(), "main", source.get(), "main");
  if (backup == nullptr) return CopyError(path, sqlite3_errcode(copy.get()));
  int rc = sqlite3_backup_step(backup, -1);  // all pages in one read transaction
  sqlite3_backup_finish(backup);
  if (rc != SQLITE_DONE) return CopyError(path, rc);
  // Free pages can still contain destroyed keys.
  rc = sqlite3_exec(copy.get(), "PRAGMA temp_store = MEMORY; VACUUM", nullptr, nullptr, nullptr);
  if (rc != SQLITE_OK) return CopyError(path, rc);
  sqlite3_int64 size = 0;
  const std::unique_ptr<unsigned char, void (*)(void*)> bytes(
      sqlite3_serialize(copy.get(), "main", &size, 0), &sqlite3_free);
  if (bytes == nullptr) return CopyError(path, SQLITE_NOMEM);
  std::string image(reinterpret_cast<const char*>(bytes.get()), static_cast<size_t>(size));
  SOTTO_RETURN_IF_ERROR(WithContext(CheckSqliteImage(image), path));
  image.replace(kJournalModeAt, 2, "\2\2");
  return image;
}

absl::Status CheckSqliteImage(std::string image) {
  if (image.size() < kHeaderBytes) return Corrupt("it is too short");
  image.replace(kJournalModeAt, 2, "\1\1");  // a database in memory cannot use WAL
  const SnapshotHandle db = Open(":memory:", SQLITE_OPEN_READWRITE);
  const auto size = static_cast<sqlite3_int64>(image.size());
  if (db == nullptr ||
      sqlite3_deserialize(db.get(), "main", reinterpret_cast<unsigned char*>(image.data()), size,
                          size, SQLITE_DESERIALIZE_READONLY) != SQLITE_OK) {
    return Corrupt("SQLite cannot open it");
  }
  sqlite3_db_config(db.get(), SQLITE_DBCONFIG_DEFENSIVE, 1, nullptr);
  sqlite3_db_config(db.get(), SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0, nullptr);
  sqlite3_progress_handler(db.get(), kCheckStepsMax, [](void*) { return 1; }, nullptr);
  const std::string verdict = Ask(db.get(), "PRAGMA integrity_check(1)");
  if (verdict != "ok") return Corrupt(verdict);
  const std::string tables =
      Ask(db.get(), "SELECT count(*) FROM sqlite_master WHERE name = 'Systems' COLLATE NOCASE");
  return tables == "1" ? absl::OkStatus() : Corrupt("it has no Systems table");
}

}  // namespace sotto
