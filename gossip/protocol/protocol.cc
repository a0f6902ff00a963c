#include "gossip/protocol/protocol.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "gossip/base/check.h"
#include "gossip/protocol/announcing.h"
#include "gossip/protocol/fixed_point.h"

namespace sotto {
namespace {

// What others take of one member, above what it allows itself: a partition that heals, and clocks
// that differ, must not look like a storm.
constexpr int kSayRateMultiple = 4;
// Answers that one member may have passed on, in a burst and a second.
constexpr int kAnswerRelayBurst = 32;
constexpr int kAnswerRelaysPerS = 16;
// An answer may come by itself and through five relays: a multiple of what a member may answer.
constexpr int kReceiptBurst = 128;
constexpr int kReceiptsPerS = 64;

}  // namespace

Protocol::Protocol(const ProtocolOptions& options, SelfIdentity self, uint32_t contacts,
                   uint64_t seed, Instant now)
    : options_(options),
      self_(std::move(self)),
      now_(now),
      probe_rng_(seed),
      gossip_rng_(probe_rng_.Fork()),
      sync_rng_(probe_rng_.Fork()),
      nonce_rng_(probe_rng_.Fork()),
      incarnation_(Incarnation::Of(std::max(self_.boot_number, 1U), 0)),
      members_(static_cast<size_t>(options.accusers_max)),
      set_hasher_(self_.cluster),
      hash_changed_at_(now),
      signers_(options.accusation_burst, options.accusations_per_s),
      hearing_(now),
      health_(options, now),
      send_trouble_(now),
      census_(now),
      key_trouble_until_(now),
      key_trouble_told_(now - Duration::Hours(1)),
      gossip_after_(now),
      retries_(options.retry_min, options.retry_max),
      retry_after_(now),
      expect_after_(now),
      hash_sync_after_(now),
      joining_(options.join_settle, options.join_settle_max),
      coalescer_(options.event_coalesce),
      digests_({options.sync_settle, options.sync_settle_max, options.sync_interval}, now),
      say_rates_(options.event_burst * kSayRateMultiple, options.events_per_s * kSayRateMultiple),
      answer_rates_(kAnswerRelayBurst, kAnswerRelaysPerS),
      receipt_rates_(kReceiptBurst, kReceiptsPerS),
      events_begun_(contacts == 0) {
  SOTTO_CHECK(!options_.Validate());
  own_ = FindOrCreate(self_.name, {});
  own_->since = now;
  unlisted_.clear();
  Cancel(TimerKind::kMember, own_->number);
  for (uint32_t i = 0; i < contacts; ++i) contacts_[i];
}

// ---- inputs -------------------------------------------------------------------------------------

void Protocol::Enter(Instant now) {
  SOTTO_CHECK(now >= now_);
  now_ = now;
  if (timers_.Next() == Instant::Never()) return;
  // Any input may be the first after a pause, not only the timer that is overdue.
  if (const Duration late = now_ - timers_.Next(); late > LateMax()) OnPause(late, Duration());
}

void Protocol::HandleSuspended(Instant now, Duration lasted) {
  Enter(now);
  if (started_ && lasted > LateMax()) OnPause(lasted, lasted);
}

// This process did not run for a while, so silence proves nothing: neither of the probed nor of
// those whose refutation may lie unread in a socket buffer.
void Protocol::OnPause(Duration late, Duration unseen) {
  VoidOverdueProbes(unseen);
  HoldSuspicions();
  VoidCensus();
  if (late > options_.sync_settle_max) CheckEventsSoon();
  hearing_.Restart(now_);
  Arm(TimerKind::kIsolation, now_ + SilenceMax());
  health_.OwnFault(now_);
  // Overdue periodic work is done once, now; only a change of the timers' state ends the lateness.
  while (timers_.Next() <= now_) {
    if (const auto timer = timers_.TakeDue(now_)) Fire(*timer);
  }
  Emit(EventKind::kPaused, *own_, {},
       std::to_string(late.millis()) + (unseen > Duration() ? " ms suspended" : " ms late"));
}

void Protocol::HandleTimeout(Instant now) {
  Enter(now);
  while (const auto timer = timers_.TakeDue(now_)) Fire(*timer);
}

void Protocol::Fire(TimerId timer) {
  switch (timer.kind) {
    case TimerKind::kProbeTimeout:
      return OnProbeTimeout(timer.id);
    case TimerKind::kProbeEnd:
      return OnProbeEnd(timer.id);
    case TimerKind::kRelayNack:
      return OnRelayNack(timer.id);
    case TimerKind::kRelayEnd:
      return EndRelay(timer.id);
    case TimerKind::kMember:
      return OnMemberTimer(*ByNumber(timer.id));
    case TimerKind::kWarn:
      return WarnSuspect(*ByNumber(timer.id));
    case TimerKind::kWatchTick:
      return OnWatchTick();
    case TimerKind::kProbeTick:
      return OnProbeTick();
    case TimerKind::kRefute:
      return Refute();
    case TimerKind::kGossip:
      return OnGossipTick();
    case TimerKind::kContact:
      return OnContactTimer(static_cast<uint32_t>(timer.id));
    case TimerKind::kRetry:
      return OnRetryTimer();
    case TimerKind::kRoutineSync:
      return OnRoutineTimer();
    case TimerKind::kJoinAgain:
      return OnJoinTimer();
    case TimerKind::kIsolation:
      return OnIsolationTimer();
    case TimerKind::kCensus:
      return OnCensusTimer();
    case TimerKind::kBootRetry:
      actions_.push_back(PersistBoot{boot_wanted_});
      return;
    case TimerKind::kLeaveEnd:
      return FinishLeave();
    case TimerKind::kEventSync:
      return OnEventSyncTimer();
    case TimerKind::kCoalesce:
      return OnCoalesceTimer();
    case TimerKind::kQuery:
      return OnQueryTimer();
    case TimerKind::kAnswers:
      return SendAnswers();
  }
}

void Protocol::HandlePacket(Instant now, const Source& from, const Packet& packet) {
  Enter(now);
  MemberEntry* member = FindMember(from.name);
  if (!member || member == own_ || !member->alive || !started_) {
    ++counters_.ignored;
    return;
  }
  Heard();
  for (const StatementRef& statement : packet.statements) Learn(statement, member, false);
  // The row may have moved on to a later process of that name.
  if (member->alive->alive->boot_id != from.boot_id) {
    ++counters_.ignored;
    return;
  }
  hearing_.HearDatagram(now_);
  if (!from.to_former) {
    member->knows_us = true;
    member->must_hello = false;
  }
  member->heard = now_;
  last_heard_from_ = member->number;
  std::vector<Message> replies;
  PacketBudget budget;
  for (const Message& message : packet.messages) HandleMessage(*member, message, budget, replies);
  if (!replies.empty()) SendMessages(*member, std::move(replies));
  HeardFrom(*member);
}

void Protocol::HandleStatement(Instant now, const StatementRef& statement) {
  Enter(now);
  const size_t known = members_.size();
  Learn(statement, nullptr, false);
  if (!statement || !statement->alive || statement->subject == self_.name) return;
  MemberEntry* member = FindMember(statement->subject);
  if (!member || !member->row.owner()) return;
  if (members_.size() > known) joining_.MeetStranger();
  // A process that starts below what is known of its name cannot be heard until it knows: it must
  // raise its boot number above that.
  if (Supersedes(*member->row.owner(), *statement) && member->alive &&
      member->alive->alive->boot_id != statement->alive->boot_id) {
    SendToStale(statement, *member);
  }
}

void Protocol::HandleWallClock(Instant now, int64_t unix_s) {
  Enter(now);
  const bool is_set_back = unix_s < wall_unix_s_ || clock_suspect_;
  wall_unix_s_ = unix_s;
  if (is_set_back) {
    // The clock was wrong. These members are now told that they are dead, so they can refute it.
    for (const auto& member : members_.rows()) {
      if (member->alive && !member->refused && !HasExpired(*member)) member->expired = false;
    }
  }
  std::vector<MemberEntry*> expired;
  for (MemberEntry* member : living_) {
    if (HasExpired(*member)) expired.push_back(member);
  }
  const bool doubted = expired.size() * 2 > living_.size();
  if (doubted && !clock_suspect_) {
    Emit(EventKind::kClockSuspect, *own_, {},
         std::to_string(expired.size()) + " of " + std::to_string(living_.size()) +
             " certificates appear expired, so this host's clock is probably wrong");
  }
  clock_suspect_ = doubted;
  if (doubted) {
    // So many at once tell on this machine's clock, or on the authority: hiding them helps nobody.
    wall_unix_s_ = 0;
    return;
  }
  std::sort(expired.begin(), expired.end(),
            [](const MemberEntry* a, const MemberEntry* b) { return a->name < b->name; });
  for (MemberEntry* member : expired) {
    member->expired = true;
    Condemn(*member, MemberState::kDead, {}, "certificate expired");
  }
}

void Protocol::HandleUntrusted(Instant now, std::span<const Hash256> certificates) {
  Enter(now);
  const auto is_refused = [certificates](const StatementRef& statement) {
    return statement && std::find(certificates.begin(), certificates.end(),
                                  statement->certificate) != certificates.end();
  };
  // Also the dead and those that left: their datagrams would still be opened.
  for (const auto& member : members_.rows()) {
    if (is_refused(member->alive) || is_refused(member->row.owner())) Refuse(*member);
  }
  DropUntrustedEvents(certificates);
  retries_.RemoveIf(is_refused);
  std::erase_if(lost_, [this](const std::string& name) { return !retries_.Contains(name); });
  ArmRetry();
}

// ---- outputs and views --------------------------------------------------------------------------

std::vector<Action> Protocol::TakeActions() { return std::exchange(actions_, {}); }

void Protocol::Emit(EventKind kind, const MemberEntry& about, std::vector<std::string> by,
                    std::string detail) {
  static_assert(static_cast<size_t>(EventKind::kReaped) + 1 == kMemberEventKinds);
  const auto number = static_cast<size_t>(kind);
  if (number < kMemberEventKinds) ++counters_.member_events[number];
  Incarnation incarnation = incarnation_;
  if (&about != own_) {
    incarnation = about.row.owner() ? about.row.owner()->incarnation : Incarnation();
  }
  actions_.push_back(
      EmitEvent{{kind, now_, about.name, incarnation, std::move(by), std::move(detail)}});
}

MemberInfo Protocol::InfoOf(const MemberEntry& member) const {
  MemberInfo info;
  info.name = member.name;
  info.state = member.state;
  info.since = member.since;
  info.owner = member.row.owner();
  if (info.owner) info.incarnation = info.owner->incarnation;
  if (member.alive) info.claims = {member.alive, &*member.alive->alive};
  info.rtt = member.rtt;
  if (&member == own_) {
    info.is_self = true;
    info.incarnation = incarnation_;
    info.state = own_leave_ ? MemberState::kLeft : MemberState::kAlive;
    if (!sign_pending_ && HasUnsignedTags(own_alive_, self_.tags)) {
      auto claims = std::make_shared<AliveClaims>(*info.claims);
      claims->tags = self_.tags;
      info.claims = std::move(claims);
    }
    return info;
  }
  info.accusers = AccusersOf(member);
  if (member.suspicion) info.dies_at = EndOf(member);
  return info;
}

std::vector<MemberInfo> Protocol::Members(bool all) const {
  std::vector<MemberInfo> result;
  result.reserve(members_.size());
  for (const auto& member : members_.rows()) {
    const bool shown = member.get() == own_ || (member->listed && (all || !member->hidden));
    if (shown) result.push_back(InfoOf(*member));
  }
  return result;
}

std::optional<MemberInfo> Protocol::Find(std::string_view name) const {
  const MemberEntry* member = FindMember(name);
  if (!member || (member != own_ && !member->listed)) return std::nullopt;
  return InfoOf(*member);
}

StatementRef Protocol::FindBoot(const BootId& boot_id) const {
  const MemberEntry* member = members_.Find(boot_id);
  return member ? member->alive : nullptr;
}

// Another table counts once news had time to reach its member: after each change the last acks of
// most are older.
ViewAgreement Protocol::view_agreement() const {
  ViewAgreement result;
  const Instant settled = hash_changed_at_ + options_.sync_settle;
  for (const MemberEntry* member : living_) {
    if (!member->view) continue;
    const bool agrees = *member->view == set_hash().low;
    if (agrees) ++result.agree;
    if (agrees || member->viewed >= settled) ++result.known;
  }
  return result;
}

Standing Protocol::standing() const {
  Standing result = standing_;
  result.broadcasts_queued = broadcasts_.size();
  result.health_score = health_.score();
  result.sends_refused = send_trouble_.refused();
  result.inbound = hearing_.inbound();
  result.doubted_by = doubters_.Names(now_);
  return result;
}

bool Protocol::IsActive() const { return started_ && standing_.announced && !IsSilent(); }

int Protocol::TransmitLimit() const {
  return options_.retransmit_mult * DecimalDigits(LivingCount());
}

}  // namespace sotto
