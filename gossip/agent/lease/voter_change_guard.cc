#include "gossip/agent/lease/voter_change_guard.h"

#include <algorithm>
#include <chrono>

#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/tables/lease_rows.h"

namespace sotto {

void VoterChangeGuard::Guard(VoterChange change, LeaseDriver::Done done,
                             const LeaseDriver::BeginChange& begin) {
  if (thread_.Post([this, change, done, begin] { CheckAndBegin(change, done, begin); })) return;
  begin(std::move(change), std::move(done));
}

std::string VoterChangeGuard::Transact(SqlMode mode, const Database::Body& body) {
  const absl::Status status =
      database_->Transact(mode, body, std::chrono::steady_clock::now() + std::chrono::seconds(2));
  // A cluster that lacks the table or the right to read it cannot have used database locks.
  const std::string code = ErrorCode(status);
  const bool has_no_rows = code == codes::kDbTableMissing || code == codes::kDbPermission;
  if (status.ok() || (mode == SqlMode::kRead && has_no_rows)) return "";
  std::string message(status.message());
  log_({LogLevel::kWarn, "lock_database_unchecked", {{"code", code}, {"message", message}}});
  return message;
}

void VoterChangeGuard::CheckAndBegin(VoterChange change, const LeaseDriver::Done& done,
                                     const LeaseDriver::BeginChange& begin) {
  LockRowsSummary rows;
  const std::string warning = Transact(SqlMode::kRead, [&](SqlTransaction& read) -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(rows, SummarizeLockRows(read, cluster_));
    return absl::OkStatus();
  });
  if (rows.has_server_row && !change.reset_token_floor) {
    return done(AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kLockResetNeeded,
                             "the voters were not changed, because the database grants this "
                             "cluster's locks. To return to voters, remove locks.granted_by from "
                             "every node, and run `sotto lock voters reset`"),
                {});
  }
  if (change.reset_token_floor) {
    change.reset_token_floor =
        std::max(*change.reset_token_floor, std::min(rows.highest_token, lease::kTokenFloorMax));
  }
  // The row is deleted after the reset, so a failed reset leaves the database's locks working.
  begin(std::move(change), [this, done, warning, has_row = rows.has_server_row](
                               const absl::Status& status, lease::Result result) {
    result.problem = warning;
    const bool is_in_force = status.ok() || result.outcome == lease::Outcome::kUnfinished;
    const auto finish = [this, done, status, result]() mutable {
      result.problem = Transact(SqlMode::kLocked, [this](SqlTransaction& transaction) {
        return DeleteLockServerRow(transaction, cluster_);
      });
      done(status, result);
    };
    if (!has_row || !is_in_force || !thread_.Post(finish)) done(status, result);
  });
}

}  // namespace sotto
