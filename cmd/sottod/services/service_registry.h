// The service instances that this node offers. The registry takes their definitions from the
// configuration and the admin API, runs their checks, stores them, and publishes their records.
//
// A change through the API is stored before it is published. A change of health is published first
// and stored in the background, so a full or slow disk cannot keep a failed backend in service.
// Threads: every method from any thread. Summary() waits for neither the disk nor the node.
// Ownership: call Stop() or destroy the registry before the node that `publish` uses.
// Errors: SERVICE_INVALID, SERVICE_UNKNOWN, SERVICE_IN_CONFIG, SERVICE_NO_TTL, CHECK_NOT_LOCAL,
// STATE_UNWRITABLE, and those of `publish`.
#ifndef SOTTO_CMD_SOTTOD_SERVICES_SERVICE_REGISTRY_H_
#define SOTTO_CMD_SOTTOD_SERVICES_SERVICE_REGISTRY_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/sottod/services/check_thread.h"
#include "cmd/sottod/services/local_service.h"
#include "cmd/sottod/services/probe.h"
#include "cmd/sottod/services/service_file.h"
#include "cmd/sottod/services/service_summary.h"
#include "gossip/base/log.h"
#include "gossip/base/worker_pool.h"
#include "gossip/state/state_update.h"

namespace sotto {

class ServiceRegistry {
 public:
  using Publish = std::function<absl::Status(const StateUpdate&)>;

  // Reads the file in `state_dir`, which must be locked. It starts nothing.
  ServiceRegistry(const std::string& state_dir, const std::vector<ServiceConfig>& configured,
                  LogSink log, std::string host_boot_id = ReadHostBootId());
  ~ServiceRegistry() { Stop(); }
  ServiceRegistry(const ServiceRegistry&) = delete;
  ServiceRegistry& operator=(const ServiceRegistry&) = delete;

  // The records for NodeOptions::services. One that does not fit beside `keys` becomes a finding.
  std::vector<Service> FirstOffers(const StateEntries& keys);
  // Starts the checks. `own_address` is as for RunProbe. Call it before any of the changes below.
  void Begin(Publish publish, const Endpoint& own_address);
  // Retries what could not be published, stored or started. Call it every few seconds.
  void Tick();
  // Ends the checks and stores the last health.
  void Stop();

  // Replaces the instances of the configuration, all or none.
  absl::Status Configure(const std::vector<ServiceConfig>& configured);
  absl::StatusOr<LocalService> Add(const ServiceConfig& service);
  absl::StatusOr<LocalService> Remove(const std::string& id);
  // If the flag cannot be stored, a drain still takes effect, and the error says so.
  absl::StatusOr<LocalService> SetDraining(const std::string& id, bool draining);
  // For an instance with a TTL check.
  absl::StatusOr<LocalService> Report(const std::string& id, bool passing);

  LocalServices List() const;
  ServiceSummary Summary() const;

 private:
  using Clock = std::chrono::steady_clock;
  using Edit = std::function<void(LocalServices&)>;

  struct RunningCheck {
    ServiceConfig config;      // as the thread has it
    Clock::time_point expiry;  // of a TTL check
    std::unique_ptr<CheckThread> thread;
  };

  // These two need change_mutex_.
  absl::Status StoreAndCommit(const Edit& edit);
  absl::Status SaveNow();
  void SaveInBackground();
  absl::StatusOr<LocalService> Find(const std::string& id) const;
  // The steps of the check threads.
  Clock::time_point Probe(const ServiceConfig& service, const CheckThread& thread);
  Clock::time_point Expire(const std::string& id, Duration ttl, const CheckThread& thread);

  // These need mutex_.
  absl::Status Commit(const Edit& edit);
  void CountResult(LocalService& service, const CheckResult& result);
  void Offer(const LocalService& service);
  void SyncChecks();
  void UpdateSummary();

  const LogSink log_;
  Publish publish_;
  Endpoint own_address_;

  std::mutex change_mutex_;  // one change of definitions or flags at a time; guards file_
  ServiceFile file_;

  mutable std::mutex mutex_;  // taken after change_mutex_; guards what follows
  LocalServices services_;
  std::map<std::string, absl::Status> unpublished_;  // by id, with the reason
  std::map<std::string, RunningCheck> checks_;
  std::vector<std::unique_ptr<CheckThread>> stopped_checks_;  // until their threads end
  absl::Status save_status_;
  uint64_t checks_passed_ = 0, checks_failed_ = 0;
  bool is_stopped_ = false;

  mutable std::mutex summary_mutex_;  // taken last
  ServiceSummary summary_;

  std::atomic<bool> is_save_queued_{false};
  std::atomic<bool> is_retry_queued_{false};
  WorkerPool saver_{"sotto-services", 1};
};

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_SERVICES_SERVICE_REGISTRY_H_
