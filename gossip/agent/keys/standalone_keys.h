// Key management for a plain Node, which has no agent to own the roster and the thread.
//
// Threads: as KeyReconciler. Ownership: create it with std::make_shared.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_STANDALONE_KEYS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_STANDALONE_KEYS_H_

#include <memory>
#include <utility>

#include "gossip/agent/keys/key_reconciler.h"
#include "gossip/agent/keys/scheduling/key_thread.h"

namespace sotto {

struct StandaloneKeys : std::enable_shared_from_this<StandaloneKeys> {
  StandaloneKeys(KeyOptions options, Roster::Options roster_options)
      : roster(std::move(roster_options)), keys(std::move(options), &env, &roster, &thread) {}

  // For NodeOptions::courier. It keeps this object alive.
  std::shared_ptr<KeyCourier> courier() { return {shared_from_this(), &keys.gossip()}; }

  NodeEnv env{nullptr, nullptr};  // uses the node's log
  Roster roster;
  KeyThread thread{&env};
  KeyReconciler keys;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_STANDALONE_KEYS_H_
