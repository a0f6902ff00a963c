// Runs the lease driver of an agent: it gives it a thread, the clock and the file `leases`.
// It alone chooses between the two engines, the voters and the database.
// The file `lock-voters` only records that the cluster has had voters. Backups include it.
// An agent whose cluster does not use leases has neither the thread nor the files.
//
// Threads: safe. Ownership: the node must outlive Stop. Errors: in the log and in Notes.
#ifndef SOTTO_GOSSIP_AGENT_LEASE_LEASE_SERVICE_H_
#define SOTTO_GOSSIP_AGENT_LEASE_LEASE_SERVICE_H_

#include <array>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/lease/lock_statistics.h"
#include "gossip/base/mutex.h"
#include "gossip/base/worker_pool.h"
#include "gossip/lease/lease_driver.h"
#include "sotto/health_note.h"
#include "sotto/log.h"

namespace sotto {

class Database;
class LeaseRows;
class Node;
class Roster;
class ServerWatch;
class VoterChangeGuard;

// Whether the file `leases` makes the host `name` a voter. False if it cannot be read.
bool IsStoredLockVoter(const std::string& state_dir, const std::string& name);

// The name of the change in the log and the event history. `type` must not be kUnknown.
const char* LockEventName(lease::HolderChange::Type type);

class LeaseService {
 public:
  struct Options {
    std::string name;
    std::string state_dir;  // locked by the caller
    uint64_t seed = 0;
    std::function<void(std::function<void()>)> post_callback;
    LogSink log;
    std::array<uint8_t, 32> new_handle_key{};  // random; used if the file has no key
    std::function<bool()> is_evicted;
    const Roster* roster = nullptr;
    std::function<std::map<std::string, int64_t>()> ephemeral_delays;  // see AgentEnv
    std::function<void(const std::string& action)> report_change;      // must not block
    std::string cluster{};
    std::shared_ptr<Database> database{};    // null unless it is on a server
    std::shared_ptr<LeaseRows> rows{};       // set: the database grants the locks
    std::shared_ptr<ServerWatch> servers{};  // set with `rows`
    std::function<void(const lease::HolderChange&)> on_holder_change{};  // as in AgentHost
  };

  // A file that cannot be read counts as a lost disk: it is logged, and the host does not vote.
  explicit LeaseService(Options options);
  ~LeaseService();

  // Call it before any use of the driver.
  void SetNode(Node* node) { node_ = node; }
  // For InternalNodeOptions::on_lease_datagram.
  void Receive(const std::string& from, const std::string& payload);
  // Call it when the node begins to run.
  void Begin();
  // Sends the releases that are pending, and ends the threads.
  void Stop();

  LeaseDriver& driver() { return *driver_; }
  std::vector<HealthNote> Notes() const;
  // Lists the leases and waits for the result; empty if the voters are slow. It also fetches the
  // voter list for a node that has just joined.
  std::optional<lease::Result> Survey();
  // Each voter's state as in VoterStateOf, or nothing unless `member` is a voter. With `ask`, it
  // blocks for up to 3 s to get fresh answers.
  std::map<std::string, std::string> VoterStatesFor(const std::string& member, bool ask);
  // With voters, empty unless this host is one. A lock that has been free for a day is left out.
  LockStatisticsByName Statistics() const;

 private:
  lease::StoredState Load();
  void MakeDriver(LeaseDriver::Host host, lease::StoredState state);
  void Store(const lease::StoredState& state);
  void PostWrite(const lease::StoredState& state);
  absl::Status Write(const lease::StoredState& state);
  void OnHolderChange(const lease::HolderChange& change);
  std::set<std::string> EphemeralMembers() const;
  void Wake();
  void Run();

  const Options options_;
  const std::string path_;
  Node* node_ = nullptr;
  bool runs_at_start_ = false;
  lease::ListRank logged_rank_;  // only the lease thread uses it
  absl::Status read_failure_;    // not OK: the file may be intact, so it is never replaced
  // Only the disk's thread uses these two.
  bool has_marker_ = false;
  bool is_disk_failing_ = false;
  std::shared_ptr<LeaseDriver> driver_;
  std::unique_ptr<VoterChangeGuard> change_guard_;

  mutable Mutex statistics_mutex_;
  LockStatisticsByName statistics_ ABSL_GUARDED_BY(statistics_mutex_);

  Mutex mutex_;
  std::condition_variable_any changed_;
  bool is_woken_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_running_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_stopping_ ABSL_GUARDED_BY(mutex_) = false;
  // A slow disk must not delay renewals.
  WorkerPool disk_{"sotto-lease-io", 1};
  WorkerPool thread_{"sotto-leases", 1};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_LEASE_LEASE_SERVICE_H_
