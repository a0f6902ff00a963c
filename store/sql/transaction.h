// One attempt at a transaction, in as few round trips as possible (decision 0017).
//
// On a server, BEGIN travels with the first SELECTs, and so does the COMMIT of a read. If the read
// then needs more rows, it begins again and checks that the earlier results still hold.
// The values of a SELECT become part of its text, so they must not be secret.
// Threads: one. Errors: as sql.h.
#ifndef SOTTO_STORE_SQL_TRANSACTION_H_
#define SOTTO_STORE_SQL_TRANSACTION_H_

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/sql/round_trip.h"
#include "store/sql/sql.h"

namespace sotto {

class SqlTransaction {
 public:
  // For a transaction that the caller begins and ends itself. It sends each statement at once.
  SqlTransaction(SqlConnection& connection, std::string_view where, SqlTime deadline,
                 bool may_have_committed)
      : connection_(connection),
        options_{.where = std::string(where),
                 .deadline = deadline,
                 .may_have_committed = may_have_committed},
        state_(State::kOpen) {}

  absl::StatusOr<SqlResult> Run(std::string_view sql, std::span<const SqlParam> params);
  absl::StatusOr<SqlResult> Run(std::string_view sql, std::initializer_list<SqlParam> params = {}) {
    return Run(sql, std::span<const SqlParam>(params.begin(), params.size()));
  }
  absl::StatusOr<SqlResult> Run(const SqlStatement& statement) {
    return Run(statement.sql(), statement.params());
  }
  // Runs the SELECTs in order, in one round trip. Run then returns their results or the error,
  // until the next write. It does nothing unless can_batch().
  void Prefetch(const std::vector<SqlStatement>& selects);
  // For a write whose result is not needed. It may be sent with a later statement, which then
  // reports its failure.
  absl::Status Defer(SqlStatement write);

  bool can_batch() const { return can_batch_; }
  SqlDialect dialect() const { return connection_.dialect(); }
  // The database's display URL, for messages.
  const std::string& where() const { return options_.where; }
  // The deadline of the next statement.
  SqlTime deadline() const;
  // The answer to an earlier COMMIT of this call was lost: what the body is about to do may be done
  // already, by itself.
  bool may_have_committed() const { return options_.may_have_committed; }
  // Whether a statement failed with DB_READ_ONLY, whatever error the body returns for that.
  bool was_read_only() const { return was_read_only_; }
  // Runs the database's owner check, once. Call it before using a cluster's rows.
  absl::Status CheckOwner();

 private:
  friend class Database;

  struct Options {
    SqlMode mode = SqlMode::kRead;
    std::string where;
    SqlTime deadline;
    SqlRoundTrip* round_trip = nullptr;  // null: the deadline is not extended
    bool may_have_committed = false;
    bool may_commit_early = false;
    bool accepts_read_only = false;
    std::function<absl::Status(SqlTransaction&)> owner_check = nullptr;  // null once it has run
  };
  enum class State : uint8_t { kNotBegun, kOpen, kCommittedEarly };
  struct Fetched {
    SqlStatement select;
    SqlResult result;
  };

  SqlTransaction(SqlConnection& connection, Options options)
      : connection_(connection), options_(std::move(options)), can_batch_(connection.CanBatch()) {}

  // Runs everything up to the COMMIT.
  absl::Status Execute(const std::function<absl::Status(SqlTransaction&)>& body);
  absl::Status Commit();
  absl::Status Rollback(SqlTime until);

  // One round trip, which also carries whatever is pending. Returns the results of `selects`.
  SqlReply Send(const std::vector<SqlStatement>& selects, bool may_commit);
  absl::Status Flush();
  absl::Status CheckBegin(const SqlReply& reply);
  absl::Status CheckStillWritable();
  void NoteReply(SqlTime sent, const absl::Status& status);
  const SqlResult* FindPrefetched(const SqlStatement& select) const;

  SqlConnection& connection_;
  Options options_;
  const bool can_batch_ = false;
  State state_ = State::kNotBegun;
  std::vector<Fetched> prefetched_;
  std::vector<Fetched> read_early_;  // the results before an early COMMIT
  std::vector<SqlStatement> deferred_;
  absl::Status failure_;  // of BEGIN or a deferred write; it ends the attempt
  absl::Status prefetch_failure_;
  absl::Status owner_;
  bool has_written_ = false;
  bool is_server_read_only_ = false;
  bool was_read_only_ = false;
};

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_TRANSACTION_H_
