#include "tests/sim/agent/system.h"

#include <sys/types.h>

#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/base/check.h"
#include "gossip/base/status_macros.h"
#include "gossip/protocol/rng.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/open_store.h"
#include "store/schema.h"
#include "store/sql/sqlite_sql.h"

namespace sotto::agent_sim {
namespace {

constexpr std::chrono::seconds kDeadline{600};

Rng& Random() {
  static Rng random(0);
  return random;
}

Storage*& CurrentStorage() {
  static Storage* storage = nullptr;
  return storage;
}

bool TakeWrite(Storage* storage) {
  if (storage == nullptr || storage->writes_left == Storage::kUnlimited) return true;
  if (storage->writes_left == 0) return false;
  --storage->writes_left;
  return true;
}

// Repeats the result of a SELECT until a write may have changed it. Most steps find the table
// unchanged, and parsing their statements would take half of a run's time.
class CachingConnection final : public SqlConnection {
 public:
  explicit CachingConnection(std::shared_ptr<SqlConnection> file) : file_(std::move(file)) {}

  SqlDialect dialect() const override { return SqlDialect::kSqlite; }
  bool IsUsable() override { return true; }

  absl::StatusOr<SqlResult> Run(std::string_view sql, std::span<const SqlParam> params,
                                SqlTime deadline) override {
    if (!sql.starts_with("SELECT")) {
      if (const auto mode = std::exchange(deferred_, std::nullopt)) {
        SOTTO_RETURN_IF_ERROR(file_->Begin(*mode, deadline));
      }
      std::erase_if(results_, [&](const auto& result) { return ShareATable(sql, result.first); });
      return file_->Run(sql, params, deadline);
    }
    std::string key(sql);
    for (const SqlParam& param : params) {
      key += '\n';
      if (const auto* text = std::get_if<std::string_view>(&param)) key += *text;
      if (const auto* number = std::get_if<int64_t>(&param)) absl::StrAppend(&key, *number);
    }
    auto found = results_.find(key);
    if (found == results_.end()) {
      SOTTO_ASSIGN_OR_RETURN(const SqlResult result, file_->Run(sql, params, deadline));
      found = results_.emplace(std::move(key), result.rows).first;
    }
    SqlResult result;
    result.rows = found->second;
    return result;
  }

  absl::Status Begin(SqlMode mode, SqlTime /*deadline*/) override {
    deferred_ = mode;
    return absl::OkStatus();
  }
  absl::Status Commit(SqlTime deadline) override {
    return std::exchange(deferred_, std::nullopt) ? absl::OkStatus() : file_->Commit(deadline);
  }
  absl::Status Rollback(SqlTime deadline) override {
    if (std::exchange(deferred_, std::nullopt)) return absl::OkStatus();
    results_.clear();
    return file_->Rollback(deadline);
  }

 private:
  // A write to any other table counts as a write to all.
  static bool ShareATable(std::string_view write, std::string_view read) {
    for (const char* table : {"ClusterMembers", "ClusterKeyHistory", "ClusterKeys", "Systems"}) {
      if (write.find(table) != std::string_view::npos)
        return read.find(table) != std::string_view::npos;
    }
    return true;
  }

  const std::shared_ptr<SqlConnection> file_;
  std::optional<SqlMode> deferred_;  // of a transaction that has not written yet
  std::map<std::string, std::vector<SqlRow>> results_;
};

// Hosts run one at a time, so those that share a file can also share its connection.
class Access final : public SqlConnection {
 public:
  Access(std::shared_ptr<SqlConnection> file, Storage* storage, bool is_local)
      : file_(std::move(file)), storage_(storage), is_local_(is_local) {}

  SqlDialect dialect() const override { return SqlDialect::kSqlite; }
  bool IsUsable() override { return true; }
  absl::StatusOr<SqlResult> Run(std::string_view sql, std::span<const SqlParam> params,
                                SqlTime deadline) override {
    return file_->Run(sql, params, deadline);
  }
  absl::Status Begin(SqlMode mode, SqlTime deadline) override {
    // Database would retry most other codes in real time.
    if (storage_->is_database_away) {
      return CodedError(absl::StatusCode::kUnavailable, "DB_HOST_UNKNOWN", "no address");
    }
    is_write_ = mode != SqlMode::kRead;
    if (is_write_ && storage_->is_database_read_only) {
      return CodedError(absl::StatusCode::kPermissionDenied, codes::kDbPermission,
                        "read-only role");
    }
    return file_->Begin(mode, deadline);
  }
  absl::Status Commit(SqlTime deadline) override {
    if (!is_write_ || !is_local_ || TakeWrite(storage_)) return file_->Commit(deadline);
    SOTTO_RETURN_IF_ERROR(file_->Rollback(deadline));
    return CodedError(absl::StatusCode::kResourceExhausted, "DB_FULL", "the disk is full");
  }
  absl::Status Rollback(SqlTime deadline) override { return file_->Rollback(deadline); }

 private:
  const std::shared_ptr<SqlConnection> file_;
  Storage* const storage_;
  const bool is_local_;
  bool is_write_ = false;
};

class AccessDriver final : public SqlDriver {
 public:
  AccessDriver(std::shared_ptr<SqlConnection> file, Storage* storage, bool is_local)
      : file_(std::move(file)), storage_(storage), is_local_(is_local) {}

  SqlDialect dialect() const override { return SqlDialect::kSqlite; }
  const std::string& display_url() const override { return url_; }
  absl::StatusOr<std::unique_ptr<SqlConnection>> Connect(bool /*may_create*/,
                                                         SqlTime /*deadline*/) override {
    return std::make_unique<Access>(file_, storage_, is_local_);
  }

 private:
  const std::shared_ptr<SqlConnection> file_;
  Storage* const storage_;
  const bool is_local_;
  const std::string url_ = "sqlite:keys.db";
};

}  // namespace

ssize_t SeededGetrandom(void* out, size_t size, unsigned flags) __asm__("__wrap_getrandom");
ssize_t SeededGetrandom(void* out, size_t size, unsigned /*flags*/) {
  for (uint8_t& byte : std::span(static_cast<uint8_t*>(out), size)) {
    byte = static_cast<uint8_t>(Random().Next());
  }
  return static_cast<ssize_t>(size);
}

int CountedFsync(int descriptor) __asm__("__wrap_fsync");
int CountedFsync(int /*descriptor*/) {
  if (TakeWrite(CurrentStorage())) return 0;
  errno = ENOSPC;
  return -1;
}

void SeedRandom(uint64_t seed) { Random() = Rng(seed); }

void WithOwnRandom(uint64_t seed, const std::function<void()>& work) {
  const Rng outer = std::exchange(Random(), Rng(seed));
  work();
  Random() = outer;
}

std::string MakeScratchDirectory() {
  std::string path = "/dev/shm/sotto-sim.XXXXXX";
  if (mkdtemp(path.data()) != nullptr) return path;
  path = "/tmp/sotto-sim.XXXXXX";
  SOTTO_CHECK(mkdtemp(path.data()) != nullptr);
  return path;
}

StorageScope::StorageScope(Storage* storage) : outer_(std::exchange(CurrentStorage(), storage)) {}

StorageScope::~StorageScope() { CurrentStorage() = outer_; }

absl::StatusOr<std::shared_ptr<SqlConnection>> OpenSqliteFile(const std::string& path) {
  static std::string empty_database;
  const bool is_new = AtomicCreate(path, empty_database, 0600).ok();
  SOTTO_ASSIGN_OR_RETURN(std::shared_ptr<SqlConnection> file,
                         MakeSqliteDriver(path, std::nullopt, "")->Connect(false, SqlTime::max()));
  // Between transactions the one file is complete, so a copy of the directory is a snapshot.
  for (const char* setting : {"PRAGMA synchronous = OFF", "PRAGMA journal_mode = MEMORY",
                              "PRAGMA locking_mode = EXCLUSIVE"}) {
    SOTTO_RETURN_IF_ERROR(file->Run(setting, {}, SqlTime::max()).status());
  }
  file = std::make_shared<CachingConnection>(std::move(file));
  if (!is_new || !empty_database.empty()) return file;
  Storage storage;
  const std::shared_ptr<Database> database = AccessDatabase(file, &storage, true);
  SOTTO_RETURN_IF_ERROR(CheckStore(*database, /*create=*/true));
  SOTTO_RETURN_IF_ERROR(EnsureSchema(*database, std::chrono::steady_clock::now() + kDeadline));
  SOTTO_ASSIGN_OR_RETURN(empty_database, ReadPlainFile(path, size_t{1} << 20));
  return file;
}

std::shared_ptr<Database> AccessDatabase(std::shared_ptr<SqlConnection> file, Storage* storage,
                                         bool is_local) {
  return std::make_shared<Database>(
      std::make_unique<AccessDriver>(std::move(file), storage, is_local), kDeadline, false);
}

}  // namespace sotto::agent_sim
