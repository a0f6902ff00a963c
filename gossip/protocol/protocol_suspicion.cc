// Accusations against others: what starts a suspicion, what shortens or prolongs its timer, and how
// it ends (docs/protocol.md, Failure detection).
#include <algorithm>
#include <utility>

#include "gossip/protocol/probe_times.h"
#include "gossip/protocol/protocol.h"

namespace sotto {
namespace {

BroadcastClass ClassOf(StatementKind accusation) {
  return accusation == StatementKind::kSuspect ? BroadcastClass::kSuspicion
                                               : BroadcastClass::kDeath;
}

// The order of Row within one accuser.
bool IsAtLeast(StatementKind held, StatementKind wanted) {
  return static_cast<int>(held) >= static_cast<int>(wanted);
}

}  // namespace

void Protocol::OnEffective(MemberEntry& member, const StatementRef& accusation,
                           const MemberEntry* source, bool tell_on) {
  const std::string& signer = accusation->signer;
  if (!member.IsLiving()) {
    if (member.state == MemberState::kForgotten) return;
    if (accusation->kind == StatementKind::kForget) {
      Condemn(member, MemberState::kForgotten, {signer}, {});
      if (tell_on) Broadcast(BroadcastClass::kDeath, accusation);
    }
    return;
  }
  const auto note = [&] {
    cases_.Accuse(now_, member.name, accusation->incarnation, signer, accusation->kind,
                  accusation->evidence);
  };
  if (member.suspicion && !member.suspicion->WouldCount(signer)) {
    // One that counts already may have become more certain.
    const bool counts = member.suspicion->HasAccuser(signer);
    if (counts) {
      note();
      ArmSuspicion(member);
    }
    const bool is_news = accusation->kind == StatementKind::kDead && CheckConcluded(member);
    if ((counts || is_news) && tell_on) Broadcast(ClassOf(accusation->kind), accusation);
    return;
  }
  // This node may be the only one that reaches the accused before a suspicion ends early elsewhere.
  const bool tells_accused = options_.quick_checks && options_.lifeguard.buddy;
  if (signer != self_.name && signers_.IsDiscredited(now_, signer)) {
    ++counters_.accusations_ignored;
    // Who is not believed may still be mistaken in good faith, on a bad link, or right this time:
    // what it says to us itself goes to the accused alone, whose answer then reaches it, and whose
    // silence this node goes by. What others bring goes there once two accuse.
    const bool is_first_hand = source && source->name == signer;
    const std::vector<StatementRef> all = member.row.Effective();
    const bool is_seconded = tells_accused && tell_on && all.size() >= 2;
    if ((!is_first_hand && !is_seconded) || !signers_.TakeToken(now_, signer)) return;
    if (is_seconded && all.size() == 2) {
      for (const StatementRef& each : all) SendStatement(member, each);
    } else {
      SendStatement(member, accusation);
    }
    if (is_first_hand) CheckAccused(member);
    return;
  }
  if (signer != self_.name && !signers_.TakeToken(now_, signer)) {
    ++counters_.accusations_ignored;
    return;
  }
  Suspect(member, signer);
  if (signer != self_.name) {
    const uint64_t checks = counters_.checks;
    CheckAccused(member);
    const bool is_pinged = counters_.checks != checks;  // the ping carries it
    const bool is_heard = member.knows_us && now_ < member.heard + member.suspicion->bounds().min;
    if (tells_accused && is_heard && !is_pinged) SendStatement(member, accusation);
    if (accusation->kind == StatementKind::kDead) CheckConcluded(member);
  }
  note();
  if (tell_on) Broadcast(ClassOf(accusation->kind), accusation);
}

bool Protocol::Suspect(MemberEntry& member, std::string_view accuser) {
  if (member.suspicion) {
    if (!member.suspicion->Confirm(accuser)) return false;
    ArmStateTimer(member);
    return true;
  }
  const SuspicionBounds bounds = SuspicionBounds::For(options_, LivingCount());
  member.suspicion = std::make_unique<Suspicion>(bounds, now_, accuser);
  next_on_ring_ = nullptr;
  ++suspicions_;
  SetState(member, MemberState::kSuspect);
  Emit(EventKind::kSuspected, member, {std::string(accuser)});
  Instant warning = member.suspicion->NextWarning();
  // An answer that gossip has not brought is asked for before a silent host ends the suspicion.
  if (options_.quick_checks && living_.size() <= kCheckersMax) {
    warning = std::min(warning, now_ + SilentPatience(options_) * 2 / 3);
  }
  Arm(TimerKind::kWarn, warning, member.number);
  // Many at once: is it they, or we?
  if (suspicions_ >= 2 && suspicions_ * 4 >= living_.size()) ConsiderCensus();
  return true;
}

void Protocol::OnSuspicionOver(MemberEntry& member) {
  if (now_ < EndOf(member)) return ArmSuspicion(member);
  if (AsksHostAgain(member)) return;
  const std::vector<StatementRef> effective = member.row.Effective();
  const bool forget = std::any_of(effective.begin(), effective.end(), [](const StatementRef& a) {
    return a->kind == StatementKind::kForget;
  });
  Condemn(member, forget ? MemberState::kForgotten : MemberState::kDead, AccusersOf(member), {});
  // Those who accused say what came of it; the others are silent, or n nodes would sign n verdicts.
  if (OwnAccusationOf(member) && MayAccuse()) {
    RequestAccusation(member, StatementKind::kDead, {.broadcast = true});
  }
}

void Protocol::ArmSuspicion(const MemberEntry& member) {
  // An answer may end this node's doubt in itself at any moment.
  const Instant look = IsDoubtful() ? now_ + options_.gossip_interval : Instant::Never();
  Arm(TimerKind::kMember, std::min(look, EndOf(member)), member.number);
}

// Whoever hears nobody, or cannot open what it hears, is the likelier cause, and takes its time;
// yet an outsider that causes it must not keep the dead alive for ever. While nothing leaves this
// machine nobody could answer it: so long none ends.
Instant Protocol::EndOf(const MemberEntry& member) const {
  const Suspicion& suspicion = *member.suspicion;
  Instant end = suspicion.deadline();
  if (hearing_.hears_nobody() || IsUnanswered()) end = std::max(end, suspicion.latest());
  if (HasKeyTrouble()) {
    end = std::max(end, suspicion.start() + suspicion.bounds().min * options_.suspicion_beta);
  }
  if (send_trouble_.IsMute(now_)) end = std::max(end, now_ + suspicion.bounds().min);
  return std::min(end, EarlyEndOf(member));
}

void Protocol::Condemn(MemberEntry& member, MemberState state, std::vector<std::string> by,
                       std::string detail) {
  EndSuspicion(member, state == MemberState::kDead && !member.expired ? SuspicionEnd::kConfirmed
                                                                      : SuspicionEnd::kMoot);
  SetState(member, state);
  if (state == MemberState::kDead) {
    recently_dead_.emplace_back(now_, member.number);
    if (member.alive) retries_.Add(now_, member.name, member.alive, sync_rng_);
    ScheduleContactOf(member);
  } else {
    retries_.Remove(member.name);
  }
  ArmRetry();
  if (member.told) {
    Emit(state == MemberState::kDead ? EventKind::kDied : EventKind::kForgotten, member,
         std::move(by), std::move(detail));
  }
  if (state != MemberState::kForgotten || !standing_.isolated || !living_.empty()) return;
  for (const auto& other : members_.rows()) {
    if (other->listed && other->alive && other->state == MemberState::kDead) return;
  }
  // No member is left that could end the isolation.
  hearing_ = Hearing(now_);
  health_.Excuse();
  health_.Improve(now_, /*is_quick=*/true);
  Arm(TimerKind::kIsolation, now_ + SilenceMax());
  UpdateIsolated("every unreachable member was forgotten");
}

void Protocol::EndSuspicion(MemberEntry& member, SuspicionEnd end) {
  if (!member.suspicion) return;
  EndCase(member, end);
  if (end != SuspicionEnd::kMoot) {
    const bool refuted = end == SuspicionEnd::kRefuted;
    (refuted ? counters_.refuted_after : counters_.died_after)
        .Add(now_ - member.suspicion->start());
    for (const std::string& accuser : AccusersOf(member)) {
      if (accuser == self_.name) continue;
      // The others have looked because of the first.
      if (refuted && options_.quick_checks && accuser != member.suspicion->begun_by()) continue;
      if (refuted) {
        signers_.Refuted(now_, accuser);
      } else {
        signers_.Confirmed(now_, accuser);
      }
    }
  }
  member.suspicion.reset();
  next_on_ring_ = nullptr;
  member.host.Reset();
  --suspicions_;
  Cancel(TimerKind::kWarn, member.number);
}

void Protocol::EndCase(const MemberEntry& member, SuspicionEnd end) {
  const StatementRef& owner = member.row.owner();
  const bool left = owner && owner->kind == StatementKind::kLeave;
  if (end == SuspicionEnd::kConfirmed) {
    cases_.End(now_, member.name, SuspicionCase::End::kDied);
  } else if (end == SuspicionEnd::kRefuted) {
    cases_.End(now_, member.name, SuspicionCase::End::kRefuted, owner->incarnation);
  } else {
    cases_.End(now_, member.name, left ? SuspicionCase::End::kLeft : SuspicionCase::End::kMoot);
  }
}

std::vector<std::string> Protocol::AccusersOf(const MemberEntry& member) const {
  std::vector<std::string> result;
  if (member.suspicion) result = member.suspicion->accusers();
  for (const StatementRef& accusation : member.row.Effective()) {
    result.push_back(accusation->signer);
  }
  std::sort(result.begin(), result.end());
  result.erase(std::unique(result.begin(), result.end()), result.end());
  return result;
}

void Protocol::RequestAccusation(MemberEntry& member, StatementKind kind, Accuse how) {
  const std::optional<Incarnation> incarnation = AccusedAt(member);
  if (!IsActive() || !incarnation) return;
  if (const StatementRef* held = OwnAccusationOf(member); held && IsAtLeast((*held)->kind, kind)) {
    if (how.tell) SendStatement(member, *held);
    return;
  }
  Accuse& wanted = accusations_wanted_[{member.name, kind}];
  wanted.broadcast |= how.broadcast;
  wanted.tell |= how.tell;
  StatementDraft draft;
  draft.kind = kind;
  draft.subject = member.name;
  draft.incarnation = *incarnation;
  if (kind != StatementKind::kForget) {
    draft.evidence = cases_.EvidenceOf(member.name, draft.incarnation, self_.name);
  }
  actions_.push_back(SignStatement{std::move(draft)});
}

void Protocol::OnAccusationSigned(const StatementRef& statement) {
  const auto it = accusations_wanted_.find({statement->subject, statement->kind});
  if (it == accusations_wanted_.end()) return;
  const Accuse how = it->second;
  accusations_wanted_.erase(it);
  MemberEntry* member = FindMember(statement->subject);
  // The member may have answered while we signed.
  if (!member || AccusedAt(*member) != statement->incarnation) return;
  // Where the row is empty it would wait for a statement that nobody takes any longer.
  if (!member->refused) member->row.Merge(statement);
  if (how.broadcast) Broadcast(ClassOf(statement->kind), statement);
  if (how.tell) SendStatement(*member, statement);
}

std::optional<Incarnation> Protocol::AccusedAt(const MemberEntry& member) {
  if (member.row.owner()) return member.row.owner()->incarnation;
  return member.refused;
}

bool Protocol::ForgetRefused(MemberEntry& member, const StatementRef& forget, bool quiet) {
  if (member.state == MemberState::kForgotten) return false;
  Condemn(member, MemberState::kForgotten, {forget->signer}, {});
  if (!quiet) Broadcast(BroadcastClass::kDeath, forget);
  return true;
}

bool Protocol::Forget(Instant now, std::string_view name) {
  Enter(now);
  if (name == self_.name) return false;
  MemberEntry* member = FindMember(name);
  if (!member || !member->listed) {
    if (!retries_.Contains(name)) return false;
    retries_.Remove(name);
    std::erase(lost_, name);
    return true;
  }
  if (member->state == MemberState::kForgotten) return true;
  RequestAccusation(*member, StatementKind::kForget, {.broadcast = true});
  Condemn(*member, MemberState::kForgotten, {self_.name}, {});
  return true;
}

}  // namespace sotto
