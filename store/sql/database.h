// A database that is there as long as the process is: connects when it is first needed, again after
// a connection was lost, and runs transactions that are repeated until they are through.
//
// Threads: safe; transactions run on one connection, in the order of their calls.
// Blocking: never on a node's strand. Each call ends by its deadline, its pauses included; only a
// lock of SQLite's own disk calls can hold it longer. Unless deadlines are strict, connecting is
// not charged to them, and the distance to a server extends them (round_trip.h).
// Errors: those of sql.h; whatever the body returns. DB_LOCKED, DB_CONFLICT, DB_CONNECTION_LOST,
// DB_TOO_MANY_CLIENTS, and DB_REFUSED once there was a connection, are tried again after short
// pauses with jitter; at the deadline the most telling of them is returned. So is DB_READ_ONLY on a
// connection from before: it is given up, and a new one may lead to the new primary.
// If that one refuses the write too, each other listed server is tried once.
// After a commit without an answer, writes fail with DB_TIMEOUT while one hangs on the server.
// Nothing is written to a read-only server. Reads use one only while no primary is found.
#ifndef SOTTO_STORE_SQL_DATABASE_H_
#define SOTTO_STORE_SQL_DATABASE_H_

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <type_traits>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/sql/round_trip.h"
#include "store/sql/sql.h"
#include "store/sql/transaction.h"

namespace sotto {

// Whether the error says that no server accepts connections.
bool IsServerDown(const absl::Status& status);

class Database {
 public:
  // Called once for each attempt, so it starts from nothing each time; an error rolls back.
  using Body = std::function<absl::Status(SqlTransaction&)>;

  // `deadline`: of calls that name none. `may_create`: as SqlDriver::Connect, for the first
  // connection alone; a database that goes away at run time is never made anew.
  Database(std::unique_ptr<SqlDriver> driver, std::chrono::milliseconds deadline, bool may_create,
           bool is_deadline_strict = false);
  Database(const Database&) = delete;
  Database& operator=(const Database&) = delete;

  SqlDialect dialect() const { return driver_->dialect(); }
  const std::string& display_url() const { return driver_->display_url(); }
  // Zero for SQLite, for strict deadlines, and before the first reply.
  SqlTime::duration round_trip() const { return round_trip_.estimate(); }

  absl::Status Transact(SqlMode mode, const Body& body) {
    return Transact(mode, body, std::chrono::steady_clock::now() + default_deadline_);
  }
  absl::Status Transact(SqlMode mode, const Body& body, SqlTime deadline);

  // A connection of the caller's own, for Listen. One attempt. It closes at its next use after
  // this object has left the server.
  absl::StatusOr<std::unique_ptr<SqlConnection>> Connect(SqlTime deadline);

  // Closes the connections, and makes every call fail with `reason` until Resume. It does not wait
  // for a running transaction, which is rolled back unless it is already committing.
  void Suspend(absl::Status reason);
  void Resume();

  // The first connection waits past its deadline for a slow name server, because a start has no
  // earlier answer (server_list.h). This turns that off, for a caller that can do without.
  void SkipFirstLookUpWait() { waits_for_first_look_up_ = false; }
  // For a stop: running and later calls no longer wait for a slow name server.
  void StopLookUpWaits() { look_up_waits_.request_stop(); }

  // `check` fails if the rows belong to another cluster. Without one, all rows are accepted.
  void SetOwnerCheck(Body check);

 private:
  class Turn;
  struct Attempt {
    absl::Status status;
    bool may_have_committed = false;
    bool is_demoted = false;     // the server takes no writes any more, and was given up
    size_t servers_avoided = 0;  // in this call so far
  };

  absl::Status CheckNotSuspended();
  absl::Status WhyBusy();
  absl::StatusOr<std::unique_ptr<SqlConnection>> NewConnection(bool may_create, SqlTime deadline);
  absl::Status Ready(SqlTime deadline);
  absl::Status CheckNoCommitHangs(SqlTime deadline);
  SqlTransaction::Options OptionsFor(SqlMode mode, SqlTime deadline, bool is_new,
                                     const Attempt& previous);
  Attempt Try(SqlMode mode, const Body& body, SqlTime deadline, const Attempt& previous);
  bool IsWorthRetrying(const absl::Status& status) const;

  const std::unique_ptr<SqlDriver> driver_;
  const std::chrono::milliseconds default_deadline_;
  const bool is_deadline_strict_;
  SqlRoundTrip round_trip_;
  std::atomic<bool> waits_for_first_look_up_ = true;
  std::stop_source look_up_waits_;
  // Incremented to close the connections that Connect has returned.
  const std::shared_ptr<std::atomic<uint64_t>> epoch_ = std::make_shared<std::atomic<uint64_t>>(0);
  std::mutex mutex_;  // guards queue_, is_taken_, suspension_, last_connect_ and owner_check_
  std::condition_variable free_;
  std::list<const Turn*> queue_;  // the calls that wait
  bool is_taken_ = false;
  absl::Status suspension_;
  absl::Status last_connect_;
  Body owner_check_;
  // What follows belongs to the call whose turn it is.
  std::unique_ptr<SqlConnection> connection_;
  bool may_create_;
  bool was_connected_ = false;
  bool may_commit_hang_ = false;  // the last commit of a write got no answer
  SqlTime next_primary_search_;   // until then, reads stay on a read-only server
};

// As Database::Transact, for a body that returns a StatusOr. Returns the value of the attempt that
// has committed.
template <typename Body>
auto TransactForValue(Database& database, SqlMode mode, const Body& body,
                      std::optional<SqlTime> deadline = {}) {
  std::invoke_result_t<Body, SqlTransaction&> value;
  const auto keep = [&](SqlTransaction& transaction) {
    return (value = body(transaction)).status();
  };
  const absl::Status status =
      deadline ? database.Transact(mode, keep, *deadline) : database.Transact(mode, keep);
  if (!status.ok()) value = status;
  return value;
}

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_DATABASE_H_
