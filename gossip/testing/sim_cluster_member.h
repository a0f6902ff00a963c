// The Cluster interface of one simulated process. It uses the real node's subscription queues and
// argument checks, so both give the same callbacks and errors.
//
// Ownership: the world, the log and the host's functions must stay valid until Stop().
// Threads: none. Errors: see sotto/cluster.h. After Stop(), calls fail with CANCELLED.
#ifndef SOTTO_GOSSIP_TESTING_SIM_CLUSTER_MEMBER_H_
#define SOTTO_GOSSIP_TESTING_SIM_CLUSTER_MEMBER_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/bus/calling_cluster.h"
#include "gossip/node/app_events.h"
#include "gossip/node/node_watch.h"
#include "gossip/node/state/state_publisher.h"
#include "gossip/testing/sim_cluster_bus.h"
#include "gossip/testing/sim_cluster_log.h"
#include "gossip/testing/world.h"
#include "sotto/cluster.h"

namespace sotto::testing {

class SimMember final : public CallingCluster {
 public:
  struct Host {
    std::function<std::shared_ptr<const NodeView>()> view;
    std::function<absl::StatusOr<uint64_t>(const StateUpdate&)> update_state;
  };

  // The node's process and its bus have started.
  SimMember(sim::World& world, uint32_t node, SimBus& bus, std::shared_ptr<Leases> leases,
            SimLog& log, Host host);

  const std::string& name() const override { return name_; }
  std::shared_ptr<const NodeView> View() const override;
  std::unique_ptr<Subscription> Watch(WatchCallback callback, WatchOptions options) override;
  absl::Status SetTags(std::vector<Tag> tags) override;
  ClusterStateRef State() const override { return state_.Snapshot(); }
  std::unique_ptr<Subscription> WatchState(StateWatcher watcher) override;
  absl::StatusOr<uint64_t> UpdateState(const StateUpdate& update) override;
  absl::Status SendEvent(std::string_view name, std::string_view payload, bool coalesce) override;
  absl::StatusOr<QueryId> Query(QueryParams params, QueryReplyCallback on_reply,
                                QueryEndCallback on_end) override;
  absl::Status Answer(const QueryId& query, std::string_view payload) override;
  absl::Status SendAsync(std::string_view member, std::string payload,
                         std::chrono::milliseconds timeout,
                         std::function<void(absl::Status)> done) override;
  std::unique_ptr<Subscription> WatchMessages(MessageCallback callback) override;
  void After(std::chrono::milliseconds delay, std::function<void()> callback,
             std::stop_token stop) override;
  Topics& topics() override { return *topics_; }
  Leases& leases() override { return *leases_; }

  // Passes an event or a query to the subscriptions.
  void Publish(const WatchItem& item);
  // Takes state changes and query results, and ignores other actions.
  void Perform(const Action& action);
  bool HasQueryHandler() const { return watchers_.CountQueryHandlers() > 0; }
  uint64_t exceptions() const { return runner_->exceptions(); }
  // Call it before the process ends. View() and State() keep their last values.
  void Stop();
  // Call it after the process has ended. It drops the open queries and the message receivers. It
  // also removes the offered instances from the disk, because an agent does not store them.
  void CleanUp();

 private:
  bool is_stopped() const { return last_view_ != nullptr; }
  absl::Status CheckRunning() const;
  absl::Status CheckOwnRule(Permission permission, std::string_view subject) const;
  absl::StatusOr<Hash256> SignAndSend(
      const char* kind, const std::function<absl::StatusOr<Say>(Protocol&, Instant)>& prepare);

  sim::World& world_;
  const uint32_t node_;
  const std::string name_;
  SimBus& bus_;
  SimLog& log_;
  const Host host_;
  const std::shared_ptr<CallbackRunner> runner_;
  const std::shared_ptr<BusDriver> driver_;
  const std::unique_ptr<Topics> topics_;
  const std::unique_ptr<Leases> leases_;
  WatchHub watchers_;
  StatePublisher state_;
  OpenQueries queries_;
  std::set<std::string> offered_ids_;
  std::shared_ptr<const NodeView> last_view_;  // set by Stop()
};

}  // namespace sotto::testing

#endif  // SOTTO_GOSSIP_TESTING_SIM_CLUSTER_MEMBER_H_
