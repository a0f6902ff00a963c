// What statements do to the table, and what this node concludes from them (docs/protocol.md, The
// table).
#include <algorithm>
#include <utility>

#include "gossip/base/check.h"
#include "gossip/protocol/protocol.h"

namespace sotto {
namespace {

// Names that are accused and have never said anything themselves: so many, for so long.
constexpr size_t kUnlistedMax = 1'024;
constexpr int64_t kUnlistedPerAccuser = 16;
constexpr Duration kUnlistedKeep = Duration::Seconds(60);

constexpr int64_t kCertificateGraceS = 3'600;

bool IsSound(const StatementRef& statement) {
  if (!statement || statement->subject.empty() || statement->signer.empty()) return false;
  if (IsSaidKind(statement->kind)) return false;
  if (statement->alive.has_value() != (statement->kind == StatementKind::kAlive)) return false;
  return (statement->signer == statement->subject) == IsOwnersKind(statement->kind);
}

}  // namespace

// ---- rows ---------------------------------------------------------------------------------------

// Whoever makes up names must not use up the room that others need.
bool Protocol::MayBringUp(std::string_view accuser) const {
  if (members_.size() >= options_.members_max || unlisted_.size() >= kUnlistedMax) return false;
  const auto by = std::count_if(unlisted_.begin(), unlisted_.end(),
                                [accuser](const auto& entry) { return entry.second == accuser; });
  return by < kUnlistedPerAccuser;
}

MemberEntry* Protocol::FindOrCreate(std::string_view name, std::string_view accuser) {
  if (MemberEntry* member = FindMember(name)) return member;
  if (!accuser.empty() && !MayBringUp(accuser)) return nullptr;
  if (members_.size() >= options_.members_max) {
    // A name that speaks for itself goes before one that is only spoken of.
    if (unlisted_.empty()) return nullptr;
    Drop(*ByNumber(unlisted_.begin()->first));
  }
  MemberEntry& member = members_.Add(name);
  unlisted_.emplace(member.number, accuser);
  // A lost member that comes back is no newcomer.
  member.told = retries_.Contains(name);
  if (member.told) std::erase(lost_, name);
  Arm(TimerKind::kMember, now_ + kUnlistedKeep, member.number);
  return &member;
}

bool Protocol::Learn(const StatementRef& statement, const MemberEntry* source, bool quiet) {
  if (statement && IsSaidKind(statement->kind)) {
    HearSaid(statement, source);
    return false;
  }
  if (!IsSound(statement)) {
    ++counters_.ignored;
    return false;
  }
  if (statement->subject == self_.name) return LearnAboutSelf(statement, source);
  const bool is_owners = IsOwnersKind(statement->kind);
  MemberEntry* member = FindOrCreate(
      statement->subject, is_owners ? std::string_view() : std::string_view(statement->signer));
  if (!member) {
    ++counters_.ignored;
    return false;
  }
  if (statement->kind == StatementKind::kForget && member->refused) {
    return ForgetRefused(*member, statement, quiet);
  }
  const StatementRef previous = member->row.owner();
  const MergeResult result = member->row.Merge(statement);
  switch (result) {
    case MergeResult::kOwner:
      OnOwnerChanged(*member, previous, quiet || IsLeftToOthers(*member, previous, source));
      return true;
    case MergeResult::kAccusationWaits:
      // Its accuser knows a statement of the member's that we lack.
      if (now_ >= member->limits->ask_after) {
        member->limits.Edit().ask_after = now_ + options_.probe_interval;
        if (MemberEntry* asked = source ? FindMember(source->name) : nullptr) {
          SendMessages(*asked, {WantOwner{member->name}});
        }
      }
      return true;
    case MergeResult::kAccusation:
    case MergeResult::kUnchanged:
      break;
  }
  if (is_owners) {
    broadcasts_.HeardAgain(*statement, TransmitLimit());
  } else if (previous && previous->incarnation == statement->incarnation) {
    // Also when the row has no room for it: a crowd of accusers must not hide a true one.
    OnEffective(*member, statement, source, result == MergeResult::kAccusation && !quiet);
  } else if (previous && source && previous->incarnation > statement->incarnation) {
    OnStale(*member, statement, *source);
  }
  return result != MergeResult::kUnchanged;
}

// In a crowd, joiners leave news of newcomers to the contact and to those who have joined: hundreds
// would tell each other of each other without end. Who is a contact itself, or no longer goes by
// one, passes on what it has first hand.
bool Protocol::IsLeftToOthers(const MemberEntry& member, const StatementRef& previous,
                              const MemberEntry* source) const {
  if (previous || !IsJoiningCrowd()) return false;
  if (source && source->number != member.number) return true;
  return joining_.GoesByContact() && !joining_.has_served();
}

// ---- the owner's statements ---------------------------------------------------------------------

void Protocol::OnOwnerChanged(MemberEntry& member, const StatementRef& previous, bool quiet) {
  unlisted_.erase(member.number);
  member.refused.reset();
  if (member.row.owner()->kind == StatementKind::kLeave) {
    OnOwnerLeft(member, quiet);
  } else {
    OnOwnerAlive(member, previous, quiet);
  }
  for (const StatementRef& accusation : member.row.Effective()) {
    OnEffective(member, accusation, nullptr, !quiet);
  }
}

void Protocol::OnOwnerAlive(MemberEntry& member, const StatementRef& previous, bool quiet) {
  const StatementRef alive = member.row.owner();
  const StatementRef last = member.alive;
  const bool risen = !previous || alive->incarnation > previous->incarnation;
  const bool restarted = !last || last->alive->boot_id != alive->alive->boot_id;
  const bool changed = restarted || last->alive->addresses != alive->alive->addresses ||
                       last->alive->tags != alive->alive->tags;
  AdoptAlive(member, alive);
  if (HasExpired(member)) {
    if (!member.listed || member.IsLiving()) {
      member.expired = true;
      Condemn(member, MemberState::kDead, {}, "certificate expired");
    }
    return;
  }
  BroadcastClass broadcast_class = changed ? BroadcastClass::kUpdate : BroadcastClass::kRefutation;
  if (!member.listed || !member.IsLiving()) {
    // Two statements of one incarnation: the conclusion stands, whichever of them wins.
    if (!risen) return;
    const bool was_dead = member.listed && member.state == MemberState::kDead;
    if (restarted) broadcast_class = BroadcastClass::kJoin;
    member.expired = false;
    SetState(member, MemberState::kAlive);
    retries_.Remove(member.name);
    Emit(std::exchange(member.told, true) ? EventKind::kReturned : EventKind::kJoined, member);
    if (was_dead) {
      cases_.Returned(member.name, alive->incarnation);
      ExpectReturns();
    }
  } else if (member.state == MemberState::kSuspect && risen) {
    // A process that was started anew does not prove its accusers wrong.
    EndSuspicion(member, restarted ? SuspicionEnd::kMoot : SuspicionEnd::kRefuted);
    SetState(member, MemberState::kAlive);
    Emit(EventKind::kRefuted, member);
    if (changed) Emit(EventKind::kUpdated, member);
    broadcast_class = BroadcastClass::kRefutation;
  } else {
    UpdateHash(member);
    if (changed) Emit(EventKind::kUpdated, member);
  }
  if (!quiet) Broadcast(broadcast_class, alive);
}

void Protocol::AdoptAlive(MemberEntry& member, const StatementRef& alive) {
  const BootId& boot_id = alive->alive->boot_id;
  if (!member.alive || member.alive->alive->boot_id != boot_id) {
    members_.SetBoot(member, boot_id);
    member.knows_us = false;
    member.heard = now_;
    member.hello_after = now_;
    member.rtt.reset();
    member.view.reset();
    member.asked = false;
    member.probes_since_datagram = member.probes_since_stream = UINT8_MAX;
  }
  member.alive = alive;
  NoteIfEphemeral(member);
}

void Protocol::OnOwnerLeft(MemberEntry& member, bool quiet) {
  EndSuspicion(member, SuspicionEnd::kMoot);
  const bool was_forgotten = member.listed && member.state == MemberState::kForgotten;
  const bool news = member.listed && member.state != MemberState::kLeft && !was_forgotten;
  SetState(member, MemberState::kLeft);
  if (was_forgotten && !member.hidden) {
    member.hidden = true;
    ArmStateTimer(member);
  }
  retries_.Remove(member.name);
  if (news && member.told) Emit(EventKind::kLeft, member);
  if (!quiet) Broadcast(BroadcastClass::kDeath, member.row.owner());
}

// ---- states -------------------------------------------------------------------------------------

void Protocol::SetState(MemberEntry& member, MemberState state) {
  const bool counted = member.listed && member.state == MemberState::kDead && !member.hidden;
  if (!member.listed || member.state != state) member.since = now_;
  member.listed = true;
  member.state = state;
  member.hidden = state == MemberState::kForgotten;
  const bool counts = state == MemberState::kDead;
  dead_shown_ += counts ? 1 : 0;
  dead_shown_ -= counted ? 1 : 0;
  SetLiving(member, state == MemberState::kAlive || state == MemberState::kSuspect);
  UpdateHash(member);
  ArmStateTimer(member);
  CheckMinority();
}

void Protocol::SetLiving(MemberEntry& member, bool living) {
  if (living == member.IsLiving()) return;
  next_on_ring_ = nullptr;
  if (living) {
    if (living_.empty()) hearing_.Restart(now_);
    member.living_slot = static_cast<int32_t>(living_.size());
    living_.push_back(&member);
    probe_order_.Insert(member.number, probe_rng_);
    circle_.Insert(member.number, living_.size(), gossip_rng_);
    ArmGossip();
    return;
  }
  MemberEntry* last = living_.back();
  living_[static_cast<size_t>(member.living_slot)] = last;
  last->living_slot = member.living_slot;
  living_.pop_back();
  member.living_slot = -1;
  probe_order_.Remove(member.number);
  circle_.Remove(member.number);
  EndRefusal(member.number);
}

void Protocol::UpdateHash(MemberEntry& member) {
  StatementRef now_in = member.IsLiving() ? member.row.owner() : nullptr;
  if (&member == own_) now_in = OwnStatement();
  if (now_in == member.in_hash) return;
  if (member.in_hash) set_hasher_.Remove(member.name, member.in_hash->hash);
  if (now_in) set_hasher_.Add(member.name, now_in->hash);
  member.in_hash = std::move(now_in);
  hash_changed_at_ = now_;
}

void Protocol::ArmStateTimer(MemberEntry& member) {
  const bool hidden = member.hidden;
  switch (member.state) {
    case MemberState::kAlive:
      return Cancel(TimerKind::kMember, member.number);
    case MemberState::kSuspect:
      return ArmSuspicion(member);
    case MemberState::kDead:
    case MemberState::kForgotten:
      return Arm(TimerKind::kMember,
                 member.since + (hidden ? options_.keep_dead : options_.show_dead), member.number);
    case MemberState::kLeft:
      return Arm(TimerKind::kMember,
                 member.since + (hidden ? options_.keep_left : options_.show_left), member.number);
  }
}

void Protocol::OnMemberTimer(MemberEntry& member) {
  if (!member.listed || member.hidden) {
    Drop(member);
    return;
  }
  if (member.state == MemberState::kSuspect) {
    OnSuspicionOver(member);
    return;
  }
  if (member.state == MemberState::kDead) --dead_shown_;
  member.hidden = true;
  ArmStateTimer(member);
  if (member.told) Emit(EventKind::kReaped, member);
  CheckMinority();
}

void Protocol::Drop(MemberEntry& member) {
  SOTTO_CHECK(!member.IsLiving() && &member != own_);
  unlisted_.erase(member.number);
  if (retries_.Contains(member.name)) {
    // The name and the address outlive the tombstone: a partition may last longer than any.
    lost_.emplace_back(member.name);
    if (lost_.size() > options_.lost_members_max) {
      retries_.Remove(lost_.front());
      lost_.pop_front();
    }
  }
  Cancel(TimerKind::kMember, member.number);
  members_.Remove(member);
}

// A thief may have spoken at the highest incarnation there is. The row goes with the certificate,
// so that the member can come back under another at any incarnation; its name stays, as dead if it
// was alive.
void Protocol::Refuse(MemberEntry& member) {
  const std::optional<Incarnation> said = AccusedAt(member);
  member.row = Row(static_cast<size_t>(options_.accusers_max));
  if (&member == own_) {
    // A rival's word under our name. Ours is signed anew when our own certificate changes.
    if (own_alive_ && !standing_.name_conflict) own_->row.Merge(own_alive_);
    UpdateHash(*own_);
    return;
  }
  members_.ForgetBoot(member);
  EndSuspicion(member, SuspicionEnd::kMoot);
  member.alive.reset();
  member.refused = said;
  member.knows_us = false;
  member.expired = true;
  // It is sent nothing, and dialled no longer.
  retries_.Remove(member.name);
  std::erase_if(recently_dead_,
                [&member](const auto& entry) { return entry.second == member.number; });
  if (!member.IsLiving()) return;
  SetState(member, MemberState::kDead);
  if (member.told) Emit(EventKind::kDied, member, {}, "certificate rejected");
}

void Protocol::NoteIfEphemeral(MemberEntry& member) {
  member.ephemeral = is_ephemeral_ && is_ephemeral_(*member.alive);
  has_met_ephemeral_ = has_met_ephemeral_ || member.ephemeral;
}

Protocol::Voters Protocol::CountVoters() const {
  const Voters all{LivingCount(), LivingCount() + dead_shown_, false};
  if (!has_met_ephemeral_) return all;
  Voters permanent{0, 0, true};
  for (const auto& member : members_.rows()) {
    if (member->ephemeral) continue;
    const bool is_living = member.get() == own_ || member->IsLiving();
    const bool is_dead = member->listed && member->state == MemberState::kDead && !member->hidden;
    if (is_living) ++permanent.living;
    if (is_living || is_dead) ++permanent.known;
  }
  return permanent.known == 0 || permanent.known == all.known ? all : permanent;
}

void Protocol::CheckMinority() {
  const Voters voters = CountVoters();
  const bool outnumbered = voters.living * 2 < voters.known;
  const bool minority = outnumbered || (census_.few_answer() && !living_.empty());
  if (minority == standing_.minority) return;
  standing_.minority = minority;
  Emit(minority ? EventKind::kMinority : EventKind::kReconnected, *own_, {},
       outnumbered == minority
           ? std::to_string(voters.living) + " of " + std::to_string(voters.known) +
                 (voters.omits_ephemeral ? " permanent" : "") +
                 " members are alive, as seen from this node"
           : "fewer than half of the members respond");
}

bool Protocol::HasExpired(const MemberEntry& member) const {
  if (wall_unix_s_ == 0 || !member.alive) return false;
  const int64_t not_after = member.alive->alive->not_after_unix_s;
  return not_after > 0 && not_after < wall_unix_s_ - kCertificateGraceS;
}

}  // namespace sotto
