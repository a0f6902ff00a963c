#include "gossip/protocol/bus/start_phase.h"

#include <utility>

namespace sotto::bus {
namespace {

// From the join. A first publish after this time needs no start phase.
constexpr Duration kStartPhaseMax = Duration::Seconds(10);
// Both count from the first message.
constexpr Duration kBacklogBlocksFor = Duration::Seconds(3);
constexpr Duration kBacklogKeptFor = Duration::Seconds(15);

}  // namespace

void StartPhase::SetJoinState(Instant now, JoinState state) {
  if (std::exchange(join_state_, state) == state) return;
  ends_at_ = state == JoinState::kJoined ? now + kStartPhaseMax : Instant::Never();
}

const TopicLog* StartPhase::TakeBacklogFor(Instant now, const std::string& member) {
  if (!is_asking_ && now >= ends_at_) End();
  return backlog_ && receivers_.insert(member).second ? &*backlog_ : nullptr;
}

bool StartPhase::IsFull(Instant now) const {
  return backlog_ && backlog_->bytes() >= limits_.queue_bytes &&
         now < backlog_->waiting_since() + kBacklogBlocksFor;
}

bool StartPhase::OnPublish(Instant now, std::string_view topic,
                           std::span<const std::string_view> payloads) {
  if (!is_asking_ && now >= ends_at_) {
    backlog_.reset();
    return false;
  }
  if (backlog_ && backlog_->bytes() >= limits_.queue_bytes) backlog_.reset();
  if (backlog_) {
    for (const std::string_view payload : payloads) {
      backlog_->Append(now, topic, payload, limits_.batch_bytes);
    }
  }
  return !std::exchange(is_asking_, true);
}

Instant StartPhase::Step(Instant now, bool awaits_members) {
  if (join_state_ == JoinState::kJoined && !awaits_members) {
    End();
    return Instant::Never();
  }
  if (backlog_ && now >= backlog_->waiting_since() + kBacklogKeptFor) backlog_.reset();
  if (!backlog_) return Instant::Never();
  const Duration wait = IsFull(now) ? kBacklogBlocksFor : kBacklogKeptFor;
  return backlog_->waiting_since() + wait;
}

void StartPhase::End() {
  ends_at_ = Instant();
  is_asking_ = false;
  receivers_.clear();
  backlog_.reset();
}

}  // namespace sotto::bus
