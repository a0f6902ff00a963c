// Our own health: Lifeguard's score, pauses, sends that this machine refuses, isolation, and when
// this node had better accuse nobody (docs/protocol.md, Failure detection).
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/announcing.h"
#include "gossip/protocol/protocol.h"

namespace sotto {
namespace {

// Isolation is said within this time, however sick this node believes itself to be.
constexpr Duration kSilenceBound = Duration::Seconds(8);
constexpr Duration kHoldMax = Duration::Minutes(10);
constexpr Duration kKeyTroubleEvery = Duration::Seconds(60);

}  // namespace

// ---- the score ----------------------------------------------------------------------------------

// Late by half a probe timeout, our answers and those to us look late as well. Longer ones are
// pauses, which Enter() notices.
void Protocol::HandleLoopLag(Instant now, Duration lag) {
  Enter(now);
  if (lag <= options_.probe_timeout / 2) return;
  ++counters_.loop_lags;
  health_.OwnFault(now_);
}

void Protocol::VoidOverdueProbes(Duration unseen) {
  // Whatever could have come to a verdict, or to asking others, while we did not listen.
  for (const uint64_t nonce : probes_.BegunUntil(now_ + unseen - options_.probe_timeout)) {
    ++counters_.probes_voided;
    CloseProbe(nonce);
  }
  for (const uint64_t nonce : relays_.Nonces()) EndRelay(nonce);
}

// The refutation may be waiting to be read: no suspicion ends before there was time to hear it. Yet
// one who lets this node hear, or send, but now and then must not put off an end without end.
void Protocol::HoldSuspicions() {
  for (MemberEntry* member : living_) {
    if (!member->suspicion || now_ - member->suspicion->start() > kHoldMax) continue;
    if (member->suspicion->deadline() > now_ + options_.probe_interval) continue;
    member->suspicion->Hold(now_ + member->suspicion->bounds().min);
    ArmStateTimer(*member);
  }
}

// ---- sends that this machine refuses ------------------------------------------------------------

// The others are asked at once, for there is no answer to wait for.
void Protocol::HandleSendFailed(Instant now, std::string_view name) {
  Enter(now);
  ++counters_.sends_refused;
  const MemberEntry* member = FindMember(name);
  if (!member || !member->IsLiving()) return;
  health_.OwnFault(now_);
  send_trouble_.NoteRefused(member->number);
  const std::vector<uint64_t> unsent = probes_.NoteRefused(member->number);
  if (!unsent.empty() && send_trouble_.BeginTelling(now_)) {
    Emit(EventKind::kSendsRefused, *own_, {},
         "this host's kernel refuses to send UDP packets to " + member->name +
             " and possibly to other members");
  }
  for (const uint64_t nonce : unsent) {
    Cancel(TimerKind::kProbeTimeout, nonce);
    OnProbeTimeout(nonce);
  }
  if (probes_.IsAnySwallowed()) send_trouble_.Swallow(now_);
}

void Protocol::EndMute() {
  if (send_trouble_.EndMute(now_) < options_.probe_interval * 3) return;
  HoldSuspicions();
}

void Protocol::EndRefusal(uint32_t member) {
  if (!send_trouble_.Clear(member)) return;
  Emit(EventKind::kReconnected, *own_, {}, "this host can send UDP packets again");
}

// ---- isolation ----------------------------------------------------------------------------------

void Protocol::Heard() {
  const bool was_isolated = hearing_.Hear(now_);
  if (!sign_pending_ && boot_wanted_ == 0 && HasUnsignedTags(own_alive_, self_.tags) &&
      !SeemsUnreachable(hearing_, options_, now_)) {
    RaiseIncarnation(BroadcastClass::kUpdate);
  }
  if (!was_isolated) return;
  if (options_.quick_checks) health_.Excuse();
  HoldSuspicions();
  CheckEventsSoon();
  Arm(TimerKind::kIsolation, now_ + SilenceMax());
  UpdateIsolated("received traffic from a member again");
}

void Protocol::Answered() {
  const bool is_new = hearing_.Answer(now_);
  census_.Answer();
  EndMute();
  if (is_new) UpdateIsolated("a member has replied again");
}

void Protocol::UpdateIsolated(std::string detail) {
  const bool isolated = hearing_.IsCutOff();
  if (isolated == standing_.isolated) return;
  standing_.isolated = isolated;
  Emit(isolated ? EventKind::kIsolated : EventKind::kReconnected, *own_, {}, std::move(detail));
}

// A member that is heard although it is dead or suspect here has to be told, for only its own
// higher incarnation can bring it back.
void Protocol::HeardFrom(MemberEntry& member) {
  if (member.IsCondemned() || member.suspicion) TellAccused(member);
}

Duration Protocol::SilenceMax() const {
  return std::min(ProbeRound() * 2, std::max(options_.probe_interval * 2, kSilenceBound));
}

// Not stretched by the health score, for a sick node's census takes no longer.
Duration Protocol::UnansweredMax() const {
  return std::max(options_.probe_interval * 2, kSilenceBound);
}

void Protocol::OnIsolationTimer() {
  const Instant silent_at = hearing_.heard() + SilenceMax();
  const Instant ask_at = hearing_.heard() + SilenceMax() * 3 / 4;
  if (living_.empty() || !IsActive()) {
    hearing_.ExcuseAnswers(now_);  // nobody was asked
    hearing_.HearDatagram(now_);   // nor was there anybody to send one
    Arm(TimerKind::kIsolation, std::max(ask_at, now_ + options_.probe_interval / 2));
    return;
  }
  if (now_ >= silent_at) {
    hearing_.ConcludeSilence();
    broadcasts_.DropAccusationsBy(self_.name);
    UpdateIsolated("no traffic from any member for " +
                   std::to_string((now_ - hearing_.heard()).millis()) + " ms");
    return;
  }
  // The few that were probed may be the ones that are gone: before this node calls itself isolated
  // it asks many.
  if (now_ >= ask_at) ConsiderCensus();
  const Instant next = now_ < ask_at ? ask_at : silent_at;
  Arm(TimerKind::kIsolation,
      std::min({next, WatchAnswers(), hearing_.WatchInbound(now_, UnansweredMax())}));
}

// Whether others hear us, too. A node that nobody hears still gets everybody's pings until they
// have given it up, and nobody tells it. Returns when to look again.
//
// It is said, and that is all: what this node accuses and concludes does not change. One that half
// of the others hear, and the other half answers, needs its accusations, for the refutations come
// round to it.
Instant Protocol::WatchAnswers() {
  const Instant said_at = hearing_.answered() + UnansweredMax();
  const Instant ask_at = hearing_.answered() + UnansweredMax() * 3 / 4;
  if (now_ < ask_at) return ask_at;
  if (!census_.is_unanswered() || hearing_.is_unanswered()) {
    census_.HurryNext();
    ConsiderCensus();
  }
  if (now_ < said_at) return said_at;
  if (census_.is_unanswered() && hearing_.ConcludeUnanswered()) {
    UpdateIsolated("traffic from members arrives, but none has replied to this node for " +
                   std::to_string((now_ - hearing_.answered()).millis()) + " ms");
  }
  return now_ + options_.probe_interval / 2;
}

void Protocol::HandleDialled(Instant now) {
  Enter(now);
  hearing_.HearDial(now_);
}

// ---- keys ---------------------------------------------------------------------------------------

void Protocol::HandleKeyTrouble(Instant now) {
  Enter(now);
  const bool ongoing = HasKeyTrouble();
  key_trouble_until_ = now_ + ProbeRound() * 2;
  if (ongoing || now_ - key_trouble_told_ < kKeyTroubleEvery) return;
  key_trouble_told_ = now_;
  Emit(EventKind::kKeyTrouble, *own_);
}

}  // namespace sotto
