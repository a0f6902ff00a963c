#include "gossip/protocol/detector/failure_detector.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "gossip/protocol/probe_times.h"

namespace sotto {
namespace {

// Above kCheckersMax members, about this many check at once. The rest check after two verdicts.
constexpr uint64_t kCheckersOfMany = 16;

}  // namespace

void FailureDetector::OnAccusation(MemberEntry& member, const StatementRef& accusation,
                                   const MemberEntry* source, bool forward) {
  const std::string& signer = accusation->signer;
  const bool is_verdict = accusation->kind == StatementKind::kDead;
  const auto record = [&] {
    suspicions_.history().Accuse(ctx_.now, member.name, accusation->incarnation, signer,
                                 accusation->kind, accusation->evidence);
  };
  if (member.suspicion && !member.suspicion->WouldCount(signer)) {
    // A known accuser may have gone from suspect to dead.
    const bool counts = member.suspicion->HasAccuser(signer);
    if (counts) {
      record();
      suspicions_.Rearm(member);
    }
    const bool is_news = is_verdict && OnVerdict(member);
    if (!counts && !is_news) return;
  } else if (signer == ctx_.self.name()) {
    suspicions_.Suspect(member, signer);
    record();
  } else if (suspicions_.accusers().IsDiscredited(ctx_.now, signer)) {
    return OnDiscredited(member, accusation, source, forward);
  } else if (!suspicions_.accusers().TakeToken(ctx_.now, signer)) {
    ++ctx_.counters.accusations_ignored;
    return;
  } else {
    suspicions_.Suspect(member, signer);
    const bool is_pinged = CheckAccused(member);  // the ping carries the accusation
    const bool is_recent =
        member.knows_us && ctx_.now < member.heard + member.suspicion->bounds().min;
    if (NotifiesAccused() && is_recent && !is_pinged) gossip_.SendStatement(member, accusation);
    if (is_verdict) OnVerdict(member);
    record();
  }
  if (forward) gossip_.Broadcast(BroadcastClassOf(accusation->kind), accusation);
}

// A discredited signer may only have a bad link, or may be right this time. If it sent the
// accusation itself, this node passes it to the accused and checks the accused. A relayed
// accusation is passed on once there are two accusers.
void FailureDetector::OnDiscredited(MemberEntry& member, const StatementRef& accusation,
                                    const MemberEntry* source, bool forward) {
  ++ctx_.counters.accusations_ignored;
  const bool is_first_hand = source && source->name == accusation->signer;
  const std::vector<StatementRef> all = member.row.Effective();
  const bool is_seconded = NotifiesAccused() && forward && all.size() >= 2;
  if (!is_first_hand && !is_seconded) return;
  if (!suspicions_.accusers().TakeToken(ctx_.now, accusation->signer)) return;
  if (is_seconded && all.size() == 2) {
    for (const StatementRef& each : all) gossip_.SendStatement(member, each);
  } else {
    gossip_.SendStatement(member, accusation);
  }
  if (is_first_hand) CheckAccused(member);
}

// This node's regular probe of the accused may be far off, so it checks at once.
bool FailureDetector::CheckAccused(MemberEntry& member) {
  const size_t others = members_.living().size();
  if (others > kCheckersMax && ctx_.gossip_rng.Below(others) >= kCheckersOfMany) return false;
  return prober_.Check(member);
}

// It takes two verdicts, or one liar could make every member ping the same target.
bool FailureDetector::OnVerdict(MemberEntry& member) {
  if (!ctx_.options.quick_checks || members_.living().size() <= kCheckersMax) return false;
  const auto verdicts = std::ranges::count_if(member.row.Effective(), [](const StatementRef& a) {
    return a->kind == StatementKind::kDead;
  });
  const Instant if_checked = member.suspicion->start() + ctx_.options.probe_interval;
  if (verdicts >= 2 && member.limits->check_after < if_checked) prober_.Check(member);
  return verdicts <= 2;
}

void FailureDetector::OnWarnTimer(MemberEntry& member) {
  suspicions_.OnWarnTimer(member);
  const Suspicion& suspicion = *member.suspicion;
  const std::string& self = ctx_.self.name();
  if (!ctx_.options.quick_checks || !ctx_.self.IsParticipating()) return;
  if (member.host->says == HostSays::kTakes) {
    // Only streams may work, and the member may have delayed its refutation. One node retries.
    if (suspicion.begun_by() != self) return;
    ctx_.actions.push_back(SendStreamPing{member.alive, ctx_.nonce_rng.Next()});
  } else if (member.host->said_at > member.answered && suspicion.WouldCount(self)) {
    // This node's check failed, but was void because of its health score. A partition raises the
    // score for a moment, and a small cluster needs every accuser.
    prober_.Check(member);
  }
}

void FailureDetector::OnPause(Duration unseen) {
  prober_.OnPause(unseen);
  relay_.CloseAll();
  scan_.Cancel();
  suspicions_.ExtendAll();
}

}  // namespace sotto
