// Removes hosts from the cluster: `sotto evict` and `sotto forget`.
//
// An eviction adds signed facts to the cluster record. Every member then acts on the record by
// itself, so the eviction finishes without the caller.
// Threads: safe; blocks for a few seconds, so never call it on the node's own threads.
#ifndef SOTTO_GOSSIP_AGENT_EVICTION_EVICTOR_H_
#define SOTTO_GOSSIP_AGENT_EVICTION_EVICTOR_H_

#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/eviction/eviction_guard.h"
#include "gossip/agent/hosts/known_hosts.h"
#include "gossip/agent/keys/key_reconciler.h"
#include "sotto/evict_order.h"

namespace sotto {

class Evictor {
 public:
  struct Parts {
    std::string state_dir;
    Roster& roster;
    KeyReconciler& keys;
    KnownHosts& hosts;
    TokenDesk& tokens;
    EvictionGuard& guard;
    // Ends the wait of a CA replacement for the host. Returns whether there was one.
    std::function<bool(const std::string& name)> stop_awaiting;
  };
  // The environment and the parts are borrowed.
  Evictor(AgentEnv* env, Parts parts) : env_(*env), parts_(std::move(parts)) {}

  // Evicts a host, revokes its tokens and forgets it. `still_knows` is left to the caller.
  // The eviction takes effect at once. It is then extended if a member knows a later admission.
  // FAILED_PRECONDITION NO_ISSUER: the order has no line, and this node cannot sign one;
  // MEMBER_IS_SELF. INVALID_ARGUMENT EVICTION_INVALID: no trusted CA signed the line, or it names
  // another host. RESOURCE_EXHAUSTED EVICTIONS_FULL. NOT_FOUND MEMBER_UNKNOWN: the order is about
  // an earlier eviction, and there is none.
  absl::StatusOr<EvictOutcome> Evict(const EvictOrder& order);
  // Removes a host from the member table, the roster and the database.
  absl::Status Forget(const std::string& name);
  // The same, and tells the other members. Returns false if one may not have been told.
  // Wake KnownHosts afterwards.
  absl::StatusOr<bool> ForgetEverywhere(const std::string& name);

 private:
  AgentEnv& env_;
  const Parts parts_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_EVICTION_EVICTOR_H_
