#include "store/sql/sqlite_sql.h"

#include <sqlite3.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/state_folder.h"
#include "store/sql/sql_internal.h"

namespace sotto {
namespace {

using internal::DbError;

// One row can be no longer than this for SQLite itself: room for a foreign row, not for a flood.
constexpr int kSqliteBytesMax = 1 << 20;
// A look at the clock each so many steps of SQLite's machine.
constexpr int kStepsBetweenLooks = 10'000;
// For this time after it has created a table, a connection postpones its optional checkpoints.
constexpr std::chrono::seconds kTableFillTime{10};

using Statement = std::unique_ptr<sqlite3_stmt, decltype(&sqlite3_finalize)>;
using Handle = std::unique_ptr<sqlite3, decltype(&sqlite3_close_v2)>;

// Which file this is, so that a replaced one is noticed.
struct FileId {
  dev_t device = 0;
  ino_t inode = 0;
  friend bool operator==(const FileId&, const FileId&) = default;
};

absl::Status MissingFile(const std::string& path) {
  return DbError(absl::StatusCode::kNotFound, codes::kDbMissing, path,
                 "the database file does not exist");
}

// An SQLite result to a status. `rc` is the extended code.
absl::Status FromSqlite(int rc, const std::string& path, const char* detail) {
  const std::string text = absl::StrCat(detail == nullptr ? sqlite3_errstr(rc) : detail);
  if (rc == SQLITE_CONSTRAINT_PRIMARYKEY || rc == SQLITE_CONSTRAINT_UNIQUE) {
    return DbError(absl::StatusCode::kAlreadyExists, codes::kDbDuplicate, path, text);
  }
  // SQLite reports an I/O error when the disk has no room for the WAL index.
  switch (rc == SQLITE_IOERR_SHMSIZE ? SQLITE_FULL : rc & 0xff) {
    case SQLITE_BUSY:
    case SQLITE_LOCKED:
    case SQLITE_PROTOCOL:
      return DbError(absl::StatusCode::kUnavailable, codes::kDbLocked, path,
                     "the database is locked by another process");
    case SQLITE_NOTADB:
      return DbError(absl::StatusCode::kDataLoss, codes::kDbNotADatabase, path,
                     "the file is not an SQLite database");
    case SQLITE_CORRUPT:
      return DbError(absl::StatusCode::kDataLoss, codes::kDbCorrupt, path,
                     absl::StrCat("the database is damaged: ", text));
    case SQLITE_READONLY:
      return DbError(absl::StatusCode::kPermissionDenied, codes::kDbReadOnly, path,
                     absl::StrCat("this user cannot write to the database: ", text));
    case SQLITE_FULL:
      return DbError(absl::StatusCode::kResourceExhausted, codes::kDbFull, path,
                     "no space is left for the database");
    case SQLITE_TOOBIG:
      return DbError(absl::StatusCode::kInvalidArgument, codes::kKeyTooLong, path,
                     "the row's value is longer than 1024 bytes");
    case SQLITE_INTERRUPT:
      return internal::DbTimeout(path, "running a statement");
    case SQLITE_PERM:
    case SQLITE_AUTH:
      return DbError(absl::StatusCode::kPermissionDenied, codes::kDbUnreadable, path, text);
    default:
      return DbError(absl::StatusCode::kUnavailable, codes::kDbUnavailable, path,
                     absl::StrCat(text, " (SQLite ", rc, ")"));
  }
}

// Before SQLite 3.51.3, a checkpoint that overlaps another connection's commit can corrupt the
// database (the "WAL-reset bug"). The write lock prevents the overlap, but a checkpoint that gets
// SQLITE_BUSY for this lock continues without it. Any other error ends the checkpoint.
struct StrictLockMethods : sqlite3_io_methods {
  explicit StrictLockMethods(const sqlite3_io_methods* methods)
      : sqlite3_io_methods(*methods), original(methods) {
    xShmLock = &Lock;
  }

  static int Lock(sqlite3_file* file, int offset, int count, int flags) {
    constexpr int kWriteLockOffset = 0;  // fixed by the WAL file format
    const auto* self = static_cast<const StrictLockMethods*>(file->pMethods);
    const int rc = self->original->xShmLock(file, offset, count, flags);
    return rc == SQLITE_BUSY && offset == kWriteLockOffset ? SQLITE_LOCKED : rc;
  }

  const sqlite3_io_methods* const original;
};

int TruncateLogUnderWriteLock(sqlite3* db) {
  sqlite3_file* file = nullptr;
  int rc = sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, &file);
  if (rc != SQLITE_OK) return rc;
  const StrictLockMethods methods(file->pMethods);
  file->pMethods = &methods;
  rc = sqlite3_wal_checkpoint_v2(db, "main", SQLITE_CHECKPOINT_TRUNCATE, nullptr, nullptr);
  file->pMethods = methods.original;
  return rc;
}

class SqliteConnection : public SqlConnection {
 public:
  SqliteConnection(const std::string& path, Handle db, FileId file)
      : path_(path), file_(file), db_(std::move(db)) {
    sqlite3_progress_handler(db_.get(), kStepsBetweenLooks, &SqliteConnection::IsLate, this);
    sqlite3_set_authorizer(db_.get(), &SqliteConnection::NoteAction, this);
    sqlite3_update_hook(db_.get(), &SqliteConnection::NoteRowChange, this);
  }

  // Settings that do not last in the file.
  absl::Status Configure() {
    sqlite3_limit(db_.get(), SQLITE_LIMIT_LENGTH, kSqliteBytesMax);
    // The caller's loop waits, with jitter and one deadline for the whole call.
    sqlite3_busy_timeout(db_.get(), 0);
    // Automatic checkpoints take no write lock. TruncateLog replaces them.
    sqlite3_wal_autocheckpoint(db_.get(), 0);
    // A key must not be used before it would survive the loss of power. Schemas of a foreign file
    // may not call functions with effects.
    SOTTO_RETURN_IF_ERROR(Execute("PRAGMA synchronous = FULL"));
    // A deleted key must not remain in a free page.
    SOTTO_RETURN_IF_ERROR(Execute("PRAGMA secure_delete = ON"));
    return Execute("PRAGMA trusted_schema = OFF");
  }

  absl::Status Execute(const char* sql) { return Run(sql, {}, SqlTime::max()).status(); }

  SqlDialect dialect() const override { return SqlDialect::kSqlite; }

  bool IsUsable() override {
    // Reading on from an unlinked file would show yesterday's key for ever.
    struct stat info {};
    return stat(path_.c_str(), &info) == 0 && file_ == FileId{info.st_dev, info.st_ino};
  }

  absl::StatusOr<SqlResult> Run(std::string_view sql, std::span<const SqlParam> params,
                                SqlTime deadline) override {
    deadline_ = deadline;
    sqlite3_stmt* raw = nullptr;
    int rc = sqlite3_prepare_v2(db_.get(), sql.data(), static_cast<int>(sql.size()), &raw, nullptr);
    const Statement statement(raw, &sqlite3_finalize);
    if (rc != SQLITE_OK) return LastError(rc);
    for (size_t i = 0; i < params.size(); ++i) {
      rc = Bind(raw, static_cast<int>(i) + 1, params[i]);
      if (rc != SQLITE_OK) return LastError(rc);
    }
    SqlResult result;
    while ((rc = sqlite3_step(raw)) == SQLITE_ROW) {
      SqlRow row;
      for (int column = 0; column < sqlite3_column_count(raw); ++column) {
        SOTTO_ASSIGN_OR_RETURN(SqlValue value, ValueAt(raw, column));
        row.push_back(std::move(value));
      }
      result.rows.push_back(std::move(row));
    }
    if (rc != SQLITE_DONE) return LastError(rc);
    result.changed = sqlite3_stmt_readonly(raw) != 0 ? 0 : sqlite3_changes(db_.get());
    if (sqlite3_get_autocommit(db_.get()) != 0) TruncateLog();
    return result;
  }

  absl::Status Begin(SqlMode mode, SqlTime deadline) override {
    return Run(mode == SqlMode::kRead ? "BEGIN" : "BEGIN IMMEDIATE", {}, deadline).status();
  }

  absl::Status Commit(SqlTime deadline) override { return Run("COMMIT", {}, deadline).status(); }

  absl::Status Rollback(SqlTime) override {
    // SQLite has rolled back by itself after some errors. This has to work past the deadline too.
    if (sqlite3_get_autocommit(db_.get()) != 0) return absl::OkStatus();
    return Execute("ROLLBACK");
  }

 private:
  // The write-ahead log keeps earlier versions of each page, including destroyed keys. Another
  // connection can block the truncation. The end of the next transaction then tries again.
  //
  // A first start fills its new tables in several transactions, and a truncation costs three
  // flushes. So for 10 s after a table's creation, only a transaction that may have replaced a key
  // truncates the log. A commit is durable without the truncation.
  void TruncateLog() {
    const int changes = sqlite3_total_changes(db_.get());
    if (changes == changes_at_truncation_) return;
    if (!may_log_old_key_ && std::chrono::steady_clock::now() < fills_tables_until_) return;
    if (TruncateLogUnderWriteLock(db_.get()) != SQLITE_OK) return;
    changes_at_truncation_ = changes;
    may_log_old_key_ = false;
  }

  // SQLite calls this for each action of a statement that it compiles, including those of triggers.
  static int NoteAction(void* connection, int action, const char* table, const char*, const char*,
                        const char*) {
    auto& self = *static_cast<SqliteConnection*>(connection);
    if (action == SQLITE_CREATE_TABLE) {
      self.fills_tables_until_ = std::chrono::steady_clock::now() + kTableFillTime;
    } else if (action == SQLITE_DELETE) {
      self.may_log_old_key_ = true;
    } else if (action == SQLITE_INSERT || action == SQLITE_UPDATE) {
      // The update hook misses ON CONFLICT REPLACE and WITHOUT ROWID tables, which another
      // program's Systems table may use.
      self.may_log_old_key_ |= sqlite3_stricmp(table, "Systems") == 0;
    }
    return SQLITE_OK;
  }

  // Only its execution shows whether an upsert changes a row.
  static void NoteRowChange(void* connection, int action, const char* /*database*/,
                            const char* table, sqlite3_int64 /*row*/) {
    if (action == SQLITE_INSERT || sqlite3_stricmp(table, "ClusterMembers") == 0) return;
    static_cast<SqliteConnection*>(connection)->may_log_old_key_ = true;
  }

  static int IsLate(void* self) {
    return std::chrono::steady_clock::now() > static_cast<SqliteConnection*>(self)->deadline_;
  }

  static int Bind(sqlite3_stmt* statement, int index, const SqlParam& param) {
    if (const auto* number = std::get_if<int64_t>(&param)) {
      return sqlite3_bind_int64(statement, index, *number);
    }
    if (const auto* text = std::get_if<std::string_view>(&param)) {
      return sqlite3_bind_text(statement, index, text->data(), static_cast<int>(text->size()),
                               SQLITE_STATIC);
    }
    return sqlite3_bind_null(statement, index);
  }

  absl::StatusOr<SqlValue> ValueAt(sqlite3_stmt* statement, int column) const {
    switch (sqlite3_column_type(statement, column)) {
      case SQLITE_NULL:
        return SqlValue();
      case SQLITE_INTEGER:
        return SqlValue(int64_t{sqlite3_column_int64(statement, column)});
      case SQLITE_FLOAT:
        return SqlValue(SqlOther{"real"});
      case SQLITE_BLOB:
        return SqlValue(SqlOther{"blob"});
      default:
        break;
    }
    const auto* text = reinterpret_cast<const char*>(sqlite3_column_text(statement, column));
    const auto size = static_cast<size_t>(sqlite3_column_bytes(statement, column));
    if (text == nullptr) return LastError(SQLITE_NOMEM);
    return SqlValue(std::string(text, size));
  }

  absl::Status LastError(int rc) const {
    const int extended = sqlite3_extended_errcode(db_.get());
    const char* text = sqlite3_errmsg(db_.get());
    // SQLite has no code of its own for this.
    constexpr std::string_view kNoTable = "no such table: ";
    if (const std::string_view message = text; message.starts_with(kNoTable)) {
      return DbError(
          absl::StatusCode::kNotFound, codes::kDbTableMissing, path_,
          absl::StrCat("the database has no table ", std::string(message.substr(kNoTable.size()))));
    }
    return FromSqlite(extended != SQLITE_OK ? extended : rc, path_, text);
  }

  const std::string path_;
  const FileId file_;
  SqlTime deadline_ = SqlTime::max();
  int changes_at_truncation_ = 0;
  bool may_log_old_key_ = false;  // a statement since that truncation can have replaced a key
  SqlTime fills_tables_until_;
  Handle db_;
};

class SqliteDriver : public SqlDriver {
 public:
  SqliteDriver(std::string path, std::optional<uid_t> also_owner, std::string vfs)
      : path_(std::move(path)),
        url_(absl::StrCat("sqlite:", path_)),
        also_owner_(also_owner),
        vfs_(std::move(vfs)) {}

  SqlDialect dialect() const override { return SqlDialect::kSqlite; }
  const std::string& display_url() const override { return url_; }

  absl::StatusOr<std::unique_ptr<SqlConnection>> Connect(bool may_create, SqlTime) override {
    SOTTO_RETURN_IF_ERROR(CheckFile(may_create));
    struct stat info {};
    if (stat(path_.c_str(), &info) != 0) return MissingFile(path_);
    sqlite3* raw = nullptr;
    const int rc = sqlite3_open_v2(
        path_.c_str(), &raw, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE,
        vfs_.empty() ? nullptr : vfs_.c_str());
    Handle db(raw, &sqlite3_close_v2);
    if (rc != SQLITE_OK) return FromSqlite(rc, path_, raw ? sqlite3_errmsg(raw) : nullptr);
    auto connection =
        std::make_unique<SqliteConnection>(path_, std::move(db), FileId{info.st_dev, info.st_ino});
    SOTTO_RETURN_IF_ERROR(connection->Configure());
    // Only for a file made here: the mode lasts in the file, and another program's is left alone.
    if (made_here_) SOTTO_RETURN_IF_ERROR(connection->Execute("PRAGMA journal_mode = WAL"));
    made_here_ = false;
    return connection;
  }

 private:
  // There, or made, and fit to hold a secret.
  absl::Status CheckFile(bool may_create) {
    if (access(path_.c_str(), F_OK) != 0) {
      if (errno == EACCES) {
        return DbError(absl::StatusCode::kPermissionDenied, codes::kDbUnreadable, path_,
                       "this user cannot access the directory of the database");
      }
      if (!may_create) return MissingFile(path_);
      SOTTO_RETURN_IF_ERROR(CreateFile());
    }
    CloseStateFolder(FolderOf(path_));
    const absl::Status rules = CheckSecretFile(path_, {.also_owner = also_owner_});
    if (ErrorCode(rules) == codes::kFileMissing) return MissingFile(path_);
    if (ErrorCode(rules) == codes::kFileUnreadable) {
      return DbError(absl::StatusCode::kPermissionDenied, codes::kDbUnreadable, path_,
                     "this user cannot read the database");
    }
    return rules;
  }

  // Made by us rather than by SQLite, so that no moment passes in which the file has the umask's
  // mode.
  absl::Status CreateFile() {
    const absl::Status made = AtomicCreate(path_, "", 0600);
    if (made.ok()) made_here_ = true;
    if (made.ok() || ErrorCode(made) == codes::kFileExists) return absl::OkStatus();
    if (ErrorCode(made) == codes::kDiskFull) {
      return DbError(absl::StatusCode::kResourceExhausted, codes::kDbFull, path_,
                     std::string(made.message()));
    }
    if (ErrorCode(made) == codes::kFileMissing) {
      return DbError(absl::StatusCode::kNotFound, codes::kDbMissing, path_,
                     "the directory of the database does not exist");
    }
    return DbError(absl::StatusCode::kPermissionDenied, codes::kDbReadOnly, path_,
                   "this user cannot create the database file");
  }

  const std::string path_;
  const std::string url_;
  const std::optional<uid_t> also_owner_;
  const std::string vfs_;
  bool made_here_ = false;  // and not yet in WAL mode
};

}  // namespace

std::unique_ptr<SqlDriver> MakeSqliteDriver(std::string path, std::optional<uid_t> also_owner,
                                            std::string vfs) {
  return std::make_unique<SqliteDriver>(std::move(path), also_owner, std::move(vfs));
}

}  // namespace sotto
