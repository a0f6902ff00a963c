#include "gossip/protocol/membership/membership.h"

#include <algorithm>
#include <span>

#include "gossip/base/check.h"

namespace sotto {
namespace {

// Limits on rows for names that are accused but have never announced themselves.
constexpr size_t kUnlistedMax = 1'024;
constexpr int64_t kUnlistedPerAccuser = 16;
constexpr Duration kUnlistedKeep = Duration::Seconds(60);

bool IsShownAsDead(const MemberEntry& member) {
  return member.listed && member.state == MemberState::kDead && !member.hidden;
}

}  // namespace

bool IsMembershipStatement(const StatementRef& statement) {
  if (!statement || statement->subject.empty() || statement->signer.empty()) return false;
  if (!IsMembershipKind(statement->kind)) return false;
  if (statement->alive.has_value() != (statement->kind == StatementKind::kAlive)) return false;
  return (statement->signer == statement->subject) == IsOwnersKind(statement->kind);
}

std::vector<std::string> AccusersOf(const MemberEntry& member) {
  std::vector<std::string> result;
  if (member.suspicion) result = member.suspicion->accusers();
  for (const StatementRef& accusation : member.row.Effective()) {
    result.push_back(accusation->signer);
  }
  std::sort(result.begin(), result.end());
  result.erase(std::unique(result.begin(), result.end()), result.end());
  return result;
}

std::optional<Incarnation> AccusedAt(const MemberEntry& member) {
  if (member.row.owner()) return member.row.owner()->incarnation;
  return member.refused;
}

Membership::Membership(ProtocolContext& ctx)
    : ctx_(ctx),
      table_(static_cast<size_t>(ctx.options.accusers_max)),
      own_(table_.Add(ctx.self.name())),
      hasher_(ctx.self.identity.cluster),
      hash_changed_at_(ctx.now) {
  own_.since = ctx.now;
}

// ---- lookups ------------------------------------------------------------------------------------

std::vector<MemberEntry*> Membership::PickLiving(size_t count, const MemberEntry* except) {
  std::vector<MemberEntry*> pool;
  const size_t available = living_.size() - (except && except->IsLiving() ? 1 : 0);
  count = std::min(count, available);
  if (count * 2 >= available) {
    for (MemberEntry* member : living_) {
      if (member != except) pool.push_back(member);
    }
    ctx_.gossip_rng.Shuffle(std::span<MemberEntry*>(pool));
    pool.resize(count);
    return pool;
  }
  // For a small sample, redrawing duplicates is cheaper than a shuffle.
  while (pool.size() < count) {
    MemberEntry* member = living_[ctx_.gossip_rng.Below(living_.size())];
    const bool taken = std::find(pool.begin(), pool.end(), member) != pool.end();
    if (member != except && !taken) pool.push_back(member);
  }
  return pool;
}

MemberEntry* Membership::NextOnRing() {
  if (next_on_ring_) return next_on_ring_;
  for (MemberEntry* member : RingSuccessors(1)) next_on_ring_ = member;
  return next_on_ring_;
}

std::vector<MemberEntry*> Membership::RingSuccessors(size_t count) const {
  // Unsigned distances wrap around, as the ring does.
  const auto is_nearer = [this](const MemberEntry* a, const MemberEntry* b) {
    return a->ring_place - own_.ring_place < b->ring_place - own_.ring_place;
  };
  std::vector<MemberEntry*> nearest;
  for (MemberEntry* member : living_) {
    if (member->state == MemberState::kSuspect) continue;
    nearest.insert(std::ranges::upper_bound(nearest, member, is_nearer), member);
    if (nearest.size() > count) nearest.pop_back();
  }
  return nearest;
}

StatementRef Membership::StatementOf(const MemberEntry& member) const {
  if (&member != &own_ || ctx_.self.name_conflict) return member.row.owner();
  return ctx_.self.leave ? nullptr : ctx_.self.alive;
}

Membership::Voters Membership::CountVoters() const {
  const Voters all{LivingCount(), LivingCount() + dead_shown_, false};
  const size_t own = own_.ephemeral ? 1 : 0;
  const Voters permanent{all.living - ephemeral_.living - own, all.known - ephemeral_.known - own,
                         true};
  return permanent.known == 0 || permanent.known == all.known ? all : permanent;
}

// ---- rows ---------------------------------------------------------------------------------------

// An accuser that invents names must not fill the table.
bool Membership::MayIntroduce(std::string_view accuser) const {
  if (table_.size() >= ctx_.options.members_max || unlisted_.size() >= kUnlistedMax) return false;
  const auto by = std::count_if(unlisted_.begin(), unlisted_.end(),
                                [accuser](const auto& entry) { return entry.second == accuser; });
  return by < kUnlistedPerAccuser;
}

MemberEntry* Membership::OldestUnlisted() const {
  return unlisted_.empty() ? nullptr : Find(unlisted_.begin()->first);
}

MemberEntry& Membership::Add(std::string_view name, std::string_view accuser) {
  MemberEntry& member = table_.Add(name);
  if (accuser.empty()) return member;  // its own statement lists it at once
  unlisted_.emplace(member.number, accuser);
  ctx_.Arm(TimerKind::kMember, ctx_.now + kUnlistedKeep, member.number);
  return member;
}

void Membership::Remove(MemberEntry& member) {
  SOTTO_CHECK(!member.IsLiving() && &member != &own_);
  unlisted_.erase(member.number);
  ctx_.Cancel(TimerKind::kMember, member.number);
  NoteChanged(member);
  table_.Remove(member);
}

MergeResult Membership::Apply(MemberEntry& member, const StatementRef& statement) {
  const MergeResult result = member.row.Merge(statement);
  if (result == MergeResult::kOwner) {
    unlisted_.erase(member.number);
    member.refused.reset();
  }
  return result;
}

void Membership::OnPause(Duration late) {
  // Replicas keep a tombstone for 3 minutes, whatever this node's own settings are.
  const ProtocolOptions& options = ctx_.options;
  const Duration kept = std::min({options.keep_left, options.keep_dead, Duration::Minutes(3)});
  if (late > kept / 2) resumed_ = ctx_.now + options.gossip_interval;
}

void Membership::AdoptAlive(MemberEntry& member, const StatementRef& alive) {
  const BootId& boot_id = alive->alive->boot_id;
  if (&member != &own_ && (!member.alive || member.alive->alive->boot_id != boot_id)) {
    table_.SetBoot(member, boot_id);
    member.knows_us = false;
    member.heard = member.answered = ctx_.now;
    member.hello_after = ctx_.now;
    member.rtt.reset();
    member.view.reset();
    member.has_synced = false;
    member.sync_failure_order = 0;
    member.first_probe = MemberEntry::FirstProbe::kNone;
    member.probes_since_datagram = member.probes_since_stream = UINT8_MAX;
  }
  member.alive = alive;
  NoteChanged(member);
  RemoveFromCounts(member);
  member.ephemeral = is_ephemeral_ && is_ephemeral_(*alive);
  AddToCounts(member);
}

// A stolen key may have signed the highest possible incarnation. Clearing the row lets the member
// return with a new certificate at any incarnation.
void Membership::Reject(MemberEntry& member) {
  const std::optional<Incarnation> incarnation = AccusedAt(member);
  member.row = Row(static_cast<size_t>(ctx_.options.accusers_max));
  if (&member == &own_) {
    // The row may have held another process's statement. A new certificate signs a new Alive.
    if (ctx_.self.alive && !ctx_.self.name_conflict) own_.row.Merge(ctx_.self.alive);
    UpdateHash(own_);
    return;
  }
  table_.ForgetBoot(member);
  member.alive.reset();
  member.refused = incarnation;
  NoteChanged(member);
  member.knows_us = false;
  member.expired = true;
}

// ---- round trips --------------------------------------------------------------------------------

Duration Membership::RoundTripTo(const MemberEntry* member) const {
  if (member == &own_) return {};
  return member && member->round_trip.last ? member->round_trip.estimate : longest_round_trip_;
}

void Membership::SetRoundTrip(MemberEntry& member, Duration estimate) {
  member.round_trip.estimate = estimate;
  UpdateFarthest(member);
}

void Membership::NoteContactRoundTrip(Duration measured) {
  if (!farthest_) longest_round_trip_ = std::max(longest_round_trip_, measured);
}

void Membership::UpdateFarthest(const MemberEntry& changed) {
  if (!changed.round_trip.last) return;
  const auto estimate = [](const MemberEntry* member) { return member->round_trip.estimate; };
  if (farthest_ && farthest_ != &changed && estimate(&changed) <= longest_round_trip_) return;
  const auto found = std::ranges::max_element(living_, {}, estimate);
  farthest_ = found != living_.end() && (*found)->round_trip.last ? *found : nullptr;
  longest_round_trip_ = farthest_ ? estimate(farthest_) : Duration();
}

// ---- states -------------------------------------------------------------------------------------

void Membership::AddToCounts(const MemberEntry& member) {
  if (member.state == MemberState::kSuspect) ++suspects_;
  if (IsShownAsDead(member)) ++dead_shown_;
  if (!member.ephemeral) return;
  if (member.IsLiving()) ++ephemeral_.living;
  if (member.IsLiving() || IsShownAsDead(member)) ++ephemeral_.known;
}

void Membership::RemoveFromCounts(const MemberEntry& member) {
  if (member.state == MemberState::kSuspect) --suspects_;
  if (IsShownAsDead(member)) --dead_shown_;
  if (!member.ephemeral) return;
  if (member.IsLiving()) --ephemeral_.living;
  if (member.IsLiving() || IsShownAsDead(member)) --ephemeral_.known;
}

Membership::Change Membership::SetState(MemberEntry& member, MemberState state) {
  RemoveFromCounts(member);
  if (!member.listed || member.state != state) member.since = ctx_.now;
  member.listed = true;
  member.state = state;
  member.hidden = state == MemberState::kForgotten;
  next_on_ring_ = nullptr;
  const Change change = SetLiving(member, IsLiving(state));
  AddToCounts(member);
  if (change != Change::kNone) UpdateFarthest(member);
  UpdateHash(member);
  ArmStateTimer(member);
  NoteChanged(member);
  return change;
}

Membership::Change Membership::SetLiving(MemberEntry& member, bool living) {
  if (living == member.IsLiving()) return Change::kNone;
  if (living) {
    member.living_slot = static_cast<int32_t>(living_.size());
    living_.push_back(&member);
    return Change::kNowLiving;
  }
  MemberEntry* last = living_.back();
  living_[static_cast<size_t>(member.living_slot)] = last;
  last->living_slot = member.living_slot;
  living_.pop_back();
  member.living_slot = -1;
  return Change::kNoLongerLiving;
}

void Membership::Hide(MemberEntry& member) {
  RemoveFromCounts(member);
  member.hidden = true;
  AddToCounts(member);
  ArmStateTimer(member);
  NoteChanged(member);
}

void Membership::NoteChanged(const MemberEntry& member) {
  if (changed_.empty() || changed_.back() != member.name) changed_.push_back(member.name);
  ++revision_;
  if (recent_changes_.size() == kRecentChangesKept) recent_changes_.pop_front();
  recent_changes_.push_back(member.name);
}

std::optional<std::vector<std::string>> Membership::ChangedSince(uint64_t revision) const {
  const uint64_t count = revision_ - revision;
  if (count > recent_changes_.size()) return std::nullopt;
  std::vector<std::string> names(recent_changes_.end() - static_cast<ptrdiff_t>(count),
                                 recent_changes_.end());
  std::ranges::sort(names);
  names.erase(std::ranges::unique(names).begin(), names.end());
  return names;
}

void Membership::ArmStateTimer(const MemberEntry& member) {
  if (member.state == MemberState::kSuspect) return;
  if (member.state == MemberState::kAlive) return ctx_.Cancel(TimerKind::kMember, member.number);
  const ProtocolOptions& options = ctx_.options;
  const bool left = member.state == MemberState::kLeft;
  const Duration show = left ? options.show_left : options.show_dead;
  const Duration keep = left ? options.keep_left : options.keep_dead;
  ctx_.Arm(TimerKind::kMember, member.since + (member.hidden ? keep : show), member.number);
}

void Membership::Emit(EventKind kind, const MemberEntry& about, std::vector<std::string> by,
                      std::string detail) {
  const StatementRef& owner = about.row.owner();
  ctx_.Emit({kind, ctx_.now, about.name, owner ? owner->incarnation : Incarnation(), std::move(by),
             std::move(detail)});
}

// ---- the set hash -------------------------------------------------------------------------------

void Membership::UpdateHash(MemberEntry& member) {
  StatementRef current = &member == &own_ || member.IsLiving() ? StatementOf(member) : nullptr;
  if (current == member.in_hash) return;
  if (member.in_hash) hasher_.Remove(member.name, member.in_hash->hash);
  if (current) hasher_.Add(member.name, current->hash);
  member.in_hash = std::move(current);
  hash_changed_at_ = ctx_.now;
}

void Membership::NoteView(MemberEntry& from, uint64_t hash) {
  from.view = hash;
  from.viewed = ctx_.now;
  std::erase_if(views_, [&from](const View& view) { return view.member == from.number; });
  views_.push_back({from.number, hash});
  if (views_.size() > kViewsMax) views_.erase(views_.begin());
  // One equal hash proves little after a pause, because that member may have paused too.
  const auto confirms = [this](const View& view) {
    const MemberEntry* member = FindLiving(view.member);
    return member && member->viewed >= resumed_ && view.hash == hasher_.value().low;
  };
  if (views_.size() == kViewsMax && std::ranges::all_of(views_, confirms)) agreed_ = ctx_.now;
}

}  // namespace sotto
