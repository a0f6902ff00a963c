#include "gossip/protocol/sync/anti_entropy.h"

#include <algorithm>
#include <cstddef>
#include <vector>

#include "gossip/protocol/sync/fallback_peer.h"

namespace sotto {
namespace {

constexpr size_t kFruitlessPairsMax = 64;
// Without gossip, each so many members add a probe interval to the pause between hash syncs.
constexpr size_t kMembersPerCatchUpInterval = 250;

}  // namespace

void AntiEntropy::Start() {
  OnRoutineTimer();
  contacts_.Start();
}

void AntiEntropy::OnSyncFinished(const OpenSync& sync, SyncOutcome outcome, const Source* peer,
                                 bool reached) {
  if (sync.contact) {
    contacts_.OnSyncFinished(*sync.contact, outcome, peer);
  } else if (sync.reason == SyncReason::kRetry) {
    reconnector_.OnSyncFinished(sync, outcome, reached);
  } else if (sync.reason == SyncReason::kJoinAgain) {
    join_.OnSyncFinished(sync);
  } else if (sync.reason == SyncReason::kHash) {
    OnHashSyncFinished(sync, outcome);
  } else if (sync.repeats) {
    SeekFrom(sync.member);
  }
}

// ---- routine syncs ------------------------------------------------------------------------------

void AntiEntropy::OnRoutineTimer() {
  const Duration interval = ctx_.options.sync_interval;
  ctx_.Arm(TimerKind::kRoutineSync,
           ctx_.now + ctx_.sync_rng.Between(interval / 5 * 4, interval / 5 * 6));
  if (const MemberEntry* member = PickPeer({})) syncs_.BeginWith(SyncReason::kRoutine, *member);
}

const MemberEntry* AntiEntropy::PickPeer(std::string_view peer) {
  const std::vector<MemberEntry*>& living = members_.living();
  if (!ctx_.self.IsParticipating() || living.empty()) return nullptr;
  const MemberEntry* member = members_.FindLiving(peer);
  return member ? member : living[ctx_.sync_rng.Below(living.size())];
}

// Parallel handshakes would make a slow peer slower. An open sync may predate the key or the record
// that the caller needs, so one more follows it.
void AntiEntropy::SeekFrom(std::string_view peer) {
  const MemberEntry* member = PickPeer(peer);
  if (!member) return;
  if (OpenSync* open = syncs_.Find(SyncReason::kRoutine, member->name)) {
    open->repeats = true;
  } else {
    syncs_.BeginWith(SyncReason::kRoutine, *member);
  }
}

void AntiEntropy::SeekSync(std::string_view peer) {
  if (ctx_.now < seek_after_) return;
  // A named member has asked by a signed query. Otherwise a forged frame may be the cause.
  seek_after_ = ctx_.now + (peer.empty() ? Duration::Seconds(1) : Duration::Millis(150));
  SeekFrom(peer);
  // A node that lacks the cluster key may have declared every member dead.
  if (members_.living().empty()) reconnector_.Hurry();
}

// ---- hash syncs ---------------------------------------------------------------------------------

bool AntiEntropy::OnView(MemberEntry& from, uint64_t hash) {
  const bool agrees = hash == members_.hash().low;
  NoteView(from, hash);
  join_.NoteView(agrees);
  ConsiderHashSync();
  // Hashes differ during any mass join, and JoinRepair compares them.
  return !agrees && !join_.IsMassJoin();
}

void AntiEntropy::ConsiderHashSync() {
  const Instant now = ctx_.now;
  const size_t needed = std::min(Membership::kViewsMax, members_.living().size());
  const uint64_t own = members_.hash().low;
  std::vector<std::pair<const MemberEntry*, uint64_t>> differing;
  for (const Membership::View& view : members_.views()) {
    if (view.hash == own) continue;
    if (const MemberEntry* member = members_.FindLiving(view.member)) {
      differing.emplace_back(member, view.hash);
    }
  }
  if (members_.views().size() < needed || differing.size() * 2 <= needed) {
    differ_since_ = Instant::Never();
    return;
  }
  differ_since_ = std::min(differ_since_, now);
  if (hash_sync_in_flight_ || now < hash_sync_after_ || !ctx_.self.IsParticipating()) return;
  if (now < members_.hash_changed_at() + ctx_.options.sync_settle) return;
  if (join_.ReliesOnContact()) return;
  const bool busy = !gossip_.queue().empty() || members_.suspects() > 0;
  if (busy && now < differ_since_ + ctx_.options.sync_settle_max) return;
  std::erase_if(differing, [this](const auto& view) { return IsFruitless(view.second); });
  if (differing.empty()) return;
  const auto& [member, hash] = differing[ctx_.sync_rng.Below(differing.size())];
  if (!needs_fallback_) return StartHashSync(*member, hash);
  const MemberEntry& peer = PickFallbackPeer(members_, *member, [&](const MemberEntry& other) {
    return other.view && *other.view != own && other.viewed >= members_.hash_changed_at() &&
           !IsFruitless(*other.view);
  });
  StartHashSync(peer, peer.view.value_or(hash));
}

void AntiEntropy::OnViewWithoutGossip(MemberEntry& from, uint64_t hash) {
  NoteView(from, hash);
  if (hash == members_.hash().low || IsFruitless(hash)) return;
  if (hash_sync_in_flight_ || ctx_.now < catch_up_after_ || !ctx_.self.IsParticipating()) return;
  const auto intervals =
      static_cast<int64_t>(1 + members_.living().size() / kMembersPerCatchUpInterval);
  catch_up_after_ = ctx_.now + ctx_.options.probe_interval * intervals;
  StartHashSync(from, hash);
}

bool AntiEntropy::IsFruitless(uint64_t their_hash) const {
  return std::ranges::count(fruitless_, std::pair(members_.hash().low, their_hash)) > 0;
}

void AntiEntropy::StartHashSync(const MemberEntry& member, uint64_t their_hash) {
  hash_sync_in_flight_ = true;
  syncs_.Begin({.reason = SyncReason::kHash, .member = member.name, .their_hash = their_hash},
               member.alive);
}

void AntiEntropy::OnHashSyncFinished(const OpenSync& sync, SyncOutcome outcome) {
  const ProtocolOptions& options = ctx_.options;
  hash_sync_in_flight_ = false;
  needs_fallback_ = IsSyncFailure(outcome);
  if (!Succeeded(outcome)) {
    hash_sync_after_ = ctx_.now + (outcome == SyncOutcome::kBusy
                                       ? syncs_.BusyPause()
                                       : JitteredBackOff(options.retry_min, options.retry_max,
                                                         hash_sync_failures_++, ctx_.sync_rng));
    return;
  }
  members_.ClearViews();  // they predate this sync
  differ_since_ = Instant::Never();
  hash_sync_failures_ = 0;
  if (sync.learned || members_.hash().low != sync.own_hash) {
    hash_sync_attempts_ = 0;
    return;
  }
  fruitless_.emplace_back(sync.own_hash, sync.their_hash);
  if (fruitless_.size() > kFruitlessPairsMax) fruitless_.pop_front();
  const Duration first = std::max(options.sync_settle, options.probe_interval);
  hash_sync_after_ = ctx_.now + JitteredBackOff(first, std::max(first, options.sync_interval),
                                                hash_sync_attempts_++, ctx_.sync_rng);
}

// ---- agreement ----------------------------------------------------------------------------------

AntiEntropy::Report AntiEntropy::ReportOf(const MemberEntry& member) const {
  if (!member.view) return Report::kUnknown;
  if (*member.view == members_.hash().low) return Report::kAgrees;
  // A different hash counts only if the last change had time to reach that member.
  const Instant settled = members_.hash_changed_at() + ctx_.options.sync_settle;
  return member.viewed >= settled ? Report::kDiffers : Report::kUnknown;
}

void AntiEntropy::NoteView(MemberEntry& from, uint64_t hash) {
  const Report before = ReportOf(from);
  members_.NoteView(from, hash);
  if (ReportOf(from) != before) tally_.reset();
}

ViewAgreement AntiEntropy::Agreement() const {
  Tally current{members_.hash().low, members_.hash_changed_at(), members_.living().size()};
  if (tally_ && tally_->hash == current.hash &&
      tally_->hash_changed_at == current.hash_changed_at && tally_->living == current.living) {
    return tally_->views;
  }
  for (const MemberEntry* member : members_.living()) {
    const Report report = ReportOf(*member);
    if (report == Report::kAgrees) ++current.views.agree;
    if (report != Report::kUnknown) ++current.views.known;
  }
  return tally_.emplace(current).views;
}

}  // namespace sotto
