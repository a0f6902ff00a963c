// The options and calls of an agent that only the server uses.
//
// Threads and errors: as for Agent.
#ifndef SOTTO_GOSSIP_AGENT_AGENT_INTERNALS_H_
#define SOTTO_GOSSIP_AGENT_AGENT_INTERNALS_H_

#include <functional>
#include <memory>

#include "absl/status/statusor.h"
#include "gossip/node/node_internals.h"
#include "sotto/agent.h"

namespace sotto {

class AgentAdmin;
struct ClusterChange;
namespace lease {
struct HolderChange;
}

// What only a server asks of an agent.
struct AgentHost {
  // Runs the agent's timers, which saves a thread. It must not run before Start returns, and must
  // have stopped before the agent is destroyed. Null: the agent starts a thread.
  boost::asio::io_context* io = nullptr;
  bool accept_rollback = false;        // trust a database that is older than this node, once
  const char* member_allow = nullptr;  // for MemberRuleOption; null outside `sotto run`
  // Only the server uses `on_user_event`, so the program's first Watch needs the earlier events.
  bool keeps_events_for_watch = false;
  // Runs right after AgentOptions::configure_node. May be null.
  std::function<void(InternalNodeOptions&)> finish_node_options{};
  // These two run on any thread, before the change is logged. They must not block, and may be null.
  std::function<void(const lease::HolderChange&)> on_holder_change{};
  std::function<void(const ClusterChange&)> on_cluster_change{};
};

class AgentInternals {
 public:
  // As Agent::Start, for a caller that has checked the configuration and the certificates.
  static absl::StatusOr<std::unique_ptr<Agent>> Start(AgentOptions options, const AgentHost& host);
  static AgentAdmin& AdminOf(Agent& agent);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_AGENT_INTERNALS_H_
