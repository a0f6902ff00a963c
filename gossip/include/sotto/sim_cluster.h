// A whole cluster in one unit test: no sockets, no threads, no waiting. For the tests of programs
// that embed sotto.
//
//   sotto::testing::SimCluster cluster(5, /*seed=*/7);
//   cluster.OnEvent(0, [&](const sotto::WatchItem& item) { my_failover.Handle(item); });
//   cluster.StartAll();
//   EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Agreed(); }, 30s)) << cluster.Report();
//   cluster.Partition({{0, 1}, {2, 3, 4}});
//   cluster.RunFor(60s);                       // of virtual time; some milliseconds of yours
//   EXPECT_FALSE(my_failover.is_primary()) << cluster.Report();
//
// Each node runs the protocol that sottod and sotto::Node run; clock, network, disk and signatures
// are simulated. Callbacks get what Node::Watch gives, so that the code under test is the same in
// both. Same seed, size and calls: the same run, on every machine; Report() names the seed.
// Units: virtual time, in any std::chrono unit. Threads: none; use one cluster from one thread.
// Errors: misuse, such as a node that does not exist, ends the process with a message and the seed.
// Names are "n0", "n1", … For random faults, see Chaos in testing.h.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_SIM_CLUSTER_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_SIM_CLUSTER_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/bus_limits.h"
#include "sotto/cluster.h"
#include "sotto/leases.h"
#include "sotto/node.h"

namespace sotto::testing {

struct SimOptions {
  uint32_t nodes = 5;
  uint64_t seed = 1;
  ProtocolOptions protocol = ProtocolOptions::Local();
  bus::Limits bus{};  // small limits make back-pressure and gaps easy to provoke
};

class SimCluster {
 public:
  // `seed` decides every chance: delays, losses, whom each node asks first. The environment
  // variable SOTTO_SIM_SEED overrides it, to run a failure again without changing the test.
  // Inside CheckSeeds and FindFailingSeed, their seed overrides it.
  explicit SimCluster(uint32_t nodes, uint64_t seed = 1);
  explicit SimCluster(const SimOptions& options);
  ~SimCluster();
  SimCluster(const SimCluster&) = delete;
  SimCluster& operator=(const SimCluster&) = delete;

  uint32_t size() const;
  uint64_t seed() const;
  const std::string& Name(uint32_t node) const;

  // As Agent::cluster(), for the node's latest process. Start the node first.
  // Crash and Restart end that process: its callbacks never run again, its leases are not held, and
  // its calls fail. After Restart, call this again and create a new application object.
  // Every reference stays valid until the SimCluster is destroyed. Subscriptions and leases may be
  // destroyed at any time, also after the SimCluster.
  Cluster& cluster(uint32_t node);

  // ---- processes; a node does not run before it is started --------------------------------------
  // Its contacts are the first three nodes. A later start also dials the peers that it knew.
  void Start(uint32_t node);
  void StartAll();
  // As kill -9.
  void Crash(uint32_t node);
  // With its boot number kept on disk, as sottod does; a running process is killed first.
  void Restart(uint32_t node);
  // The node leaves the cluster. running() stays true, so use Restart() to start it again.
  // It first waits up to 5 s for the messages of SendAsync, and fails the rest. After their
  // callbacks, `done` gets the result of Node::Leave: OK or MESSAGE_TIMEOUT. It does not run if the
  // process ends first.
  void Leave(uint32_t node, std::function<void(absl::Status)> done = nullptr);
  // As SIGSTOP and SIGCONT: the node neither hears nor speaks, and its callbacks wait.
  void Pause(uint32_t node);
  void Resume(uint32_t node);
  // Sorts the tags. A node that does not run ignores this.
  void SetTags(uint32_t node, std::vector<Tag> tags);
  // As Node::SendEvent; false if the node does not run, or may not say it now.
  bool SendEvent(uint32_t node, const std::string& name, const std::string& payload);
  // As Node::SendDatagram; false if the node does not run, or may not send it now.
  bool SendDatagram(uint32_t node, std::string_view member, std::string_view payload);
  bool running(uint32_t node) const;

  // ---- member state and services ----------------------------------------------------------------
  // As the methods of Node. A node that is not running starts with the result. A restart keeps the
  // keys and the instances, as in sottod. It drops the instances that cluster() offered.
  absl::StatusOr<uint64_t> UpdateState(uint32_t node, const StateUpdate& update);
  absl::Status Offer(uint32_t node, Service service);
  absl::Status Withdraw(uint32_t node, std::string_view id);
  // As Node::State. A node that is not running has an empty snapshot that is not ready.
  ClusterStateRef State(uint32_t node) const;
  // As Node::WatchState. The watcher stays subscribed across restarts. It is called during Run….
  void WatchState(uint32_t node, StateWatcher watcher);

  // ---- leases -----------------------------------------------------------------------------------
  // As Agent::leases(), for a running node. The reference is valid until the node starts again.
  // A crash ends the node's requests. A voter's grants survive it. Name the voters first.
  Leases& leases(uint32_t node);

  // ---- topics and messages ----------------------------------------------------------------------
  // As Node::topics(), for a running node. The reference is valid until the node starts again.
  // A crash or a restart ends the node's subscriptions. No call waits; callbacks run during Run….
  Topics& topics(uint32_t node);
  // As Node::SendAsync, for a running node.
  absl::Status SendAsync(uint32_t node, std::string_view member, std::string payload,
                         std::chrono::milliseconds timeout, std::function<void(absl::Status)> done);
  // As NodeOptions::on_message; a later one replaces it.
  void OnMessage(uint32_t node, std::function<void(const ReceivedMessage&)> callback);
  // Resets the node's streams for topics and messages, as a key rotation does.
  void BreakStreams(uint32_t node);

  // ---- limited groups ---------------------------------------------------------------------------
  // Puts a group into the node's certificate. Call it before the node starts.
  void SetGroup(uint32_t node, MemberGroup group);
  // The node receives these rules, and keeps them across restarts. For a modified daemon, lift the
  // limit on that node alone. Only cluster(), topics() and leases() refuse a call locally.
  void SetRules(uint32_t node, const GroupRules& rules);

  // ---- the network ------------------------------------------------------------------------------
  // Nothing passes between the groups. What was cut before passes again; a node in no group is cut
  // off from nobody. A single group therefore cuts nothing, and prints a warning if it omits nodes.
  void Partition(const std::vector<std::vector<uint32_t>>& groups);
  // One direction: `to` no longer hears `from`. Streams, which need both ways, fail.
  void CutOneWay(uint32_t from, uint32_t to);
  // Ends all partitions and one-way cuts. SetLoss and SetRoundTrip stay in effect.
  void Heal();
  // Of all datagrams from now on, 0 to 100.
  void SetLoss(int percent);
  // The distance between two nodes from now on. Every link adds up to 2 ms.
  void SetRoundTrip(uint32_t a, uint32_t b, std::chrono::milliseconds round_trip);

  // ---- time -------------------------------------------------------------------------------------
  std::chrono::nanoseconds Now() const;  // since the cluster was made
  // Throws std::runtime_error if, at one instant, callbacks trigger each other 100,000 times in a
  // row, or a million events occur.
  void RunFor(std::chrono::nanoseconds span);
  // Runs until `done`, asked every 50 ms, holds; false if it does not within `limit`.
  bool RunUntil(const std::function<bool()>& done, std::chrono::nanoseconds limit);
  // Calls `action` when that time has come: a timer of the code under test.
  void After(std::chrono::nanoseconds delay, std::function<void()> action);

  // ---- what nodes see ---------------------------------------------------------------------------
  // What Node::View gives at this node; null while it does not run. Keys, certificates and bound
  // addresses are empty.
  std::shared_ptr<const NodeView> View(uint32_t node) const;
  // What `observer` thinks of a member; nothing if it does not run or never heard the name.
  std::optional<MemberState> StateAt(uint32_t observer, std::string_view member) const;
  // Some node runs, and all that run have the same member list, in which exactly they are alive.
  // A crashed node may still be a suspect. The lists of paused and leaving nodes are ignored.
  // State and services can arrive seconds later, so wait for those with RunUntil.
  bool Agreed() const;
  // What Node::Watch gives at this node: a snapshot at each start, under a new epoch, then every
  // event, also those of SendEvent, and the queries that cluster() handles. Called during Run…;
  // any method but Run… may be called from it. Several callbacks for one node run in the order in
  // which they were added. They get no earlier user events, and do not count as the first Watch.
  void OnEvent(uint32_t node, WatchCallback callback);
  // As NodeOptions::on_datagram; a later one replaces it.
  void OnDatagram(uint32_t node, std::function<void(const ReceivedMessage&)> callback);
  // Within this, a crash is known to every node that can still hear the others; and after Heal(),
  // all agree again.
  std::chrono::nanoseconds DetectionBound() const;
  std::chrono::nanoseconds HealBound() const;

  // ---- failures ---------------------------------------------------------------------------------
  // For the message of a failed expectation: the seed, what each node sees, and the first exception
  // of a callback. The last 1,000 faults, 200 notes and 200 lines about topic gaps and lock holders
  // follow in order, and then the last 30 routine events.
  std::string Report() const;
  // Adds a line with the current time to Report(). It does not change the run.
  void Note(std::string_view text);
  // How many exceptions the callbacks of cluster(), topics() and messages have thrown in total.
  // As on an agent, these are caught. Other exceptions propagate out of RunFor and RunUntil.
  uint64_t callback_exceptions() const;
  // sotto itself broke one of its promises: Report() begins with it, and time stands still.
  bool broken() const;

 private:
  friend class SimClusterInternals;
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace sotto::testing

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_SIM_CLUSTER_H_
