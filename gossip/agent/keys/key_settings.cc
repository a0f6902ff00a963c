#include "gossip/agent/keys/key_settings.h"

#include <algorithm>
#include <memory>

#include "gossip/protocol/reply_wait.h"

namespace sotto {

int64_t MemberWaitMs(const AgentEnv& env, int64_t floor_ms, int trips) {
  const std::shared_ptr<const NodeView> view = env.View();
  Duration farthest;
  for (const MemberInfo& member : view->members) {
    if (IsLiving(member.state) && !member.is_self) farthest = std::max(farthest, member.round_trip);
  }
  return ReplyWait(Duration::Millis(floor_ms), farthest, trips).millis();
}

int64_t KeyQueryTimeoutMs(const AgentEnv& env) { return MemberWaitMs(env, kKeyQueryTimeoutMs, 5); }

int64_t StepsWaitMs(const Database& database, int64_t floor_ms) {
  constexpr int kTrips = 20;
  const auto round_trip = std::chrono::ceil<std::chrono::milliseconds>(database.round_trip());
  return ReplyWait(Duration::Millis(floor_ms), Duration::Millis(round_trip.count()), kTrips)
      .millis();
}

}  // namespace sotto
