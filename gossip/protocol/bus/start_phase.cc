#include "gossip/protocol/bus/start_phase.h"

#include <utility>

#include "gossip/protocol/bus/waits.h"

namespace sotto::bus {
namespace {

// From the join. A first publish after this time needs no start phase.
constexpr Duration kStartPhaseMax = Duration::Seconds(10);

}  // namespace

void StartPhase::SetJoinState(Instant now, JoinState state) {
  if (std::exchange(join_state_, state) == state) return;
  ends_at_ = state == JoinState::kJoined ? now + kStartPhaseMax : Instant::Never();
}

const TopicLog* StartPhase::TakeBacklogFor(Instant now, const std::string& member) {
  if (!is_asking_ && now >= ends_at_) End();
  return backlog_ && receivers_.insert(member).second ? &*backlog_ : nullptr;
}

bool StartPhase::IsFull(Instant now, Duration round_trip) const {
  return join_state_ != JoinState::kHinted && backlog_ &&
         backlog_->bytes() >= limits_.queue_bytes &&
         now < backlog_->waiting_since() + kBacklogBlocksFor.At(round_trip);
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

bool StartPhase::OnLoss(Instant now) {
  backlog_.reset();
  return OnPublish(now, {}, {});
}

Instant StartPhase::Step(Instant now, bool awaits_members, Duration round_trip) {
  if (join_state_ == JoinState::kJoined && !awaits_members) {
    End();
    return Instant::Never();
  }
  if (backlog_ && now >= backlog_->waiting_since() + kBacklogKeptFor.At(round_trip)) {
    backlog_.reset();
  }
  if (!backlog_) return Instant::Never();
  const Wait wait = IsFull(now, round_trip) ? kBacklogBlocksFor : kBacklogKeptFor;
  return backlog_->waiting_since() + wait.At(round_trip);
}

void StartPhase::End() {
  ends_at_ = Instant();
  is_asking_ = false;
  receivers_.clear();
  backlog_.reset();
}

}  // namespace sotto::bus
