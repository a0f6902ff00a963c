#include "gossip/protocol/lifecycle/peer_lifecycle.h"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <utility>

namespace sotto {
namespace {

constexpr int64_t kCertificateGraceS = 3'600;

}  // namespace

// ---- statements ---------------------------------------------------------------------------------

bool PeerLifecycle::Apply(const StatementRef& statement, const MemberEntry* source, bool quiet) {
  MemberEntry* member = FindOrAdd(*statement);
  if (!member) {
    ++ctx_.counters.ignored;
    return false;
  }
  // A rejected member has no incarnation left that a Forget could match.
  if (statement->kind == StatementKind::kForget && member->refused) {
    return OnForget(*member, statement, !quiet);
  }
  const StatementRef previous = member->row.owner();
  const MergeResult result = members_.Apply(*member, statement);
  if (result == MergeResult::kOwner) {
    quiet = quiet || members_.IsResuming() ||
            (!previous && sync_.join().LeavesGossipToOthers(*member, source));
    if (statement->kind == StatementKind::kLeave) {
      OnLeave(*member, quiet);
    } else {
      OnAlive(*member, previous, quiet);
    }
    for (const StatementRef& accusation : member->row.Effective()) {
      OnAccusation(*member, accusation, nullptr, !quiet);
    }
  } else if (result == MergeResult::kAccusationWaits) {
    // The accuser knows a newer Alive, so ask the sender for it.
    if (ctx_.now < member->limits->ask_after) return true;
    member->limits.Edit().ask_after = ctx_.now + ctx_.options.probe_interval;
    if (MemberEntry* sender = source ? members_.Find(source->name) : nullptr) {
      gossip_.SendMessages(*sender, {WantOwner{member->name}});
    }
  } else if (IsOwnersKind(statement->kind)) {
    gossip_.NoteDuplicate(*statement);
  } else if (previous && previous->incarnation == statement->incarnation) {
    // This includes an accusation that the full row dropped: false accusers must not hide it.
    OnAccusation(*member, statement, source, result == MergeResult::kAccusation && !quiet);
  } else if (previous && source && previous->incarnation > statement->incarnation) {
    gossip_.OnStaleAccusation(*member, statement, *source);
  }
  return result != MergeResult::kUnchanged;
}

void PeerLifecycle::OnIntroduced(const StatementRef& alive, bool is_new_row) {
  MemberEntry* member = members_.FindOther(alive->subject);
  if (!member || !member->row.owner()) return;
  if (is_new_row) sync_.join().NoteStranger();
  // A process that started with an outdated boot number is ignored until it learns the current one.
  if (Supersedes(*member->row.owner(), *alive) && member->alive &&
      !member->Runs(alive->alive->boot_id)) {
    gossip_.SendToStale(alive, *member);
  }
}

MemberEntry* PeerLifecycle::FindOrAdd(const Statement& statement) {
  if (MemberEntry* member = members_.Find(statement.subject)) return member;
  const std::string_view accuser =
      IsOwnersKind(statement.kind) ? std::string_view() : std::string_view(statement.signer);
  if (!accuser.empty() && !members_.MayIntroduce(accuser)) return nullptr;
  if (members_.rows().size() >= ctx_.options.members_max) {
    // A member that announces itself replaces a name that is only accused.
    MemberEntry* unlisted = members_.OldestUnlisted();
    if (!unlisted) return nullptr;
    Remove(*unlisted);
  }
  MemberEntry& member = members_.Add(statement.subject, accuser);
  // The application already knows a lost member, so it gets kReturned and not kJoined.
  member.told = sync_.reconnector().OnRowAdded(member.name);
  return &member;
}

void PeerLifecycle::Remove(MemberEntry& member) {
  sync_.reconnector().OnRowRemoved(member.name);
  members_.Remove(member);
}

void PeerLifecycle::OnAlive(MemberEntry& member, const StatementRef& previous, bool quiet) {
  const StatementRef alive = member.row.owner();
  const StatementRef last = member.alive;
  const bool risen = !previous || alive->incarnation > previous->incarnation;
  const bool restarted = !member.Runs(alive->alive->boot_id);
  const bool changed = restarted || last->alive->addresses != alive->alive->addresses ||
                       last->alive->tags != alive->alive->tags;
  members_.AdoptAlive(member, alive);
  if (HasExpired(member)) {
    if (!member.listed || member.IsLiving()) Expire(member);
    return;
  }
  BroadcastClass broadcast_class = changed ? BroadcastClass::kUpdate : BroadcastClass::kRefutation;
  if (!member.listed || !member.IsLiving()) {
    // Only a higher incarnation revives a member.
    if (!risen) return;
    const bool was_dead = member.listed && member.state == MemberState::kDead;
    if (restarted) broadcast_class = BroadcastClass::kJoin;
    member.expired = false;
    SetState(member, MemberState::kAlive);
    sync_.reconnector().Remove(member.name);
    const bool was_known = std::exchange(member.told, true);
    members_.Emit(was_known ? EventKind::kReturned : EventKind::kJoined, member);
    health_.minority().NoteArrival(member);
    if (was_dead) {
      detector_.suspicions().history().Returned(member.name, alive->incarnation);
      sync_.reconnector().Hurry();
      health_.minority().OnMemberReturned();
      detector_.scan().OnMemberReturned();
    }
  } else if (member.state == MemberState::kSuspect && risen) {
    // A restart does not prove the accusers wrong.
    detector_.suspicions().End(
        member, restarted ? Suspicions::Outcome::kMoot : Suspicions::Outcome::kRefuted);
    SetState(member, MemberState::kAlive);
    members_.Emit(EventKind::kRefuted, member);
    if (changed) members_.Emit(EventKind::kUpdated, member);
    broadcast_class = BroadcastClass::kRefutation;
  } else {
    members_.UpdateHash(member);
    if (changed) members_.Emit(EventKind::kUpdated, member);
  }
  if (!quiet) gossip_.Broadcast(broadcast_class, alive);
}

void PeerLifecycle::OnLeave(MemberEntry& member, bool quiet) {
  detector_.suspicions().End(member, Suspicions::Outcome::kMoot);
  const bool was_forgotten = member.listed && member.state == MemberState::kForgotten;
  const bool news = member.listed && member.state != MemberState::kLeft && !was_forgotten;
  SetState(member, MemberState::kLeft);
  if (was_forgotten) members_.Hide(member);
  sync_.reconnector().Remove(member.name);
  if (news && member.told) members_.Emit(EventKind::kLeft, member);
  if (!quiet) gossip_.Broadcast(BroadcastClass::kDeath, member.row.owner());
}

void PeerLifecycle::OnAccusation(MemberEntry& member, const StatementRef& accusation,
                                 const MemberEntry* source, bool forward) {
  if (member.IsLiving()) return detector_.OnAccusation(member, accusation, source, forward);
  if (accusation->kind == StatementKind::kForget) OnForget(member, accusation, forward);
}

bool PeerLifecycle::OnForget(MemberEntry& member, const StatementRef& forget, bool forward) {
  if (member.state == MemberState::kForgotten) return false;
  Declare(member, MemberState::kForgotten, {forget->signer});
  if (forward) gossip_.Broadcast(BroadcastClass::kDeath, forget);
  return true;
}

// ---- states -------------------------------------------------------------------------------------

void PeerLifecycle::SetState(MemberEntry& member, MemberState state) {
  const Membership::Change change = members_.SetState(member, state);
  if (change == Membership::Change::kNowLiving) {
    health_.OnMemberLiving();
    detector_.prober().AddTarget(member);
    gossip_.AddTarget(member);
  } else if (change == Membership::Change::kNoLongerLiving) {
    detector_.prober().RemoveTarget(member);
    gossip_.RemoveTarget(member);
    health_.ClearSendRefused(member);
  }
  health_.minority().Update();
}

void PeerLifecycle::Declare(MemberEntry& member, MemberState state, std::vector<std::string> by,
                            std::string detail) {
  const bool is_dead = state == MemberState::kDead;
  detector_.suspicions().End(member, is_dead && !member.expired ? Suspicions::Outcome::kConfirmed
                                                                : Suspicions::Outcome::kMoot);
  SetState(member, state);
  if (is_dead) {
    gossip_.AddDeadTarget(member);
    sync_.reconnector().Add(member);
    sync_.contacts().OnMemberDied(member);
  } else {
    sync_.reconnector().Remove(member.name);
  }
  sync_.reconnector().Rearm();
  if (member.told) {
    members_.Emit(is_dead ? EventKind::kDied : EventKind::kForgotten, member, std::move(by),
                  std::move(detail));
  }
  if (!is_dead) health_.OnMemberForgotten();
}

void PeerLifecycle::OnMemberTimer(MemberEntry& member) {
  if (!member.listed || member.hidden) return Remove(member);
  if (member.state == MemberState::kSuspect) {
    if (const std::optional<MemberState> verdict = detector_.suspicions().OnTimer(member)) {
      Declare(member, *verdict, AccusersOf(member));
      detector_.suspicions().AnnounceDeath(member);
    }
    return;
  }
  members_.Hide(member);
  if (member.told) members_.Emit(EventKind::kReaped, member);
  health_.minority().Update();
}

// The verdict is not signed, because each node on this side runs its own scan.
void PeerLifecycle::OnCutOff(MemberEntry& member) {
  detector_.suspicions().OnProbeFailed(member, {.direct_failed = true}, /*may_sign=*/false);
  Declare(member, Suspicions::VerdictOn(member), AccusersOf(member), "cut off by a partition");
}

bool PeerLifecycle::Forget(std::string_view name) {
  if (name == ctx_.self.name()) return false;
  MemberEntry* member = members_.Find(name);
  if (!member || !member->listed) return sync_.reconnector().Forget(name);
  if (member->state == MemberState::kForgotten) return true;
  if (ctx_.rules.Allows(ctx_.group, Permission::kAdminister)) {
    detector_.suspicions().Accuse(*member, StatementKind::kForget);
  }
  Declare(*member, MemberState::kForgotten, {ctx_.self.name()});
  return true;
}

// ---- certificates -------------------------------------------------------------------------------

void PeerLifecycle::OnUntrusted(std::span<const Hash256> certificates) {
  const auto is_rejected = [certificates](const StatementRef& statement) {
    return statement &&
           std::binary_search(certificates.begin(), certificates.end(), statement->certificate);
  };
  // This includes members that are dead or have left, whose datagrams would still be decrypted.
  for (const auto& member : members_.rows()) {
    if (is_rejected(member->alive) || is_rejected(member->row.owner())) Reject(*member);
  }
  sync_.reconnector().RemoveIf(is_rejected);
}

// Only the name stays, as dead if the member was living. It gets no packets and is not dialed.
void PeerLifecycle::Reject(MemberEntry& member) {
  members_.Reject(member);
  if (&member == &members_.own()) return;
  detector_.suspicions().End(member, Suspicions::Outcome::kMoot);
  sync_.reconnector().Remove(member.name);
  gossip_.RemoveDeadTarget(member);
  if (!member.IsLiving()) return;
  SetState(member, MemberState::kDead);
  if (member.told) members_.Emit(EventKind::kDied, member, {}, "certificate rejected");
}

void PeerLifecycle::OnWallClock(int64_t unix_s) {
  const bool is_set_back = unix_s < wall_unix_s_ || is_clock_suspect_;
  wall_unix_s_ = unix_s;
  if (is_set_back) {
    // The clock was wrong. These members are now told that they are dead, so they can refute it.
    for (const auto& member : members_.rows()) {
      if (member->alive && !member->refused && !HasExpired(*member)) member->expired = false;
    }
  }
  const size_t living = members_.living().size();
  std::vector<MemberEntry*> expired;
  for (MemberEntry* member : members_.living()) {
    if (HasExpired(*member)) expired.push_back(member);
  }
  // If most certificates appear expired, this host's clock or the CA is the likelier fault.
  const bool is_implausible = expired.size() * 2 > living;
  if (is_implausible && !is_clock_suspect_) {
    ctx_.Emit(EventKind::kClockSuspect,
              std::to_string(expired.size()) + " of " + std::to_string(living) +
                  " certificates appear expired, so this host's clock is probably wrong");
  }
  is_clock_suspect_ = is_implausible;
  if (is_implausible) {
    wall_unix_s_ = 0;
    return;
  }
  std::sort(expired.begin(), expired.end(),
            [](const MemberEntry* a, const MemberEntry* b) { return a->name < b->name; });
  for (MemberEntry* member : expired) Expire(*member);
}

bool PeerLifecycle::HasExpired(const MemberEntry& member) const {
  if (wall_unix_s_ == 0 || !member.alive) return false;
  const int64_t not_after = member.alive->alive->not_after_unix_s;
  return not_after > 0 && not_after < wall_unix_s_ - kCertificateGraceS;
}

void PeerLifecycle::Expire(MemberEntry& member) {
  member.expired = true;
  Declare(member, MemberState::kDead, {}, "certificate expired");
}

}  // namespace sotto
