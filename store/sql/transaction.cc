#include "store/sql/transaction.h"

#include <algorithm>

#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/sql/sql_internal.h"

namespace sotto {
namespace {

// Keeps a batch far below any server's packet limit.
constexpr size_t kDeferredMax = 64;

SqlResult CopyResult(const SqlResult& result) {
  SqlResult copy;
  copy.rows = result.rows;
  copy.changed = result.changed;
  return copy;
}

}  // namespace

SqlTime SqlTransaction::deadline() const {
  const SqlRoundTrip* round_trip = options_.round_trip;
  return round_trip == nullptr ? options_.deadline : round_trip->ForReply(options_.deadline);
}

absl::Status SqlTransaction::CheckOwner() {
  if (const auto check = std::exchange(options_.owner_check, nullptr)) owner_ = check(*this);
  return owner_;
}

absl::StatusOr<SqlResult> SqlTransaction::Run(std::string_view sql,
                                              std::span<const SqlParam> params) {
  if (can_batch() && sql.starts_with("SELECT")) {
    const SqlStatement select(std::string(sql), params);
    if (const SqlResult* result = FindPrefetched(select)) return CopyResult(*result);
    SqlReply reply = Send({select}, options_.may_commit_early);
    SOTTO_RETURN_IF_ERROR(reply.status);
    return std::move(reply.results.front());
  }
  SOTTO_RETURN_IF_ERROR(Flush());
  prefetched_.clear();
  has_written_ = true;
  const SqlTime sent = SqlTime::clock::now();
  absl::StatusOr<SqlResult> result = connection_.Run(sql, params, deadline());
  NoteReply(sent, result.status());
  return result;
}

void SqlTransaction::Prefetch(const std::vector<SqlStatement>& selects) {
  const auto is_known = [this](const SqlStatement& one) { return FindPrefetched(one) != nullptr; };
  if (!can_batch() || std::ranges::all_of(selects, is_known)) return;
  SqlReply reply = Send(selects, options_.may_commit_early);
  prefetch_failure_ = reply.status;
  for (size_t i = 0; i < reply.results.size(); ++i) {
    prefetched_.push_back({selects[i], std::move(reply.results[i])});
  }
}

absl::Status SqlTransaction::Defer(SqlStatement write) {
  if (!can_batch() || options_.mode == SqlMode::kRead) return Run(write).status();
  // No write is sent before the server is known to be writable.
  if (state_ != State::kOpen || deferred_.size() >= kDeferredMax) SOTTO_RETURN_IF_ERROR(Flush());
  prefetched_.clear();
  has_written_ = true;
  deferred_.push_back(std::move(write));
  return absl::OkStatus();
}

const SqlResult* SqlTransaction::FindPrefetched(const SqlStatement& select) const {
  const auto found = std::ranges::find(prefetched_, select, &Fetched::select);
  return found == prefetched_.end() ? nullptr : &found->result;
}

void SqlTransaction::NoteReply(SqlTime sent, const absl::Status& status) {
  const std::string code = ErrorCode(status);
  was_read_only_ |= code == codes::kDbReadOnly;
  // Other errors may follow a wait, which says nothing about the distance.
  const bool is_prompt =
      status.ok() || code == codes::kDbTableMissing || code == codes::kDbPermission;
  if (is_prompt && options_.round_trip != nullptr) {
    options_.round_trip->Add(SqlTime::clock::now() - sent);
  }
}

absl::Status SqlTransaction::Flush() {
  SOTTO_RETURN_IF_ERROR(failure_);
  if (state_ == State::kOpen && deferred_.empty()) return prefetch_failure_;
  return Send({}, /*may_commit=*/false).status;
}

SqlReply SqlTransaction::Send(const std::vector<SqlStatement>& selects, bool may_commit) {
  if (!failure_.ok()) return {{}, failure_};
  if (!prefetch_failure_.ok()) return {{}, prefetch_failure_};
  // This mode has no snapshot. A result from before a lock must not be used after it.
  if (options_.mode == SqlMode::kLocked) prefetched_.clear();
  SqlBatch batch;
  if (state_ == State::kOpen) {
    batch.statements = std::exchange(deferred_, {});
  } else {
    batch.begin = options_.mode;
    batch.commits = may_commit && state_ == State::kNotBegun;
    batch.statements.push_back(internal::ReadOnlyQuery(dialect()));
    for (const Fetched& earlier : read_early_) batch.statements.push_back(earlier.select);
  }
  const auto pending = std::ssize(batch.statements);
  batch.statements.insert(batch.statements.end(), selects.begin(), selects.end());

  const SqlTime sent = SqlTime::clock::now();
  SqlReply reply = connection_.RunBatch(batch, deadline());
  NoteReply(sent, reply.status);
  state_ = batch.commits && reply.status.ok() ? State::kCommittedEarly : State::kOpen;
  if (std::ssize(reply.results) < pending) {
    failure_ = reply.status;
  } else if (batch.begin) {
    failure_ = CheckBegin(reply);
  }
  if (!failure_.ok()) return {{}, failure_};
  reply.results.erase(reply.results.begin(), reply.results.begin() + pending);
  for (size_t i = 0; state_ == State::kCommittedEarly && i < selects.size(); ++i) {
    read_early_.push_back({selects[i], CopyResult(reply.results[i])});
  }
  return reply;
}

absl::Status SqlTransaction::CheckBegin(const SqlReply& reply) {
  is_server_read_only_ = internal::SaysReadOnly(reply.results.front());
  if (is_server_read_only_ && !options_.accepts_read_only) return internal::DbReadOnly(where());
  for (size_t i = 0; i < read_early_.size(); ++i) {
    if (read_early_[i].result.rows == reply.results[i + 1].rows) continue;
    return internal::DbError(absl::StatusCode::kAborted, codes::kDbConflict, where(),
                             "the rows changed while they were read");
  }
  return absl::OkStatus();
}

// A server that is demoted during a transaction may still commit it.
absl::Status SqlTransaction::CheckStillWritable() {
  const auto ask = [this]() -> absl::StatusOr<bool> {
    if (!can_batch()) return connection_.IsReadOnly(deadline());
    const SqlReply reply = Send({internal::ReadOnlyQuery(dialect())}, /*may_commit=*/false);
    SOTTO_RETURN_IF_ERROR(reply.status);
    return internal::SaysReadOnly(reply.results.front());
  };
  const absl::StatusOr<bool> is_read_only = ask();
  SOTTO_RETURN_IF_ERROR(failure_);
  // PostgreSQL rejects the query in an aborted transaction. Commit reports that case.
  if (!is_read_only.ok()) return connection_.IsUsable() ? absl::OkStatus() : is_read_only.status();
  return *is_read_only ? internal::DbReadOnly(where()) : absl::OkStatus();
}

absl::Status SqlTransaction::Execute(const std::function<absl::Status(SqlTransaction&)>& body) {
  if (!can_batch()) {
    state_ = State::kOpen;
    SOTTO_RETURN_IF_ERROR(connection_.Begin(options_.mode, deadline()));
    SOTTO_ASSIGN_OR_RETURN(is_server_read_only_, connection_.IsReadOnly(deadline()));
    if (is_server_read_only_ && !options_.accepts_read_only) return internal::DbReadOnly(where());
    SOTTO_RETURN_IF_ERROR(body(*this));
    return options_.mode == SqlMode::kRead ? absl::OkStatus() : CheckStillWritable();
  }
  const absl::Status status = body(*this);
  SOTTO_RETURN_IF_ERROR(failure_);
  SOTTO_RETURN_IF_ERROR(status);
  SOTTO_RETURN_IF_ERROR(prefetch_failure_);
  if (state_ == State::kNotBegun) return Send({}, options_.may_commit_early).status;
  return has_written_ && options_.mode != SqlMode::kRead ? CheckStillWritable() : absl::OkStatus();
}

absl::Status SqlTransaction::Commit() {
  return state_ == State::kOpen ? connection_.Commit(deadline()) : absl::OkStatus();
}

absl::Status SqlTransaction::Rollback(SqlTime until) {
  if (state_ != State::kOpen) return absl::OkStatus();
  return connection_.Rollback(std::max(until, deadline()));
}

}  // namespace sotto
