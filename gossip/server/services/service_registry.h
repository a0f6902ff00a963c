// The service instances that this node offers. The registry takes their definitions from the
// configuration and the admin API, runs their checks, stores them, and publishes their records.
//
// A change through the API is stored before it is published. A drain is published first, and a
// change of health is not stored, so a full or stalled disk cannot keep a backend in service.
// Threads: every method from any thread. Summary() waits for neither the disk nor the node.
// Ownership: call Stop() or destroy the registry before the node that `publish` uses.
// Errors: SERVICE_INVALID, SERVICE_UNKNOWN, SERVICE_IN_CONFIG, SERVICE_NO_TTL, CHECK_NOT_LOCAL,
// SERVICE_DRAINING, STATE_UNWRITABLE, NOT_PERMITTED, and those of `publish`.
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_REGISTRY_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_REGISTRY_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/agent/background_file.h"
#include "gossip/base/mutex.h"
#include "gossip/base/worker_pool.h"
#include "gossip/server/services/check_thread.h"
#include "gossip/server/services/local_service.h"
#include "gossip/server/services/probe.h"
#include "gossip/server/services/service_file.h"
#include "gossip/server/services/service_summary.h"
#include "sotto/log.h"
#include "sotto/state_update.h"

namespace sotto {

class ServiceRegistry {
 public:
  using Publish = std::function<absl::Status(const StateUpdate&)>;

  // Reads the file in `state_dir`, which must be locked. It starts nothing.
  ServiceRegistry(const std::string& state_dir, const std::vector<ServiceConfig>& configured,
                  LogSink log, HostBoot boot = ReadHostBoot());
  ~ServiceRegistry() { Stop(/*for_restart=*/false); }
  ServiceRegistry(const ServiceRegistry&) = delete;
  ServiceRegistry& operator=(const ServiceRegistry&) = delete;

  // The records for NodeOptions::services. One that does not fit beside `keys` becomes a finding.
  // The instances that the file lists have priority over those that are new in the configuration.
  std::vector<Service> FirstOffers(const StateEntries& keys);
  // Starts the checks. The addresses are as for RunProbe. Call it before any of the changes below.
  void Begin(Publish publish, const Endpoint& own_address,
             std::vector<std::string> allowed_networks = {});
  // Retries what could not be published, stored or started. Call it every few seconds.
  void Tick();
  // Ends the checks. For a restart, it stores the health for the next process.
  void Stop(bool for_restart);

  // Replaces the instances of the configuration, all or none.
  absl::Status Configure(const std::vector<ServiceConfig>& configured);
  // Applies the embedding program's update. `publish` gets it with the operator's drains added.
  // Unlike the other changes, it also works before FirstOffers and Begin.
  absl::Status UpdateFromProgram(StateUpdate update, const Publish& publish);
  // An application `user` can change only its own instances. They stay its own if an operator
  // changes them.
  absl::StatusOr<LocalService> Add(const ServiceConfig& service, AppUser user = {});
  absl::StatusOr<LocalService> Remove(const std::string& id, AppUser user = {});
  // A drain waits at most 2 s for the disk. If the flag is not stored by then, it still takes
  // effect, and the error says so. An undrain fails if a drain arrives while it waits for the disk.
  // An application cannot end the operator's drain, even by removing and adding the instance.
  // An undrain starts a recheck (LocalService::EndDrain), and does not wait for its result.
  absl::StatusOr<LocalService> SetDraining(const std::string& id, bool draining, AppUser user = {});
  // The same for all instances. Between the two calls, new instances start drained, and only an
  // operator can undrain one.
  absl::Status DrainHost();
  absl::Status UndrainHost();
  // For an instance with a TTL check.
  absl::StatusOr<LocalService> Report(const std::string& id, bool passing, AppUser user = {});

  LocalServices List() const;
  ServiceSummary Summary() const;
  // Checks in the background whether the operator has deleted services.corrupt.
  void RecheckLoss();

 private:
  using Clock = std::chrono::steady_clock;
  using Edit = std::function<void(LocalServices&)>;

  struct RunningCheck {
    ServiceConfig config;      // as the thread has it
    Clock::time_point expiry;  // of a TTL check
    std::unique_ptr<CheckThread> thread;
    Clock::time_point started = Clock::now();
    uint64_t rechecks = 0;  // of the instance, when the thread started

    // When the instance is removed unless a report arrives.
    Clock::time_point Removal() const;
  };

  absl::Status StoreAndCommit(const Edit& edit) ABSL_EXCLUSIVE_LOCKS_REQUIRED(change_mutex_);
  absl::Status SaveNow(bool with_health = false) ABSL_EXCLUSIVE_LOCKS_REQUIRED(change_mutex_);
  // What the file would hold after the edit.
  StoredServices EditedToStore(const Edit& edit) const;
  absl::Status LockAndSave();
  absl::Status SaveWithTimeout();
  absl::StatusOr<LocalService> Drain(const std::string& id, AppUser user);
  absl::StatusOr<LocalService> Undrain(const LocalService& service);
  absl::StatusOr<LocalService> Find(const std::string& id) const;
  // Removes the instances whose TTL expired at least `remove_after` ago.
  void RemoveExpired();
  void RetryOffers();
  // The steps of the check threads.
  Clock::time_point Probe(const ServiceConfig& service, const CheckThread& thread);
  Clock::time_point Expire(const std::string& id, Duration ttl, const CheckThread& thread);

  absl::Status Commit(const Edit& edit) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  LocalServices Edited(LocalServices services, const Edit& edit) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  StoredServices ServicesToStore() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void CountResult(LocalService& service, const CheckResult& result)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Offer(const LocalService& service) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool IsDrainedByOperator(const std::string& id) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void PruneOperatorDrains() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void SyncChecks() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void UpdateSummary() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const LogSink log_;
  Publish publish_;
  Endpoint own_address_;
  std::vector<std::string> allowed_networks_;

  Mutex change_mutex_;  // one change of definitions or flags at a time; held during file_.Save
  ServiceFile file_;

  mutable Mutex mutex_;  // taken after change_mutex_
  LocalServices services_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> stored_ids_ ABSL_GUARDED_BY(mutex_);  // in the file at the start
  std::map<std::string, absl::Status> unpublished_ ABSL_GUARDED_BY(mutex_);  // the reasons, by id
  std::map<std::string, RunningCheck> checks_ ABSL_GUARDED_BY(mutex_);
  // They stay until their threads end.
  std::vector<std::unique_ptr<CheckThread>> stopped_checks_ ABSL_GUARDED_BY(mutex_);
  absl::Status save_status_ ABSL_GUARDED_BY(mutex_);
  uint64_t checks_passed_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t checks_failed_ ABSL_GUARDED_BY(mutex_) = 0;
  bool is_host_drained_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<std::string> operator_drains_ ABSL_GUARDED_BY(mutex_);  // as in StoredServices
  // Counts all drain requests, so that UndrainHost can notice a later one.
  uint64_t drains_ ABSL_GUARDED_BY(mutex_) = 0;
  bool is_retry_queued_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;

  mutable Mutex summary_mutex_;  // taken last
  ServiceSummary summary_ ABSL_GUARDED_BY(summary_mutex_);

  std::atomic<bool> is_loss_check_queued_{false};
  WorkerPool worker_{"sotto-services", 1};
  BackgroundFile writer_{[this] { return LockAndSave(); }};  // outlasts Stop(), as a drain can
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_REGISTRY_H_
