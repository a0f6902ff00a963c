#include "gossip/protocol/state/state_readiness.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "gossip/protocol/state/state_common.h"

namespace sotto {

bool StateReadiness::IsCatchingUp() const {
  if (!is_ready_) return true;
  return has_timed_out_alone_ &&
         std::ranges::any_of(host_.members().living(),
                             [](const MemberEntry* member) { return SupportsState(*member); });
}

void StateReadiness::OnContactAdded() {
  if (!is_ready_ || host_.members().rows().size() != 1 || !std::exchange(may_reset_, false)) return;
  is_ready_ = is_timer_armed_ = has_timed_out_ = has_timed_out_alone_ = false;
  host_.Output(StateReady{.ready = false});
}

void StateReadiness::NoteCompared(const MemberEntry& member, bool is_complete) {
  may_reset_ = has_timed_out_alone_ = false;
  if (is_ready_) return;
  compared_.insert(member.number);
  has_complete_copy_ |= is_complete;
}

void StateReadiness::Update() {
  if (is_ready_ || !host_.self().announced) return;
  while (!expected_.empty()) {
    const MemberEntry* member = host_.members().Find(expected_.back());
    if (member == nullptr || !member->listed) break;
    expected_.pop_back();
  }
  if (!MayBeReady()) {
    if (!std::exchange(is_timer_armed_, true)) host_.Arm(kStateReadyTimer, host_.now() + kTimeout);
    return;
  }
  is_ready_ = true;
  has_timed_out_alone_ = has_timed_out_ && compared_.empty();
  compared_.clear();
  expected_.clear();
  host_.Arm(kStateReadyTimer, Instant::Never());
  host_.Output(StateReady{});
}

bool StateReadiness::MayBeReady() const {
  if (has_complete_copy_ || (has_timed_out_ && !compared_.empty())) return true;
  const std::vector<MemberEntry*>& living = host_.members().living();
  // A node that has run before may have peers that are about to reconnect.
  const bool may_be_alone = was_only_member_ || host_.self().incarnation.boot_number() == 1;
  const bool knows_members = host_.IsCaughtUp() && (may_be_alone || !living.empty());
  if ((!knows_members || !expected_.empty()) && !has_timed_out_) return false;
  return std::ranges::all_of(living, [this](const MemberEntry* member) {
    return !SupportsState(*member) || HasCompared(*member);
  });
}

}  // namespace sotto
