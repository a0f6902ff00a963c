// Tracks which hosts can hold each virtual IP address (decision 0053). It publishes the reports of
// this host's candidates as member state, and reads those of the other members. Among the
// candidates for one lock, only the lease decides who holds an address.
//
// Threads: any. Only AwaitHandover and the destructor block.
// Ownership: it borrows the node, the leases and the reports.
// Errors: API_BAD_REQUEST, API_TOO_LARGE.
#ifndef SOTTO_GOSSIP_SERVER_LEASES_VIP_MONITOR_H_
#define SOTTO_GOSSIP_SERVER_LEASES_VIP_MONITOR_H_

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/base/mutex.h"
#include "gossip/base/worker_pool.h"
#include "gossip/server/api/leases/messages.h"
#include "gossip/server/services/process_reports.h"
#include "sotto/health_note.h"
#include "sotto/node.h"

namespace sotto {

class LeaseDriver;

class VipMonitor {
 public:
  static constexpr std::chrono::seconds kHandoverTimeout{3};

  VipMonitor(Node& node, const LeaseDriver& leases, ProcessReports& reports)
      : node_(node), leases_(leases), reports_(reports) {}

  absl::StatusOr<api::VipNotice> Report(const api::VipReport& report);
  // The addresses that this host competes for. It also publishes which candidates are overdue.
  std::vector<api::VipStatus> List();
  // The addresses of the whole cluster, sorted by lock. A dead member's candidate is a fault.
  std::vector<api::VipStatus> ListAll();
  void AddNotes(const std::vector<api::VipStatus>& vips, std::vector<HealthNote>* notes) const;

  // LOCK_NOT_ELIGIBLE while an operator's candidate on any host holds the lock or is ready to.
  absl::Status CheckApplicationMayHold(const std::string& lock);

  // Whether a candidate runs here, or one elsewhere may need this node's vote.
  bool TakesPartInHandover();
  // Tells the candidates that sottod is about to exit, and waits until they are prepared.
  void AwaitHandover(bool for_restart);
  // For a shutdown that was refused.
  void CancelHandover();

 private:
  using Clock = ProcessReports::Clock;

  std::string Shutdown();
  StateEntries OwnRecords();
  // Returns the status of the other hosts' candidates, and remembers that there are any.
  api::VipStatus ObserveOthers(const api::VipReport& report);
  void PublishIfChanged(const StateEntries& records);
  api::VipStatus StatusOf(const api::VipReport& report, const StateEntries& own_records) const;

  Node& node_;
  const LeaseDriver& leases_;
  ProcessReports& reports_;

  Mutex mutex_;
  std::string shutdown_ ABSL_GUARDED_BY(mutex_);
  StateEntries published_ ABSL_GUARDED_BY(mutex_);
  std::condition_variable_any reported_;

  std::atomic<bool> is_publication_queued_{false};
  WorkerPool publisher_{"sotto-vips", 1};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_LEASES_VIP_MONITOR_H_
