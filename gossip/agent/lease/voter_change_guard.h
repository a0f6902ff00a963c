// Prevents naming voters while the database may grant locks (decision 0072).
//
// `voters set` is refused while the server row exists. `voters reset` raises its floor above the
// database's tokens, and deletes that row. An unreachable database only gives a warning.
// Threads: safe; the statements run on its own thread. Errors: LOCK_RESET_NEEDED.
#ifndef SOTTO_GOSSIP_AGENT_LEASE_VOTER_CHANGE_GUARD_H_
#define SOTTO_GOSSIP_AGENT_LEASE_VOTER_CHANGE_GUARD_H_

#include <memory>
#include <string>
#include <utility>

#include "gossip/base/worker_pool.h"
#include "gossip/lease/lease_driver.h"
#include "sotto/log.h"
#include "store/sql/database.h"

namespace sotto {

class VoterChangeGuard {
 public:
  VoterChangeGuard(std::shared_ptr<Database> database, std::string cluster, LogSink log)
      : database_(std::move(database)), cluster_(std::move(cluster)), log_(std::move(log)) {}

  // For LeaseDriver::Host::guard_change.
  void Guard(VoterChange change, LeaseDriver::Done done, const LeaseDriver::BeginChange& begin);
  void Stop() { thread_.Join(); }

 private:
  void CheckAndBegin(VoterChange change, const LeaseDriver::Done& done,
                     const LeaseDriver::BeginChange& begin);
  // Logs a failure and returns its message. Empty on success.
  std::string Transact(SqlMode mode, const Database::Body& body);

  const std::shared_ptr<Database> database_;
  const std::string cluster_;
  const LogSink log_;
  WorkerPool thread_{"sotto-lease-sql", 1};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_LEASE_VOTER_CHANGE_GUARD_H_
