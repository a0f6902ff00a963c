// The time after a start in which a publisher does not know who subscribes (decision 0055).
// It keeps the published messages for the members whose subscriptions have not arrived yet.
//
// Ownership: values. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_START_PHASE_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_START_PHASE_H_

#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>

#include "gossip/protocol/bus/frames.h"
#include "gossip/protocol/bus/topic_log.h"
#include "sotto/time.h"

namespace sotto::bus {

enum class JoinState : uint8_t {
  kSearching,  // the node expects other members, and does not have their list yet
  kAlone,      // it expects none, but former peers may still dial it
  kJoined,
  kHinted,  // it has met nobody, but others seem to run; the backlog then blocks no publisher
};

class StartPhase {
 public:
  explicit StartPhase(const Limits& limits) : limits_(limits) {}

  JoinState join_state() const { return join_state_; }
  // Any state but kJoined begins the phase.
  void SetJoinState(Instant now, JoinState state);
  // Whether something was published in this phase. A node that does not publish asks nobody.
  bool is_asking() const { return is_asking_; }
  // Everything that this process has published, or null once any of it was dropped.
  // Each name gets it at most once, because a clock jump gives a running subscriber a new boot id.
  const TopicLog* TakeBacklogFor(Instant now, const std::string& member);
  // Whether publishers should wait, because another message would drop the backlog.
  bool IsFull(Instant now, Duration round_trip) const;

  // True if the node must now ask the members for their subscriptions.
  bool OnPublish(Instant now, std::string_view topic, std::span<const std::string_view> payloads);
  // The same for a loss. It drops the backlog, which would look complete.
  bool OnLoss(Instant now);
  // Call it while is_asking(). It returns when to call it again at the latest.
  Instant Step(Instant now, bool awaits_members, Duration round_trip);

 private:
  void End();

  const Limits limits_;
  JoinState join_state_ = JoinState::kJoined;
  Instant ends_at_;
  bool is_asking_ = false;
  std::optional<TopicLog> backlog_ = TopicLog();
  std::set<std::string> receivers_;  // the members that have subscribed in this phase
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_START_PHASE_H_
