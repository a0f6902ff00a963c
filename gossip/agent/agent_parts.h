// The parts of an agent, and the order in which they start and stop.
//
// Threads: the pointers are constant once the agent has started, and each part states its own
// rules. Ownership: members are destroyed from last to first, and each uses only earlier ones.
#ifndef SOTTO_GOSSIP_AGENT_AGENT_PARTS_H_
#define SOTTO_GOSSIP_AGENT_AGENT_PARTS_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <future>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/agent_admin.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/agent_internals.h"
#include "gossip/agent/agent_queries.h"
#include "gossip/agent/callback_thread.h"
#include "gossip/agent/certs/ca_keeper.h"
#include "gossip/agent/certs/issuer_service.h"
#include "gossip/agent/certs/tls_identity.h"
#include "gossip/agent/certs/tls_watch.h"
#include "gossip/agent/diagnostics/disk_check.h"
#include "gossip/agent/diagnostics/failing_services.h"
#include "gossip/agent/diagnostics/finding_reporter.h"
#include "gossip/agent/diagnostics/notable_members.h"
#include "gossip/agent/disk_queue.h"
#include "gossip/agent/document/document_file.h"
#include "gossip/agent/enroll/admissions.h"
#include "gossip/agent/enroll/join_server.h"
#include "gossip/agent/events/event_feed.h"
#include "gossip/agent/eviction/eviction_guard.h"
#include "gossip/agent/eviction/evictor.h"
#include "gossip/agent/eviction/late_admissions.h"
#include "gossip/agent/groups/group_audit.h"
#include "gossip/agent/groups/group_keeper.h"
#include "gossip/agent/groups/member_rule_option.h"
#include "gossip/agent/hosts/discovery_keeper.h"
#include "gossip/agent/hosts/ephemeral_reaper.h"
#include "gossip/agent/hosts/first_contacts.h"
#include "gossip/agent/hosts/known_hosts.h"
#include "gossip/agent/keys/key_operations.h"
#include "gossip/agent/keys/scheduling/key_thread.h"
#include "gossip/agent/lease/lease_service.h"
#include "gossip/agent/reconciler.h"
#include "gossip/agent/state_loss.h"
#include "gossip/base/fork_watch.h"
#include "gossip/base/mutex.h"
#include "sotto/agent_config.h"
#include "sotto/node.h"
#include "store/files/kek_source.h"
#include "store/files/node_state.h"

namespace sotto {

class Cluster;
class PausedLoop;
class StaleProber;
class Ticker;

// What the simulator supplies in place of the node, the threads and the database connection.
struct AgentRuntime {
  AgentEnv* env = nullptr;
  Scheduler* runner = nullptr;
  KeyScheduler* key_scheduler = nullptr;
  std::shared_ptr<Database> database;
};

struct AgentParts {
  AgentParts();
  // Do not call Start then. `node`, `leases`, `cluster`, `events` and `join_server` stay null.
  explicit AgentParts(AgentRuntime runtime);
  // Locks the state directory, reads the keys, raises the boot number and starts everything.
  // `config` and `log` must be set. The feed's `on_view` and `log` are filled in here.
  absl::Status Start(const AgentHost& host, const std::function<void(NodeOptions&)>& configure_node,
                     EventFeed::Consumers consumers);
  // Stops the parts that the node and other parts call into.
  ~AgentParts();

  // The phases of Start that need no socket or thread, in their order. The simulator calls them.
  absl::StatusOr<FirstContacts> Open(bool accept_rollback);  // before the node exists
  absl::Status Connect();                                    // before the node runs
  void Begin();
  // Optional, after Connect.
  void AddMemberRule(const std::string& value);

  // The node's news, and the timer.
  static constexpr std::chrono::seconds kTickInterval{5};
  void OnView(const NodeView& view);
  void Tick();

  // The one list of the cluster's hosts. `hosts` keeps it up to date.
  Roster& roster() const { return *host_roster; }

  const ForkGuard fork{};
  AgentAdmin admin{this};
  AgentConfig config;  // as started
  LogSink log;         // never null
  std::vector<std::string> never_stale;
  uint32_t boot_number = 0;
  int64_t started_ns = 0;      // when the node began to run, by SteadyNanos()
  bool is_first_node = false;  // it has the CA key and knew no peer when it started
  std::atomic<bool> has_left{false};
  // The node's callbacks can run until the node is destroyed. To use a part that is declared after
  // the node, they must hold the mutex and check the flag.
  Mutex stop_mutex;
  bool is_stopping ABSL_GUARDED_BY(stop_mutex) = false;
  // The same for a callback that calls an event consumer, which may take stop_mutex.
  Mutex report_mutex;
  bool is_reporting ABSL_GUARDED_BY(report_mutex) = true;

  // The node uses these.
  NodeEnv node_env{nullptr, [this](const LogRecord& record) { log(record); }};
  ReconcilerRunner step_threads;
  KeyThread key_thread{&node_env};
  AgentEnv* const env = &node_env;
  Scheduler& runner = step_threads;
  KeyScheduler& key_scheduler = key_thread;
  DiskQueue disk_queue{&runner};
  std::shared_ptr<NodeState> state;
  std::list<RecoverableFile> checked_files;
  std::unique_ptr<DocumentFile> document;
  std::unique_ptr<PeerBook> peers;  // `hosts` takes it
  std::unique_ptr<Roster> host_roster;
  std::shared_ptr<Database> database;
  KekLoader kek_loader;
  std::shared_ptr<KeyReconciler> keys;
  std::unique_ptr<TlsIdentity> tls;
  std::unique_ptr<TokenDesk> tokens;
  std::unique_ptr<EvictionGuard> eviction_guard;
  std::unique_ptr<Admissions> admissions;
  std::shared_ptr<JoinServer> join_server;
  const std::shared_ptr<AgentQueries> queries = std::make_shared<AgentQueries>();
  CallbackThread callbacks;
  std::unique_ptr<LeaseService> leases;
  std::unique_ptr<PausedLoop> timer_loop;  // null with AgentHost::io
  std::unique_ptr<PausedLoop> protocol_loop;
  std::unique_ptr<Cluster> cluster;  // the application's callbacks use it until the node stops

  std::unique_ptr<Node> node;

  // These use the node.
  std::unique_ptr<KnownHosts> hosts;
  std::unique_ptr<Evictor> evictor;
  std::unique_ptr<KeyOperations> key_operations;
  std::unique_ptr<DiscoveryKeeper> discovery;  // null: not enabled
  std::unique_ptr<CaKeeper> ca;
  std::unique_ptr<IssuerService> issuers;
  std::unique_ptr<GroupKeeper> groups;
  std::unique_ptr<GroupAudit> group_audit;
  std::unique_ptr<LateAdmissions> late_admissions;
  std::unique_ptr<MemberRuleOption> member_rule;  // null outside `sotto run`
  std::unique_ptr<EphemeralReaper> reaper;
  std::unique_ptr<StaleProber> stale;
  std::unique_ptr<TlsWatch> tls_watch;
  std::unique_ptr<DiskCheck> disk;
  std::shared_ptr<FailingServices> failing_services = std::make_shared<FailingServices>();
  std::shared_ptr<NotableMembers> notable_members = std::make_shared<NotableMembers>();
  std::unique_ptr<FindingReporter> findings;
  std::unique_ptr<Ticker> ticker;
  std::unique_ptr<EventFeed> events;

  // A leave deletes this node's member row in the background.
  Mutex leave_mutex;
  std::shared_future<bool> row_deletion ABSL_GUARDED_BY(leave_mutex);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_AGENT_PARTS_H_
