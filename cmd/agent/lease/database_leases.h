// The lease engine that asks the database: lease::RowMachine with its own connection and thread.
// A slow key transaction therefore never delays a renewal.
//
// Threads: as lease_engine.h; the statements run on its own thread. Ownership: call Stop before the
// objects behind its options are destroyed. Errors: in the results and in Health::problem.
#ifndef SOTTO_CMD_AGENT_LEASE_DATABASE_LEASES_H_
#define SOTTO_CMD_AGENT_LEASE_DATABASE_LEASES_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "gossip/base/mutex.h"
#include "gossip/base/worker_pool.h"
#include "gossip/lease/lease_driver.h"
#include "gossip/protocol/lease/row_machine.h"
#include "store/tables/lease_rows.h"

namespace sotto {

class Roster;

class DatabaseLeases final : public LeaseEngine {
 public:
  struct Options {
    LeaseDriver::Host host;  // its `store` needs no answer
    lease::StoredState state;
    const Roster* roster = nullptr;
    std::shared_ptr<LeaseRows> rows;
  };

  explicit DatabaseLeases(Options options);
  // Waits for the running statement, and closes the connection.
  void Stop();

  void Begin(Instant now, std::optional<GroupRule> own_rule, bool is_evicted) override;
  void Acquire(uint64_t operation, const lease::Grant& wanted, Duration wait, uint32_t) override {
    machine_.Acquire(operation, wanted.name, wanted.ttl, wait);
  }
  void AcquireAndRenew(uint64_t operation, const std::string& name, Duration ttl) override {
    machine_.AcquireAndRenew(operation, name, ttl);
  }
  void Renew(uint64_t operation, const lease::Grant& grant) override {
    machine_.Renew(operation, grant);
  }
  void Release(uint64_t operation, const lease::Grant& grant) override {
    machine_.Release(operation, grant);
  }
  void Drop(uint64_t operation) override { machine_.Drop(operation); }
  void ListLeases(uint64_t operation) override { machine_.ListLeases(operation); }
  Output Run() override;
  Health health() override;

 private:
  absl::StatusOr<lease::RowSnapshot> Read(const lease::RowRead& read);
  lease::RowReply Execute(const lease::RowRequest& request, bool is_evicted);
  void Deliver(lease::RowReply reply);
  std::optional<lease::RowReply> TakeReply();
  void EraseVoterList();

  const Options options_;
  lease::RowMachine machine_;
  bool is_evicted_ = false;
  bool has_erased_list_ = false;
  bool had_list_;  // until this node has seen the database grant locks

  Mutex mutex_;
  std::optional<lease::RowReply> reply_ ABSL_GUARDED_BY(mutex_);
  WorkerPool thread_{"sotto-lease-sql", 1};
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_LEASE_DATABASE_LEASES_H_
