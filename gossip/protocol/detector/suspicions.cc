#include "gossip/protocol/detector/suspicions.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "gossip/protocol/fixed_point.h"
#include "gossip/protocol/probe_times.h"
#include "gossip/protocol/reply_wait.h"

namespace sotto {
namespace {

// Intermittent connectivity must not extend a suspicion indefinitely.
constexpr Duration kExtendMax = Duration::Minutes(10);
constexpr Duration kLossRemembered = Duration::Minutes(2);
// A suspect gets two chances to refute.
constexpr int kRefutationTrips = 2;

// The members that are alive and not suspect, without this node.
size_t CountUnsuspected(const Membership& members) {
  return members.living().size() - members.suspects();
}

// A suspect that has also failed this node's own check. An accusation alone is not enough, or one
// member could remove all other witnesses by accusing them.
bool IsUnreachableSuspect(const MemberEntry& member) {
  return member.suspicion && member.answered < member.host->said_at &&
         member.host->says != HostSays::kTakes;
}

// The small side of a partition has fewer members than the usual number of accusers. It is enough
// that all of them accuse. A node that suspects every member has no witness.
bool IsUnanimous(const Membership& members, const Suspicion& suspicion) {
  const size_t witnesses = CountUnsuspected(members);
  if (witnesses == 0 || witnesses >= suspicion.accusers().size()) return false;
  return std::ranges::all_of(members.living(), [&](const MemberEntry* member) {
    return member->suspicion ? IsUnreachableSuspect(*member) : suspicion.HasAccuser(member->name);
  });
}

}  // namespace

Suspicions::Suspicions(ProtocolContext& ctx, Membership& members, Disseminator& gossip,
                       HealthMonitor& health)
    : ctx_(ctx),
      members_(members),
      gossip_(gossip),
      health_(health),
      accusers_(ctx.options.accusation_burst, ctx.options.accusations_per_s) {}

// ---- start and end ------------------------------------------------------------------------------

void Suspicions::Suspect(MemberEntry& member, std::string_view accuser) {
  if (member.suspicion) {
    if (member.suspicion->Confirm(accuser)) Rearm(member);
    return;
  }
  const SuspicionBounds bounds = SuspicionBounds::For(ctx_.options, members_.LivingCount());
  member.suspicion = std::make_unique<Suspicion>(bounds, ctx_.now, accuser);
  members_.SetState(member, MemberState::kSuspect);
  Rearm(member);
  RearmUnanimous(member);
  health_.minority().Update();
  members_.Emit(EventKind::kSuspected, member, {std::string(accuser)});
  const size_t others = members_.living().size();
  Instant warning = member.suspicion->NextWarning();
  // Ask for a missing refutation before a silent host ends the suspicion early.
  if (ctx_.options.quick_checks && others <= kCheckersMax) {
    warning = std::min(warning, ctx_.now + SilentPatience(ctx_.options) * 2 / 3);
  }
  ctx_.Arm(TimerKind::kWarn, warning, member.number);
  // Many suspects at once suggest a partition.
  const size_t suspects = members_.suspects();
  if (suspects >= 2 && suspects * 4 >= others) health_.minority().ConsiderCensus();
}

void Suspicions::OnProbeFailed(MemberEntry& member, const Evidence& evidence, bool may_sign) {
  const std::string& self = ctx_.self.name();
  Suspect(member, self);
  history_.Accuse(ctx_.now, member.name, member.row.owner()->incarnation, self,
                  StatementKind::kSuspect, evidence);
  if (may_sign && health_.MayAccuse() && member.suspicion->HasAccuser(self)) {
    Accuse(member, StatementKind::kSuspect);
  }
  Rearm(member);
}

std::optional<MemberState> Suspicions::OnTimer(MemberEntry& member) {
  if (ctx_.now < DeadlineOf(member)) {
    Rearm(member);
    return std::nullopt;
  }
  if (RetriesHost(member)) return std::nullopt;
  return VerdictOn(member);
}

MemberState Suspicions::VerdictOn(const MemberEntry& member) {
  const bool forget = std::ranges::any_of(member.row.Effective(), [](const StatementRef& a) {
    return a->kind == StatementKind::kForget;
  });
  return forget ? MemberState::kForgotten : MemberState::kDead;
}

void Suspicions::End(MemberEntry& member, Outcome outcome) {
  if (!member.suspicion) return;
  CloseCase(member, outcome);
  if (outcome != Outcome::kMoot) {
    const bool refuted = outcome == Outcome::kRefuted;
    if (refuted) loss_likely_until_ = ctx_.now + kLossRemembered;
    (refuted ? ctx_.counters.refuted_after : ctx_.counters.died_after)
        .Add(ctx_.now - member.suspicion->start());
    for (const std::string& accuser : AccusersOf(member)) {
      if (accuser == ctx_.self.name()) continue;
      if (!refuted) {
        accusers_.Confirmed(ctx_.now, accuser);
      } else if (!ctx_.options.quick_checks || accuser == member.suspicion->begun_by()) {
        // Only the first accuser is blamed. The others checked the member because of it.
        accusers_.Refuted(ctx_.now, accuser);
      }
    }
  }
  member.suspicion.reset();
  member.host.Reset();
  ctx_.Cancel(TimerKind::kWarn, member.number);
}

void Suspicions::CloseCase(const MemberEntry& member, Outcome outcome) {
  using CaseEnd = SuspicionCase::End;
  const StatementRef& owner = member.row.owner();
  if (outcome == Outcome::kConfirmed) {
    history_.End(ctx_.now, member.name, CaseEnd::kDied);
  } else if (outcome == Outcome::kRefuted) {
    history_.End(ctx_.now, member.name, CaseEnd::kRefuted, owner->incarnation);
  } else {
    const bool left = owner && owner->kind == StatementKind::kLeave;
    history_.End(ctx_.now, member.name, left ? CaseEnd::kLeft : CaseEnd::kMoot);
  }
}

// ---- the deadline -------------------------------------------------------------------------------

// A node that receives or decrypts nothing is the likelier cause, so it waits longer. The wait is
// bounded, or an outsider could keep dead members alive. While the node cannot send, nobody could
// reply to it, so no suspicion ends.
Instant Suspicions::DeadlineOf(const MemberEntry& member) const {
  const Suspicion& suspicion = *member.suspicion;
  const Duration round_trip = members_.RoundTripTo(&member);
  // A member that has restarted, or has no UDP, refutes over a new stream.
  Instant end = std::max(suspicion.deadline(),
                         suspicion.start() + ReplyWait({}, round_trip, kNewStreamTrips));
  if (health_.hearing().hears_nobody() || health_.IsUnanswered()) {
    end = std::max(end, suspicion.latest());
    // Two isolations must not add up to a timeout, so the time counts from the end of the first.
    const Instant resumed = std::min(health_.hearing().resumed(), suspicion.start() + kExtendMax);
    end = std::max(end, resumed + suspicion.bounds().max);
  }
  if (health_.HasKeyErrors()) {
    end = std::max(end, suspicion.start() + suspicion.bounds().min * ctx_.options.suspicion_beta);
  }
  if (health_.IsMute()) end = std::max(end, ctx_.now + suspicion.bounds().min);
  end = std::min(end, EarlyDeadlineOf(member));
  return std::max(end, suspicion.start() +
                           ReplyWait(SuspicionFloor(ctx_.options), round_trip, kRefutationTrips));
}

// The host's response to a stream separates three cases. A refusal means that the process is gone.
// Silence means that the host is gone. An accepted stream without an ack means that the process is
// stalled and may recover, so that case never ends early. Only a reply overrides the host's
// response, because a member that receives nothing still sends pings and gossip.
Instant Suspicions::EarlyDeadlineOf(const MemberEntry& member) const {
  const Suspicion& suspicion = *member.suspicion;
  if (!ctx_.options.quick_checks || member.answered >= member.host->said_at ||
      health_.HasKeyErrors() || health_.IsMute()) {
    return Instant::Never();
  }
  const size_t accusers = suspicion.accusers().size();  // only trusted ones
  const size_t others = members_.living().size();       // includes the suspect
  const size_t verdicts = VerdictsOn(member);
  // Two verdicts shorten the wait by only a quarter: their signers may use less time, or lie.
  const auto soon = [&](Duration wait) {
    return std::max(
        {suspicion.held_until(), member.host->said_at, suspicion.start() + wait * 3 / 4});
  };
  if (member.host->says == HostSays::kRefuses) {
    // The refusal proves that the path to the host works.
    if (accusers < std::min<size_t>(2, others)) return Instant::Never();
    const Duration wait = RefusedPatience(ctx_.options);
    if (verdicts >= 2) return soon(wait);
    return std::max(
        {suspicion.held_until(), suspicion.start() + wait, member.host->refused_since + wait / 2});
  }
  // A slow member would still send late replies.
  const bool is_silent =
      member.host->says == HostSays::kNothing && member.answered < suspicion.start() && others >= 2;
  const bool is_enough =
      accusers >= suspicion.bounds().accusers || verdicts >= 2 || IsUnanimous(members_, suspicion);
  if (!is_silent || !is_enough || health_.IsDoubtful()) return Instant::Never();
  const Duration wait = SilentPatience(ctx_.options);
  if (verdicts >= 2) return soon(wait);
  const uint64_t scale = std::max(kFixedOne, Log10Fixed(others + 1));
  return std::max(suspicion.held_until(),
                  suspicion.start() + wait + Scale(wait / 10, scale - kFixedOne));
}

void Suspicions::Rearm(const MemberEntry& member) {
  // Any reply can end this node's doubt and bring the deadline forward, so poll while in doubt.
  const Instant poll =
      health_.IsDoubtful() ? ctx_.now + ctx_.options.gossip_interval : Instant::Never();
  ctx_.Arm(TimerKind::kMember, std::min(poll, DeadlineOf(member)), member.number);
}

// If `member` is now unreachable, other suspicions no longer need its accusation.
void Suspicions::RearmUnanimous(const MemberEntry& member) {
  const auto witnesses_max = static_cast<size_t>(ctx_.options.suspicion_confirmations);
  if (!IsUnreachableSuspect(member) || CountUnsuspected(members_) > witnesses_max) return;
  for (const MemberEntry* other : members_.living()) {
    if (other->suspicion && IsUnanimous(members_, *other->suspicion)) Rearm(*other);
  }
}

void Suspicions::ExtendAll() {
  for (MemberEntry* member : members_.living()) {
    if (!member->suspicion || ctx_.now - member->suspicion->start() > kExtendMax) continue;
    // The others are held briefly too. A delayed accusation may arrive just before the refutation,
    // and move the deadline into the past.
    Suspicion& suspicion = *member->suspicion;
    const Instant soon = ctx_.now + ctx_.options.probe_interval;
    suspicion.Hold(suspicion.deadline() > soon ? soon : ctx_.now + suspicion.bounds().min);
    Rearm(*member);
  }
}

size_t Suspicions::VerdictsOn(const MemberEntry& member) const {
  const auto is_verdict = [&](const StatementRef& accusation) {
    return accusation->kind == StatementKind::kDead && accusation->signer != ctx_.self.name() &&
           accusation->incarnation == member.row.owner()->incarnation &&
           member.suspicion->HasAccuser(accusation->signer);
  };
  return static_cast<size_t>(std::ranges::count_if(member.row.accusations(), is_verdict));
}

void Suspicions::NoteHostResponse(MemberEntry& member, bool accepts) {
  const bool was_unreachable = IsUnreachableSuspect(member);
  HostWord& host = member.host.Edit();
  if (accepts) {
    host.says = HostSays::kTakes;
  } else if (host.says != HostSays::kRefuses || member.answered >= host.refused_since) {
    host.says = HostSays::kRefuses;
    host.refused_since = ctx_.now;
  }
  host.said_at = ctx_.now;
  if (member.suspicion) Rearm(member);
  if (!was_unreachable) RearmUnanimous(member);
}

void Suspicions::NoteHostSilent(MemberEntry& member) {
  const bool was_unreachable = IsUnreachableSuspect(member);
  HostWord& host = member.host.Edit();
  host.says = HostSays::kNothing;
  host.said_at = ctx_.now;
  if (!was_unreachable) RearmUnanimous(member);
}

// Tries the port once more before an early verdict, because a new process may have bound it.
bool Suspicions::RetriesHost(MemberEntry& member) {
  const Suspicion& suspicion = *member.suspicion;
  const Instant now = ctx_.now;
  if (member.host->says != HostSays::kRefuses || now >= suspicion.deadline()) return false;
  const bool is_asked = member.host->asked_again >= suspicion.start();
  const Duration wait = ReplyWait(ctx_.options.probe_timeout / 4, members_.RoundTripTo(&member));
  const Instant until = member.host->asked_again + wait;
  if (is_asked && now < until && member.host->said_at < member.host->asked_again) {
    ctx_.Arm(TimerKind::kMember, until, member.number);
    return true;
  }
  if (is_asked || now - member.host->said_at < WaitAfterRefusal(ctx_.options)) return false;
  member.host.Edit().asked_again = now;
  ctx_.actions.push_back(SendStreamPing{member.alive, ctx_.nonce_rng.Next()});
  ctx_.Arm(TimerKind::kMember, now + wait, member.number);
  return true;
}

// ---- giving the accused a chance to refute ------------------------------------------------------

// The pauses double, so they could skip the time between the longest tolerated outage and the
// verdict. That time gets extra warnings.
Instant Suspicions::NextWarning(Suspicion& suspicion) const {
  const ProtocolOptions& options = ctx_.options;
  const Instant outage_end = suspicion.start() + options.outage_tolerance;
  if (ctx_.now < outage_end) return std::min(suspicion.NextWarning(), outage_end);
  const Instant soon = ctx_.now + options.probe_interval / 2;
  return soon < suspicion.start() + SuspicionFloor(options) ? soon : suspicion.NextWarning();
}

// Either the accusation or the refutation may have been lost. A ping carries the accusation to the
// suspect again, and other members are asked for the refutation.
void Suspicions::OnWarnTimer(MemberEntry& member) {
  ctx_.Arm(TimerKind::kWarn, NextWarning(*member.suspicion), member.number);
  if (!ctx_.self.IsParticipating()) return;
  // A suspicion that began without any traffic is unsigned. The suspect can refute only a signed
  // one, so sign it once traffic arrives.
  if (health_.hearing().heard() > member.since && health_.MayAccuse() &&
      member.suspicion->HasAccuser(ctx_.self.name())) {
    Accuse(member, StatementKind::kSuspect);
  }
  if (!ctx_.options.lifeguard.buddy) return;
  gossip_.SendMessages(member, {Ping{ctx_.nonce_rng.Next()}});
  MemberEntry* sender = members_.FindLiving(last_sender_);
  if (sender && sender != &member) AskAbout(member, *sender);
  // The link to the last sender may work in one direction only.
  for (MemberEntry* other : members_.PickLiving(1, &member)) {
    if (other != sender) AskAbout(member, *other);
  }
}

void Suspicions::AskAbout(const MemberEntry& member, MemberEntry& other) {
  Packet packet{{WantOwner{member.name}}, {}};
  // `other` may lack the accusation, and can pass it on to the suspect.
  if (const StatementRef accusation = gossip_.AccusationAbout(member)) {
    packet.statements.push_back(accusation);
  }
  gossip_.Send(other, std::move(packet));
}

void Suspicions::NotifyIfAccused(MemberEntry& member) {
  if (!member.IsCondemned() && !member.suspicion) return;
  if (member.expired || ctx_.now < member.limits->tell_after || !ctx_.self.IsActive()) return;
  if (member.suspicion && !ctx_.options.lifeguard.buddy) return;
  const StatementRef accusation = gossip_.AccusationAbout(member);
  // The next ping to a suspect carries a signed accusation anyway.
  if (accusation && member.suspicion) return;
  member.limits.Edit().tell_after = ctx_.now + ctx_.options.probe_interval / 2;
  if (accusation) return gossip_.SendStatement(member, accusation);
  const StatementKind kind = member.suspicion ? StatementKind::kSuspect : StatementKind::kDead;
  Sign(member, kind, {.to_accused = true});
}

// ---- this node's accusations --------------------------------------------------------------------

void Suspicions::AnnounceDeath(MemberEntry& member) {
  if (member.row.AccusationBy(ctx_.self.name()) && health_.MayAccuse()) {
    Accuse(member, StatementKind::kDead);
  }
}

void Suspicions::Sign(MemberEntry& member, StatementKind kind, Delivery delivery) {
  const std::optional<Incarnation> incarnation = AccusedAt(member);
  if (!ctx_.self.IsActive() || !incarnation) return;
  // The kinds rank as in Row: suspect, dead, forget.
  const StatementRef* held = member.row.AccusationBy(ctx_.self.name());
  if (held && (*held)->kind >= kind) {
    if (delivery.to_accused) gossip_.SendStatement(member, *held);
    return;
  }
  Delivery& pending = signing_[{member.name, kind}];
  pending.broadcast |= delivery.broadcast;
  pending.to_accused |= delivery.to_accused;
  StatementDraft draft;
  draft.kind = kind;
  draft.subject = member.name;
  draft.incarnation = *incarnation;
  if (kind != StatementKind::kForget) {
    draft.evidence = history_.EvidenceOf(member.name, draft.incarnation, ctx_.self.name());
  }
  ctx_.actions.push_back(SignStatement{std::move(draft)});
}

void Suspicions::OnSigned(const StatementRef& statement) {
  const auto it = signing_.find({statement->subject, statement->kind});
  if (it == signing_.end()) return;
  const Delivery delivery = it->second;
  signing_.erase(it);
  MemberEntry* member = members_.Find(statement->subject);
  // The member may have refuted in the meantime.
  if (!member || AccusedAt(*member) != statement->incarnation) return;
  // In the row of a rejected member, the accusation would wait for an Alive that never comes.
  if (!member->refused) members_.Apply(*member, statement);
  if (delivery.broadcast) gossip_.Broadcast(BroadcastClassOf(statement->kind), statement);
  if (delivery.to_accused) gossip_.SendStatement(*member, statement);
}

}  // namespace sotto
