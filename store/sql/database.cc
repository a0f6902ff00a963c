#include "store/sql/database.h"

#include <algorithm>
#include <random>
#include <thread>
#include <utility>

#include "gossip/base/check.h"
#include "gossip/base/retry.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/sql/server_list.h"
#include "store/sql/sql_internal.h"

namespace sotto {
namespace {

using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;

constexpr milliseconds kRetryFirst{5};
constexpr milliseconds kRetryMax{100};
// For a ROLLBACK after a deadline has passed: the connection may still be good.
constexpr milliseconds kRollbackTime{200};
constexpr std::chrono::seconds kPrimarySearchInterval{3};

// Leaves room to extend a deadline of "never".
SqlTime Extendable(SqlTime deadline) {
  return std::min(deadline, SqlTime::max() - std::chrono::hours(24));
}

milliseconds Jittered(milliseconds base) {
  thread_local std::minstd_rand random(std::random_device{}());
  const auto half = base.count() / 2;
  return milliseconds(half + static_cast<int64_t>(random() % static_cast<uint64_t>(half + 1)));
}

// How much a failure tells about why a call did not get through; the last one of the highest rank
// is returned.
int RankOf(const absl::Status& status) {
  const std::string code = ErrorCode(status);
  if (code == codes::kDbLocked || code == codes::kDbConflict) return 3;
  if (code == codes::kDbTimeout) return 1;
  if (code == codes::kDbConnectionLost) return 2;
  return 3;
}

// A connection that closes at its first use after `epoch` has changed.
class RevocableConnection : public SqlConnection {
 public:
  RevocableConnection(std::unique_ptr<SqlConnection> inner, std::string_view where,
                      std::shared_ptr<const std::atomic<uint64_t>> epoch, uint64_t opened_in)
      : dialect_(inner->dialect()),
        closed_(internal::DbLost(where, "sotto closed it")),
        epoch_(std::move(epoch)),
        opened_in_(opened_in),
        inner_(std::move(inner)) {}

  SqlDialect dialect() const override { return dialect_; }
  bool IsUsable() override { return IsOpen() && inner_->IsUsable(); }
  absl::StatusOr<SqlResult> Run(std::string_view sql, std::span<const SqlParam> params,
                                SqlTime deadline) override {
    return IsOpen() ? inner_->Run(sql, params, deadline) : closed_;
  }
  absl::Status Begin(SqlMode mode, SqlTime deadline) override {
    return IsOpen() ? inner_->Begin(mode, deadline) : closed_;
  }
  absl::Status Commit(SqlTime deadline) override {
    return IsOpen() ? inner_->Commit(deadline) : closed_;
  }
  absl::Status Rollback(SqlTime deadline) override {
    return IsOpen() ? inner_->Rollback(deadline) : closed_;
  }
  absl::StatusOr<bool> IsReadOnly(SqlTime deadline) override {
    return IsOpen() ? inner_->IsReadOnly(deadline) : closed_;
  }
  bool CanBatch() const override { return inner_ != nullptr && inner_->CanBatch(); }
  SqlReply RunBatch(const SqlBatch& batch, SqlTime deadline) override {
    return IsOpen() ? inner_->RunBatch(batch, deadline) : SqlReply{{}, closed_};
  }
  absl::Status Listen(std::string_view channel, SqlTime deadline) override {
    return IsOpen() ? inner_->Listen(channel, deadline) : closed_;
  }
  absl::StatusOr<std::optional<SqlNotification>> WaitForNotification(SqlTime until,
                                                                     int wake_fd) override {
    return IsOpen() ? inner_->WaitForNotification(until, wake_fd) : closed_;
  }

 private:
  bool IsOpen() {
    if (*epoch_ != opened_in_) inner_.reset();
    return inner_ != nullptr;
  }

  const SqlDialect dialect_;
  const absl::Status closed_;
  const std::shared_ptr<const std::atomic<uint64_t>> epoch_;
  const uint64_t opened_in_;
  std::unique_ptr<SqlConnection> inner_;
};

}  // namespace

// One call's hold on the connection.
class Database::Turn {
 public:
  Turn(Database& database, SqlTime deadline) : database_(database) {
    std::unique_lock<std::mutex> lock(database_.mutex_);
    const auto place = database_.queue_.insert(database_.queue_.end(), this);
    const auto is_next = [&] { return !database_.is_taken_ && database_.queue_.front() == this; };
    // The estimate may rise during the wait.
    const auto until = [&] { return database_.round_trip_.ForAttempt(deadline); };
    while (!is_next() && Clock::now() < until()) database_.free_.wait_until(lock, until());
    is_mine_ = is_next();
    database_.queue_.erase(place);
    if (is_mine_) database_.is_taken_ = true;
  }
  ~Turn() {
    if (!is_mine_) return;
    {
      const std::lock_guard<std::mutex> lock(database_.mutex_);
      if (!database_.suspension_.ok()) database_.connection_.reset();
      database_.is_taken_ = false;
    }
    database_.free_.notify_all();
  }
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;

  bool is_mine() const { return is_mine_; }

 private:
  Database& database_;
  bool is_mine_ = false;
};

Database::Database(std::unique_ptr<SqlDriver> driver, milliseconds deadline, bool may_create,
                   bool is_deadline_strict)
    : driver_(std::move(driver)),
      default_deadline_(deadline),
      is_deadline_strict_(is_deadline_strict),
      may_create_(may_create) {
  SOTTO_CHECK(driver_ != nullptr);
}

absl::StatusOr<std::unique_ptr<SqlConnection>> Database::Connect(SqlTime deadline) {
  deadline = Extendable(deadline);
  const Turn turn(*this, deadline);  // the driver serves one call at a time
  if (!turn.is_mine()) return WhyBusy();
  const uint64_t epoch = *epoch_;
  SOTTO_RETURN_IF_ERROR(CheckNotSuspended());
  SOTTO_ASSIGN_OR_RETURN(auto connection, NewConnection(/*may_create=*/false, deadline));
  return std::make_unique<RevocableConnection>(std::move(connection), display_url(), epoch_, epoch);
}

void Database::Suspend(absl::Status reason) {
  SOTTO_CHECK(!reason.ok());
  const std::lock_guard lock(mutex_);
  suspension_ = std::move(reason);
  ++*epoch_;
  if (!is_taken_) connection_.reset();
}

void Database::Resume() {
  const std::lock_guard lock(mutex_);
  suspension_ = absl::OkStatus();
}

void Database::SetOwnerCheck(Body check) {
  const std::lock_guard lock(mutex_);
  owner_check_ = std::move(check);
}

absl::Status Database::CheckNotSuspended() {
  const std::lock_guard lock(mutex_);
  return suspension_;
}

bool IsServerDown(const absl::Status& status) {
  const std::string code = ErrorCode(status);
  return code == codes::kDbRefused || code == codes::kDbHostUnreachable;
}

// The call that holds the connection may be waiting for a server that is down.
absl::Status Database::WhyBusy() {
  const std::lock_guard lock(mutex_);
  if (IsServerDown(last_connect_)) return last_connect_;
  return internal::DbTimeout(display_url(),
                             "waiting for another request to release the connection");
}

absl::StatusOr<std::unique_ptr<SqlConnection>> Database::NewConnection(bool may_create,
                                                                       SqlTime deadline) {
  const LookUpScope scope(waits_for_first_look_up_.exchange(false), look_up_waits_.get_token());
  return driver_->Connect(may_create, round_trip_.ForReply(deadline));
}

absl::Status Database::Ready(SqlTime deadline) {
  SOTTO_RETURN_IF_ERROR(CheckNotSuspended());
  if (connection_ != nullptr && connection_->IsUsable()) return absl::OkStatus();
  connection_.reset();
  auto connection = NewConnection(may_create_, deadline);
  {
    const std::lock_guard lock(mutex_);
    last_connect_ = connection.status();
  }
  SOTTO_ASSIGN_OR_RETURN(connection_, std::move(connection));
  may_create_ = false;
  was_connected_ = true;
  return absl::OkStatus();
}

// No time limit ends a commit that waits, as for a synchronous standby, and the server keeps its
// connection after this node has closed it. Further commits would use up the server's connections.
// A server that hides its sessions must still get writes.
absl::Status Database::CheckNoCommitHangs(SqlTime deadline) {
  const char* const sql =
      dialect() == SqlDialect::kMysql
          ? "SELECT 1 FROM information_schema.processlist WHERE info = 'COMMIT' AND time >= 10"
          : "SELECT 1 FROM pg_stat_activity WHERE state = 'active' AND query = 'COMMIT' AND "
            "query_start < clock_timestamp() - INTERVAL '10 seconds'";
  const absl::StatusOr<SqlResult> hanging =
      connection_->Run(sql, {}, round_trip_.ForReply(deadline));
  if (!connection_->IsUsable()) return hanging.status();
  if (!hanging.ok() || hanging->rows.empty()) return absl::OkStatus();
  return internal::DbError(absl::StatusCode::kDeadlineExceeded, codes::kDbTimeout, display_url(),
                           "an earlier commit still hangs on the server. Check its synchronous "
                           "standby and its disk");
}

SqlTransaction::Options Database::OptionsFor(SqlMode mode, SqlTime deadline, bool is_new,
                                             const Attempt& previous) {
  const bool is_read = mode == SqlMode::kRead;
  const std::lock_guard lock(mutex_);
  return {.mode = mode,
          .where = display_url(),
          .deadline = deadline,
          .round_trip =
              dialect() != SqlDialect::kSqlite && !is_deadline_strict_ ? &round_trip_ : nullptr,
          .may_have_committed = previous.may_have_committed,
          // A retry keeps its snapshot, so busy rows cannot starve it.
          .may_commit_early = is_read && previous.status.ok(),
          // A demoted primary no longer receives changes, so reads must leave it too.
          .accepts_read_only = is_read && (is_new || Clock::now() < next_primary_search_),
          .owner_check = owner_check_};
}

Database::Attempt Database::Try(SqlMode mode, const Body& body, SqlTime deadline,
                                const Attempt& previous) {
  bool may_have_committed = previous.may_have_committed;
  size_t avoided = previous.servers_avoided;
  const bool is_new = connection_ == nullptr || !connection_->IsUsable();
  const SqlTime begun = Clock::now();
  absl::Status status = Ready(deadline);
  if (is_new && !is_deadline_strict_) deadline += Clock::now() - begun;
  const bool writes_to_server = mode != SqlMode::kRead && dialect() != SqlDialect::kSqlite;
  if (status.ok() && writes_to_server && may_commit_hang_) status = CheckNoCommitHangs(deadline);
  if (!status.ok()) return {status, may_have_committed, /*is_demoted=*/false, avoided};
  SqlTransaction transaction(*connection_, OptionsFor(mode, deadline, is_new, previous));
  status = transaction.Execute(body);
  if (is_new) {
    next_primary_search_ = transaction.is_server_read_only_
                               ? round_trip_.ForAttempt(Clock::now() + kPrimarySearchInterval)
                               : SqlTime();
  }
  if (status.ok()) status = CheckNotSuspended();
  if (status.ok()) {
    status = transaction.Commit();
    const std::string code = ErrorCode(status);
    const bool is_unanswered = code == codes::kDbConnectionLost || code == codes::kDbTimeout;
    if (writes_to_server && transaction.has_written_) may_commit_hang_ = is_unanswered;
    if (status.ok()) return {status, may_have_committed};
    may_have_committed |= is_unanswered;
  }
  const bool is_read_only = transaction.was_read_only() || ErrorCode(status) == codes::kDbReadOnly;
  // A server that was the primary when we came. Another one takes writes by now, behind the same
  // name or in the same list.
  bool is_demoted = is_read_only && !is_new;
  // A server can claim to be writable and still refuse writes, for example behind a proxy.
  if (is_read_only && is_new && mode != SqlMode::kRead) {
    is_demoted = avoided++ < driver_->AvoidLastServer();
  }
  if (is_demoted) ++*epoch_;
  // A server may end a session and answer the body with something else first.
  if (is_demoted || !transaction.Rollback(Clock::now() + kRollbackTime).ok()) {
    connection_.reset();
  }
  return {status, may_have_committed, is_demoted, avoided};
}

bool Database::IsWorthRetrying(const absl::Status& status) const {
  if (IsRetryable(status, RetryWithin::kTransaction)) return true;
  // A server that restarts. Before the first connection it is more likely a wrong address.
  return was_connected_ && IsServerDown(status);
}

absl::Status Database::Transact(SqlMode mode, const Body& body, SqlTime deadline) {
  deadline = Extendable(deadline);
  const Turn turn(*this, deadline);
  if (!turn.is_mine()) return WhyBusy();
  milliseconds pause = kRetryFirst;
  Attempt attempt;
  absl::Status telling;  // OK: none so far
  while (true) {
    attempt = Try(mode, body, deadline, attempt);
    if (attempt.status.ok()) return attempt.status;
    const bool is_best = telling.ok() || RankOf(attempt.status) >= RankOf(telling);
    if (is_best) telling = attempt.status;
    const SqlTime now = Clock::now();
    const SqlTime end = IsServerDown(attempt.status) ? deadline : round_trip_.ForAttempt(deadline);
    if (now >= end) return telling;
    if (!attempt.is_demoted && !IsWorthRetrying(attempt.status)) {
      return ErrorCode(attempt.status) == codes::kDbTimeout ? telling : attempt.status;
    }
    const auto left = std::chrono::ceil<milliseconds>(end - now);
    std::this_thread::sleep_for(std::min(Jittered(pause), left));
    pause = std::min(pause * 2, kRetryMax);
  }
}

}  // namespace sotto
