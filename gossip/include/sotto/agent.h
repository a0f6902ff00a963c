// A complete cluster member, as sottod runs it: a node with enrollment by token, certificate
// renewal, key rotation, eviction, remembered peers and discovery.
//
//   sotto::AgentOptions options;
//   options.node.name = "app-1";
//   options.node.state_dir = "/var/lib/app/sotto";
//   options.gossip.bind = {"10.0.3.11:7950"};
//   options.token = token;  // from `sotto invite`; only the first start needs it
//   auto agent = sotto::Agent::Start(std::move(options));
//
// Threads: every method may be called from any thread. A callback must not call Invite, Evict,
// RotateKey or Leave, which block.
// Ownership: the agent locks its state directory. The destructor waits for running callbacks, so
// do not destroy the agent from one. The destructor does not announce a leave.
// In a forked child, calls fail with NODE_NOT_READY, and the destructor does nothing.
// Errors: statuses with codes; nothing throws.
// On a host of a limited group, the calls that its rule forbids fail with NOT_PERMITTED.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_AGENT_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_AGENT_H_

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "sotto/abseil.h"
#include "sotto/agent_config.h"
#include "sotto/cluster.h"
#include "sotto/evict_order.h"
#include "sotto/health_note.h"
#include "sotto/invite_params.h"
#include "sotto/leases.h"
#include "sotto/node.h"

namespace sotto {

class Agent;
struct AgentParts;

// node.state_dir and gossip.bind are required, and so is node.name at the first start.
//
// If `tls` is empty, the agent enrolls with `token` and keeps its files in node.state_dir. The
// cluster then determines node.cluster, gossip.profile and gossip.protocol. It also supplies
// defaults for store.url and encryption.kek, and a shared database enables discovery.
// A token may come with `tls.ca` alone: the first enrollment then accepts only that CA's cluster.
// If `tls` names all files, all settings are used as they are, and `token` must be empty.
struct AgentOptions : AgentConfig {
  // From `sotto invite`. A later start ignores the token that it has already used. With another
  // token it rejoins, for example after an eviction. Surrounding text is ignored.
  std::string token{};
  // Rejoin even if the token's cluster has a CA that this node does not know.
  bool accept_new_ca = false;

  // These three run one at a time, receive everything since the node started, and must not throw.
  // They can be called before Start returns. Each may be null.
  //
  // Membership events. The return of a flapping member is delayed, as for sottod's handlers.
  std::function<void(Agent&, const Event&, const NodeView&)> on_event{};
  // If it is set, the first Watch does not get the user events that arrived before it.
  std::function<void(Agent&, const UserEvent&)> on_user_event{};
  // Reply with Node::Answer.
  std::function<void(Agent&, const ReceivedQuery&)> on_query{};

  // Receives one record at a time. It must not block, throw or call the agent. Null: silent.
  LogSink log{};
  // Sets further node options, such as `on_message` or `protocol`. It runs once, when the state
  // directory is locked. Afterwards the agent sets the names, threads, log, keys, certificates,
  // boot number, `on_guest` and `on_agent_query`. `state` already holds the stored keys.
  std::function<void(NodeOptions&)> configure_node{};

  // During a partition, the instances of lost members can stay served while they pass this node's
  // probes (ServiceInstance::stale). This turns that off for the named services, or "*".
  std::vector<std::string> never_stale{};
};

// Reports what a call costs: the lock voters' majority or fault tolerance, the last CA key, or the
// served instances and held locks that a group rule withdraws.
struct CostGuard {
  // With any warning, the call changes nothing and fails with CONFIRMATION_NEEDED.
  bool strict = false;
  // Set by the call, also when it refuses. NoteLevel::kRed means that running work stops.
  std::vector<HealthNote> warnings = {};
};

class Agent {
 public:
  // Blocks on the disk, the database and, during enrollment, the issuer. After any failure or
  // crash, the same call can be repeated. OPTIONS_INVALID, NOT_ENROLLED, TOKEN_INVALID,
  // STATE_IN_USE, the issuer's refusals such as TOKEN_USED_UP, and the codes of Node::Start.
  static absl::StatusOr<std::unique_ptr<Agent>> Start(AgentOptions options);
  ~Agent();
  Agent(const Agent&) = delete;
  Agent& operator=(const Agent&) = delete;

  // For views, messages, events, queries, tags, state and services. Do not change its keys or
  // certificates. UpdateState returns once the state keys are on disk, or with STATE_UNWRITABLE.
  // Service instances are not stored: pass them in NodeOptions::services at each start.
  Node& node();
  // For work that at most one member may do at a time.
  Leases& leases();
  // For application code that must also run in a test's SimCluster (sotto/cluster.h).
  Cluster& cluster();

  // The list of `sotto members`, sorted by name. Unlike the node's view, it keeps dead hosts across
  // a restart. `all` adds forgotten members and those that died or left long ago.
  // Empty if a callback calls it while the agent is being destroyed.
  std::vector<MemberInfo> Members(bool all = false) const;

  // Whether the members reject this node as evicted. It then needs a new token.
  bool is_evicted() const;
  // False if a failover must ignore the event: to an evicted node, healthy members look dead.
  bool MayActOn(const Event& event);
  // What is wrong with the database, keys, certificates, discovery or this node's membership.
  // The worst comes first; NoteLevel::kNote needs no action by itself.
  // Empty if a callback calls it while the agent is being destroyed.
  std::vector<HealthNote> Problems() const;
  // Problems(), and those of the other members and of the whole cluster. Causes come first.
  std::vector<HealthFinding> Findings() const;

  // Creates a join token, as `sotto invite` does. NO_ISSUER unless this node has the CA key.
  absl::StatusOr<std::string> Invite(const InviteParams& params = {});
  // Evicts a known host, and waits until all live members reject it and use a new key. The outcome
  // says which secrets the host still has. NO_ISSUER, MEMBER_UNKNOWN. After EVICTION_UNCONFIRMED or
  // a code of RotateKey, the eviction is recorded and the members continue without the caller.
  absl::StatusOr<EvictOutcome> Evict(const std::string& name, std::chrono::milliseconds timeout);
  // Changes the cluster key, and waits until all live members encrypt with the new one. The
  // database's codes. After KEY_SPREAD_STALLED or KEY_SEAL_STALLED, the members continue.
  // In both methods, a query or database call that is in progress can outlast the timeout.
  absl::StatusOr<KeyId> RotateKey(std::chrono::milliseconds timeout);

  // Announces a graceful leave, as Node::Leave. The next start joins the cluster again.
  absl::Status Leave(std::chrono::milliseconds timeout);

  // The same calls with a guard. They first wait up to 3 s for the lock voters.
  absl::StatusOr<std::string> Invite(const InviteParams& params, CostGuard& guard);
  absl::StatusOr<EvictOutcome> Evict(const std::string& name, std::chrono::milliseconds timeout,
                                     CostGuard& guard);
  absl::Status Leave(std::chrono::milliseconds timeout, CostGuard& guard);
  // Call it before Leases::SetVoters. It changes nothing, and can also wait 3 s.
  absl::Status CheckVoters(const VoterChange& change, CostGuard& guard);

 private:
  friend class AgentInternals;
  Agent();

  std::unique_ptr<AgentParts> parts_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_AGENT_H_
