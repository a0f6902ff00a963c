#include "gossip/protocol/detector/health_monitor.h"

#include <algorithm>
#include <utility>

#include "gossip/protocol/reply_wait.h"

namespace sotto {
namespace {

// Isolation is reported within this time, whatever the health score is.
constexpr Duration kSilenceBound = Duration::Seconds(8);
// A census starts in the last quarter of a silence, and needs one round trip.
constexpr int kSilenceTrips = 4;
constexpr Duration kKeyErrorsEvery = Duration::Seconds(60);
// Above this score, the node blames itself for missing replies.
constexpr int kSickScore = 2;

}  // namespace

HealthMonitor::HealthMonitor(ProtocolContext& ctx, Membership& members, Disseminator& gossip)
    : ctx_(ctx),
      members_(members),
      gossip_(gossip),
      hearing_(ctx.now),
      local_health_(ctx.options, ctx.now),
      send_errors_(ctx.now),
      minority_(ctx, members, gossip, hearing_),
      key_errors_until_(ctx.now),
      key_errors_reported_(ctx.now - Duration::Hours(1)) {}

// ---- results ------------------------------------------------------------------------------------

bool HealthMonitor::MayAccuse() const {
  return ctx_.self.IsParticipating() && !hearing_.hears_nobody() && !HasKeyErrors() && !IsMute();
}

bool HealthMonitor::IsUnanswered() const {
  return ctx_.options.quick_checks && members_.living().size() >= 2 &&
         ctx_.now - hearing_.answered() >= ctx_.options.probe_interval * 2;
}

bool HealthMonitor::IsDoubtful() const {
  return ctx_.options.quick_checks &&
         (hearing_.hears_nobody() || IsUnanswered() || local_health_.score() > kSickScore);
}

bool HealthMonitor::SeemsUnreachable() const {
  return hearing_.hears_nobody() || hearing_.inbound() == Inbound::kNothing ||
         ctx_.now - hearing_.heard() > ctx_.options.probe_interval * 2;
}

void HealthMonitor::Describe(Standing& standing) const {
  standing.isolated = is_isolated_;
  standing.minority = minority_.is_minority();
  standing.health_score = local_health_.score();
  standing.sends_refused = send_errors_.refused();
  standing.inbound = hearing_.inbound();
  standing.has_key_errors = HasKeyErrors();
  standing.doubted_by = doubters_.Names(ctx_.now);
}

// ---- traffic ------------------------------------------------------------------------------------

void HealthMonitor::Start() {
  hearing_.Restart(ctx_.now);
  ctx_.Arm(TimerKind::kIsolation, ctx_.now + SilenceMax());
}

void HealthMonitor::NoteDatagram() {
  // The block that ends here explains the earlier accusations, so their warning ends with it.
  if (hearing_.inbound() != Inbound::kFine) ForgetUnreachableFrom();
  hearing_.HearDatagram(ctx_.now);
}

void HealthMonitor::EndSilence() {
  if (ctx_.options.quick_checks) local_health_.Excuse();
  ctx_.Arm(TimerKind::kIsolation, ctx_.now + SilenceMax());
  UpdateIsolated("received traffic from a member again");
}

bool HealthMonitor::NoteReply() {
  const bool was_unanswered = hearing_.Answer(ctx_.now);
  minority_.NoteReply();
  if (was_unanswered) UpdateIsolated("a member has replied again");
  return NoteSent();
}

// A census counts datagrams, so it proves nothing while only streams work.
void HealthMonitor::NoteStreamAck() {
  hearing_.NoteStreamAck();
  if (hearing_.ReliesOnStreams()) minority_.OnStreamAck();
}

void HealthMonitor::UpdateIsolated(std::string detail) {
  const bool isolated = hearing_.IsCutOff();
  if (isolated == is_isolated_) return;
  is_isolated_ = isolated;
  ctx_.Emit(isolated ? EventKind::kIsolated : EventKind::kReconnected, std::move(detail));
}

Duration HealthMonitor::SilenceMax() const {
  return std::min(ReplyWait(ProbeRound() * 2, members_.LongestRoundTrip(), kSilenceTrips),
                  UnansweredMax());
}

// The health score does not stretch it, because a census takes the same time at any score.
Duration HealthMonitor::UnansweredMax() const {
  return std::max(ctx_.options.probe_interval * 2, kSilenceBound);
}

void HealthMonitor::OnIsolationTimer() {
  const Instant now = ctx_.now;
  const Instant silent_at = hearing_.heard() + SilenceMax();
  const Instant ask_at = hearing_.heard() + SilenceMax() * 3 / 4;
  if (members_.living().empty() || !ctx_.self.IsActive()) {
    // No traffic is expected.
    hearing_.ExcuseAnswers(now);
    hearing_.HearDatagram(now);
    ctx_.Arm(TimerKind::kIsolation, std::max(ask_at, now + ctx_.options.probe_interval / 2));
    return;
  }
  if (now >= silent_at) {
    hearing_.ConcludeSilence();
    gossip_.DropOwnAccusations();
    UpdateIsolated("no traffic from any member for " +
                   std::to_string((now - hearing_.heard()).millis()) + " ms");
    return;
  }
  // The few probed members may all be down, so ping many before reporting isolation.
  if (now >= ask_at) minority_.ConsiderCensus();
  const Instant next = now < ask_at ? ask_at : silent_at;
  ctx_.Arm(TimerKind::kIsolation,
           std::min({next, WatchReplies(), hearing_.WatchInbound(now, UnansweredMax())}));
}

// Detects that traffic arrives but this node's own packets do not. Returns when to check again.
//
// The result is only reported and does not stop accusations. A node that sends to one half of the
// cluster and receives from the other half needs its accusations, because they cause refutations.
Instant HealthMonitor::WatchReplies() {
  const Instant now = ctx_.now;
  const Instant report_at = hearing_.answered() + UnansweredMax();
  const Instant ask_at = hearing_.answered() + UnansweredMax() * 3 / 4;
  if (now < ask_at) return ask_at;
  if (!minority_.census().is_unanswered() || hearing_.is_unanswered()) minority_.HurryCensus();
  if (now < report_at) return report_at;
  if (minority_.census().is_unanswered() && hearing_.ConcludeUnanswered()) {
    UpdateIsolated("traffic from members arrives, but none has replied to this node for " +
                   std::to_string((now - hearing_.answered()).millis()) + " ms");
  }
  return now + ctx_.options.probe_interval / 2;
}

// ---- sends that the kernel refuses --------------------------------------------------------------

void HealthMonitor::NoteSendRefused(const MemberEntry& member) {
  local_health_.OwnFault(ctx_.now);
  send_errors_.NoteRefused(member.number);
}

void HealthMonitor::ReportSendRefused(const MemberEntry& member) {
  if (!send_errors_.BeginTelling(ctx_.now)) return;
  ctx_.Emit(EventKind::kSendsRefused, "this host's kernel refuses to send UDP packets to " +
                                          member.name + " and possibly to other members");
}

bool HealthMonitor::NoteSent() {
  return send_errors_.EndMute(ctx_.now) >= ctx_.options.probe_interval * 3;
}

void HealthMonitor::ClearSendRefused(const MemberEntry& member) {
  if (!send_errors_.Clear(member.number)) return;
  ctx_.Emit(EventKind::kReconnected, "this host can send UDP packets again");
}

// ---- other inputs -------------------------------------------------------------------------------

// Silence counts only from the first peer on.
void HealthMonitor::OnMemberLiving() {
  if (members_.living().size() == 1) hearing_.Restart(ctx_.now);
}

// Isolation ends when no member is left that could end it.
void HealthMonitor::OnMemberForgotten() {
  if (!is_isolated_ || !members_.living().empty()) return;
  for (const auto& other : members_.rows()) {
    if (other->listed && other->alive && other->state == MemberState::kDead) return;
  }
  hearing_ = Hearing(ctx_.now);
  local_health_.Excuse();
  local_health_.Improve(ctx_.now, /*is_quick=*/true);
  ctx_.Arm(TimerKind::kIsolation, ctx_.now + SilenceMax());
  UpdateIsolated("every unreachable member was forgotten");
}

void HealthMonitor::OnPause() {
  minority_.OnPause();
  Start();
  local_health_.OwnFault(ctx_.now);
}

// A lag of half a probe timeout makes acks look late in both directions.
void HealthMonitor::OnLoopLag(Duration lag) {
  if (lag <= ctx_.options.probe_timeout / 2) return;
  ++ctx_.counters.loop_lags;
  local_health_.OwnFault(ctx_.now);
}

void HealthMonitor::OnKeyError() {
  const bool ongoing = HasKeyErrors();
  key_errors_until_ = ctx_.now + ProbeRound() * 2;
  if (ongoing || ctx_.now - key_errors_reported_ < kKeyErrorsEvery) return;
  key_errors_reported_ = ctx_.now;
  ctx_.Emit(EventKind::kKeyTrouble);
}

}  // namespace sotto
