// The settings and the time limits of key management. Threads: any.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEY_SETTINGS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEY_SETTINGS_H_

#include <chrono>
#include <cstdint>
#include <string>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/keys/rotation/rotation_plan.h"
#include "store/sql/database.h"

namespace sotto {

// How long a `_sotto/keys` query waits for answers within one site.
inline constexpr int64_t kKeyQueryTimeoutMs = 1'000;
// How long a new host waits for a member to send the label of its first key.
inline constexpr int64_t kFirstLabelWaitMs = 60'000;

// Constant while the node runs.
struct KeySettings {
  std::string cluster, node;
  std::chrono::milliseconds poll{10'000};
  RotationSettings rotation;
  uint64_t frames_max = 0;  // rotate after this node has encrypted this many frames; 0: never
  bool from_cache = false;  // the node started with the keys of its cache
  bool may_create_tables = false;  // store.create
};

// ReplyWait for the farthest live member.
int64_t MemberWaitMs(const AgentEnv& env, int64_t floor_ms, int trips);
// A member may read its database or fetch a key before it answers.
int64_t KeyQueryTimeoutMs(const AgentEnv& env);
// How long to wait for a few of this node's steps, which take longer with a far database.
int64_t StepsWaitMs(const Database& database, int64_t floor_ms);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEY_SETTINGS_H_
