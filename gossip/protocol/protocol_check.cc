// What this node finds out itself about a member that is accused, and how much sooner that ends a
// suspicion (docs/protocol.md, Failure detection).
//
// Others' accusations alone say little of a host that is gone, and each node's own turn to probe it
// may be long in coming. So whoever hears an accusation asks the accused at once. What the kernel
// of its host says to a stream tells three kinds apart: it refuses, where the process is gone; it
// is silent, where the host is; it takes the stream and nobody answers, where the process stands
// still, which mends itself.
#include <algorithm>

#include "gossip/protocol/fixed_point.h"
#include "gossip/protocol/probe_times.h"
#include "gossip/protocol/protocol.h"

namespace sotto {
namespace {

// So many of more than kCheckersMax ask at once, the others when two have concluded.
constexpr uint64_t kCheckersOfMany = 16;
// Who doubts itself this much takes silence for its own fault.
constexpr int kSickScore = 2;
// A refusal needs no more time than an answer that is on its way by others.
constexpr int kAfterRefusal = 20;  // a twentieth of the probe timeout

}  // namespace

void Protocol::CheckAccused(MemberEntry& member) {
  const size_t others = living_.size();
  if (others > kCheckersMax && gossip_rng_.Below(others) >= kCheckersOfMany) return;
  Check(member);
}

// One may lie, to draw a ping from everybody.
bool Protocol::CheckConcluded(MemberEntry& member) {
  if (!options_.quick_checks || living_.size() <= kCheckersMax) return false;
  const std::vector<StatementRef> effective = member.row.Effective();
  const auto verdicts = std::count_if(
      effective.begin(), effective.end(),
      [](const StatementRef& accusation) { return accusation->kind == StatementKind::kDead; });
  const Instant if_asked = member.suspicion->start() + options_.probe_interval;
  if (verdicts >= 2 && member.limits->check_after < if_asked) Check(member);
  return verdicts <= 2;
}

// At most once in a probe interval. The accusation rides on the ping, so that the accused hears it.
void Protocol::Check(MemberEntry& member) {
  if (!options_.quick_checks || now_ < member.limits->check_after || !MayAccuse()) return;
  if (!member.alive || !member.IsLiving()) return;
  member.limits.Edit().check_after = now_ + options_.probe_interval;
  ++counters_.checks;
  const uint64_t nonce = OpenProbe(member, true);
  Arm(TimerKind::kProbeTimeout, now_ + options_.probe_timeout / 4, nonce);
  Arm(TimerKind::kProbeEnd, now_ + options_.probe_timeout * HealthFactor(), nonce);
  SendMessages(member, {Ping{nonce}});
}

void Protocol::HandleStreamHost(Instant now, std::string_view name, const BootId& boot_id,
                                bool takes) {
  Enter(now);
  MemberEntry* member = FindMember(name);
  if (!member || !member->alive || member->alive->alive->boot_id != boot_id) return;
  HostWord& host = member->host.Edit();
  if (takes) {
    host.says = HostSays::kTakes;
  } else if (host.says != HostSays::kRefuses || member->heard >= host.refused_since) {
    host.says = HostSays::kRefuses;
    host.refused_since = now_;
  }
  host.said_at = now_;
  if (member->suspicion) ArmStateTimer(*member);
  if (takes) return;
  for (const uint64_t nonce : probes_.Unanswered(member->number)) {
    Arm(TimerKind::kProbeEnd, now_ + options_.probe_timeout / kAfterRefusal, nonce);
  }
}

// Nobody has answered for two intervals, of several who could: the fault may well be ours.
bool Protocol::IsUnanswered() const {
  return options_.quick_checks && living_.size() >= 2 &&
         now_ - hearing_.answered() >= options_.probe_interval * 2;
}

// Whether what this node fails to hear may be its own fault.
bool Protocol::IsDoubtful() const {
  return options_.quick_checks &&
         (hearing_.hears_nobody() || IsUnanswered() || health_.score() > kSickScore);
}

// How many others have concluded what this node is about to. They had accusers enough and have
// waited, while gossip may have brought it here late, or in part.
size_t Protocol::VerdictsOn(const MemberEntry& member) const {
  const std::vector<StatementRef>& all = member.row.accusations();
  const auto count = std::count_if(all.begin(), all.end(), [&](const StatementRef& accusation) {
    return accusation->kind == StatementKind::kDead && accusation->signer != self_.name &&
           accusation->incarnation == member.row.owner()->incarnation &&
           member.suspicion->HasAccuser(accusation->signer);
  });
  return static_cast<size_t>(count);
}

// In a large cluster one accusation more helps nobody then.
bool Protocol::IsConcludedByOthers(const MemberEntry& member) const {
  return living_.size() > kCheckersMax && member.suspicion && VerdictsOn(member) >= 2;
}

// Nothing has come back from its host while a stream was tried.
void Protocol::NoteSilentHost(MemberEntry& member, const Probe& probe) {
  if (!probe.indirect || probe.stream_unsent || member.host->said_at >= probe.started ||
      member.heard >= probe.started) {
    return;
  }
  HostWord& host = member.host.Edit();
  host.says = HostSays::kNothing;
  host.said_at = now_;
}

// Before its process is called dead: by now another may have the port, whose word is on its way.
bool Protocol::AsksHostAgain(MemberEntry& member) {
  const Suspicion& suspicion = *member.suspicion;
  if (member.host->says != HostSays::kRefuses || now_ >= suspicion.deadline()) return false;
  const bool is_asked = member.host->asked_again >= suspicion.start();
  const Instant until = member.host->asked_again + options_.probe_timeout / 4;
  if (is_asked && now_ < until && member.host->said_at < member.host->asked_again) {
    Arm(TimerKind::kMember, until, member.number);
    return true;
  }
  if (is_asked || now_ - member.host->said_at < options_.probe_timeout / kAfterRefusal)
    return false;
  member.host.Edit().asked_again = now_;
  actions_.push_back(SendStreamPing{member.alive, nonce_rng_.Next()});
  Arm(TimerKind::kMember, now_ + options_.probe_timeout / 4, member.number);
  return true;
}

Instant Protocol::EarlyEndOf(const MemberEntry& member) const {
  const Suspicion& suspicion = *member.suspicion;
  if (!options_.quick_checks || member.heard >= member.host->said_at || HasKeyTrouble() ||
      send_trouble_.IsMute(now_)) {
    return Instant::Never();
  }
  const size_t accusers = suspicion.accusers().size();  // those who are believed
  const size_t others = living_.size();                 // the suspect among them
  const size_t verdicts = VerdictsOn(member);
  // What two others have waited for, this node need not, but for the most of its own patience: they
  // may have less, or lie.
  const auto soon = [&](Duration patience) {
    return std::max(
        {suspicion.held_until(), member.host->said_at, suspicion.start() + patience * 3 / 4});
  };
  if (member.host->says == HostSays::kRefuses) {
    // That a kernel answers shows that the way there is open.
    if (accusers < std::min<size_t>(2, others)) return Instant::Never();
    const Duration patience = RefusedPatience(options_);
    if (verdicts >= 2) return soon(patience);
    return std::max({suspicion.held_until(), suspicion.start() + patience,
                     member.host->refused_since + patience / 2});
  }
  // Whoever is slow is heard all the same.
  const bool is_silent =
      member.host->says == HostSays::kNothing && member.heard < suspicion.start() && others >= 2;
  const bool is_enough = accusers >= suspicion.bounds().accusers || verdicts >= 2;
  if (!is_silent || !is_enough || IsDoubtful()) return Instant::Never();
  const Duration patience = SilentPatience(options_);
  if (verdicts >= 2) return soon(patience);
  const uint64_t scale = std::max(kFixedOne, Log10Fixed(others + 1));
  return std::max(suspicion.held_until(),
                  suspicion.start() + patience + Scale(patience / 10, scale - kFixedOne));
}

}  // namespace sotto
