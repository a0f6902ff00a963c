#include "gossip/protocol/sync/contact_dialer.h"

#include "gossip/base/check.h"
#include "gossip/protocol/reply_wait.h"
#include "gossip/protocol/sync/retry_list.h"

namespace sotto {
namespace {

// In probe intervals. A contact in a mass join is slow, and each joiner that stops waiting for it
// adds gossip and probes to the load.
constexpr int64_t kFirstSyncStallIntervals = 3;

}  // namespace

ContactDialer::ContactDialer(ProtocolContext& ctx, const Membership& members, SyncTracker& syncs,
                             JoinRepair& join, uint32_t contacts)
    : ctx_(ctx), members_(members), syncs_(syncs), join_(join) {
  for (uint32_t i = 0; i < contacts; ++i) contacts_.try_emplace(i);
}

void ContactDialer::Start() {
  for (const auto& [index, contact] : contacts_) {
    first_round_.insert(index);
    OnTimer(index);
  }
}

// Adding a known contact again ends its backoff.
void ContactDialer::Add(uint32_t index) {
  const Contact& contact = contacts_[index];
  join_.OnContactAdded();
  if (ctx_.self.started && !IsConnected(contact)) OnTimer(index);
}

bool ContactDialer::AddOnce(uint32_t index) {
  if (ctx_.self.IsSilent() || ctx_.self.leaving) return false;
  SOTTO_CHECK(!contacts_.contains(index));
  join_.OnContactAdded();
  contacts_[index].once = true;
  if (ctx_.self.started) OnTimer(index);
  return true;
}

bool ContactDialer::IsConnected(const Contact& contact) const {
  return !contact.member.empty() &&
         (contact.member == ctx_.self.name() || members_.FindLiving(contact.member));
}

Duration ContactDialer::IdlePause() {
  return ctx_.sync_rng.Between(ctx_.options.retry_max / 2, ctx_.options.retry_max);
}

Duration ContactDialer::BackOff(int attempts) {
  return JitteredBackOff(ctx_.options.retry_min, ctx_.options.retry_max, attempts, ctx_.sync_rng);
}

void ContactDialer::OnTimer(uint32_t index) {
  Contact& contact = contacts_.at(index);
  if (contact.in_flight || ctx_.self.IsSilent() || ctx_.self.leaving) return;
  if (IsConnected(contact)) return ctx_.Arm(TimerKind::kContact, ctx_.now + IdlePause(), index);
  contact.in_flight = true;
  const SyncReason reason = contact.member.empty() ? SyncReason::kJoin : SyncReason::kRetry;
  syncs_.Begin({.reason = reason, .contact = index}, ContactId{index});
}

void ContactDialer::OnTableReceived() {
  if (!AwaitsFirstAnswer() || members_.living().empty()) return;
  ctx_.Arm(TimerKind::kFirstSyncStalled,
           ctx_.now + ReplyWait(ctx_.options.probe_interval * kFirstSyncStallIntervals,
                                members_.LongestRoundTrip(), kNewStreamTrips));
}

void ContactDialer::OnSyncFinished(uint32_t index, SyncOutcome outcome, const Source* peer) {
  Contact& contact = contacts_.at(index);
  contact.in_flight = false;
  const bool answered = Succeeded(outcome) && peer;
  if (outcome == SyncOutcome::kSelf) contact.member = ctx_.self.name();
  if (answered) {
    contact.member = peer->name;
    join_.OnContactAnswered(peer->name);
  }
  first_round_.erase(index);
  if (!AwaitsFirstAnswer()) ctx_.Cancel(TimerKind::kFirstSyncStalled);
  if (contact.once) {
    contacts_.erase(index);
    // With nobody left to ask, this is the same as a start without contacts.
    if (!answered && contacts_.empty() && members_.rows().size() == 1) join_.MarkCaughtUp();
    return;
  }
  // A contact that sent no Alive of its own was still starting, so it is dialed again soon.
  const bool known = answered && members_.Find(peer->name) != nullptr;
  const bool busy = outcome == SyncOutcome::kBusy;
  contact.attempts = known || outcome == SyncOutcome::kSelf ? 0 : contact.attempts + (busy ? 0 : 1);
  const Duration wait = busy                    ? syncs_.BusyPause()
                        : contact.attempts == 0 ? IdlePause()
                                                : BackOff(contact.attempts - 1);
  ctx_.Arm(TimerKind::kContact, ctx_.now + wait, index);
}

void ContactDialer::OnMemberDied(const MemberEntry& member) {
  for (const auto& [index, contact] : contacts_) {
    if (contact.member != member.name || contact.in_flight) continue;
    ctx_.Arm(TimerKind::kContact, ctx_.now + BackOff(1), index);
  }
}

}  // namespace sotto
