#include "gossip/protocol/lifecycle/local_member.h"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <utility>

#include "gossip/base/check.h"
#include "gossip/protocol/probe_times.h"
#include "gossip/protocol/sync/retry_list.h"

namespace sotto {
namespace {

constexpr size_t kDirectRefutationsMax = 3;
// Members asked to pass a refutation to an accuser that this node cannot reach.
constexpr size_t kRefutationRelays = 3;
// One fault, such as a database outage, can give all members a finding at once. Their announcements
// are spread out, so that the cluster has about 20 a second.
constexpr Duration kFindingSpreadPerMember = Duration::Millis(50);

bool ShareAddress(const std::vector<Endpoint>& a, const std::vector<Endpoint>& b) {
  return std::ranges::find_first_of(a, b) != a.end();
}

// Whether `next` changes how others send to this node, so that it may restore reachability.
bool ChangesRoute(const Statement& previous, const Statement& next) {
  return previous.alive->addresses != next.alive->addresses ||
         previous.alive->boot_id != next.alive->boot_id;
}

}  // namespace

// ---- announcing ---------------------------------------------------------------------------------

void LocalMember::Start() {
  SOTTO_CHECK(!self_.started);
  self_.started = true;
}

void LocalMember::TryAnnounce() {
  if (!self_.started || self_.announced || self_.leaving || self_.IsSilent()) return;
  if (sign_pending_ || boot_wanted_ != 0 || sync_.contacts().AwaitsFirstAnswer()) return;
  const StatementRef& held = members_.own().row.owner();
  if (MayHaveConflict()) {
    if (std::exchange(is_checking_conflict_, true)) return;
    return sync_.syncs().Begin({.reason = SyncReason::kTwin, .member = self_.name()}, held);
  }
  if (held && held->incarnation >= self_.incarnation) {
    return RequestBoot(uint64_t{held->incarnation.boot_number()} + 1);
  }
  emit_announced_ = true;
  SignAlive(BroadcastClass::kJoin);
}

// Another process announced this name at other addresses. A process at one of this node's own
// addresses must be a previous run, because this process holds the port.
bool LocalMember::MayHaveConflict() const {
  const StatementRef& held = members_.own().row.owner();
  if (!held || !held->alive) return false;
  const AliveClaims& claims = *held->alive;
  return claims.boot_id != self_.identity.boot_id && claims.boot_id != unreachable_ &&
         !ShareAddress(claims.addresses, self_.identity.addresses);
}

// Two announced processes with one name normally learn of each other by gossip. If they are alone,
// their shared discovery row makes each dial the other, and the lower boot id keeps the name.
// A seed address proves less, because the process there may have given up the name already.
void LocalMember::CheckNameConflict(const Source& peer, bool is_hint) {
  if (peer.name != self_.name() || peer.boot_id == self_.identity.boot_id) return;
  const bool loses_tie = is_hint && members_.living().empty() && !self_.leaving && !self_.left &&
                         peer.boot_id < self_.identity.boot_id;
  if (!self_.announced || loses_tie) FallSilent("another process is using this node's name");
}

void LocalMember::OnConflictCheckFinished(const Source* reached) {
  is_checking_conflict_ = false;
  const StatementRef& held = members_.own().row.owner();
  // The other process's certificate may have been rejected in the meantime.
  if (held && held->alive) {
    const BootId& boot_id = held->alive->boot_id;
    if (reached && reached->name == self_.name() && reached->boot_id == boot_id) {
      return FallSilent("another process is using this node's name");
    }
    // It may be running but unreachable. If it overtakes this node later, it keeps the name.
    unreachable_ = boot_id;
    outranked_ = boot_id;
  }
  TryAnnounce();
}

void LocalMember::FallSilent(std::string detail) {
  if (self_.name_conflict) return;
  self_.name_conflict = true;
  boot_wanted_ = 0;
  ctx_.Cancel(TimerKind::kBootRetry);
  members_.UpdateHash(members_.own());
  ctx_.Emit(EventKind::kNameConflict, std::move(detail));
}

// ---- incarnations -------------------------------------------------------------------------------

void LocalMember::SignAlive(BroadcastClass broadcast_class) {
  sign_class_ = sign_pending_ ? std::min(sign_class_, broadcast_class) : broadcast_class;
  sign_pending_ = true;
  StatementDraft draft{StatementKind::kAlive, self_.name(), self_.incarnation, self_.identity.tags};
  draft.capabilities = self_.identity.capabilities;
  draft.findings = findings_;
  findings_due_.reset();
  ctx_.actions.push_back(SignStatement{std::move(draft)});
}

void LocalMember::RaiseIncarnation(BroadcastClass broadcast_class) {
  if (!self_.IsParticipating()) return;
  const Incarnation current = self_.incarnation;
  if (current.counter() == UINT32_MAX) return RequestBoot(uint64_t{current.boot_number()} + 1);
  SetIncarnation(Incarnation::Of(current.boot_number(), current.counter() + 1));
  SignAlive(broadcast_class);
}

// A new incarnation refutes all pending accusations.
void LocalMember::SetIncarnation(Incarnation incarnation) {
  self_.incarnation = incarnation;
  accused_by_.clear();
  history_.End(ctx_.now, self_.name(), SuspicionCase::End::kRefuted, incarnation);
}

void LocalMember::RequestBoot(uint64_t boot_number) {
  if (boot_number > UINT32_MAX) {
    return FallSilent("the node's restart counter (boot number) has reached its maximum");
  }
  if (boot_number <= boot_wanted_) return;
  boot_wanted_ = static_cast<uint32_t>(boot_number);
  ctx_.actions.push_back(PersistBoot{boot_wanted_});
}

void LocalMember::OnBootPersisted(uint32_t boot_number) {
  if (boot_wanted_ == 0 || boot_number < boot_wanted_) return;  // a higher number is pending
  boot_wanted_ = 0;
  boot_attempts_ = 0;
  ctx_.Cancel(TimerKind::kBootRetry);
  SetIncarnation(std::max(self_.incarnation, Incarnation::Of(boot_number, 0)));
  if (!self_.announced) return TryAnnounce();
  if (!self_.IsParticipating()) return;
  emit_announced_ = true;
  SignAlive(BroadcastClass::kRefutation);
}

void LocalMember::OnBootPersistFailed(uint32_t boot_number) {
  if (boot_wanted_ == 0 || boot_number < boot_wanted_) return;
  const Duration wait = JitteredBackOff(ctx_.options.retry_min, ctx_.options.retry_max,
                                        boot_attempts_++, ctx_.sync_rng);
  ctx_.Arm(TimerKind::kBootRetry, ctx_.now + wait);
}

void LocalMember::OnAliveSigned(const StatementRef& statement) {
  if (statement->incarnation != self_.incarnation || self_.IsSilent() || self_.leave) return;
  sign_pending_ = false;
  if (ReduceTags(*statement)) return;
  MemberEntry& own = members_.own();
  const bool first = !self_.announced;
  const bool is_new_name = first && !own.row.owner();
  // A new certificate is signed at once, because connections present it. While this node is
  // unreachable, only a sync or the reply to an accusation delivers that Alive.
  const bool is_withheld = !first && sign_class_ == BroadcastClass::kUpdate &&
                           health_.SeemsUnreachable() && !ChangesRoute(*self_.alive, *statement);
  self_.announced = true;
  self_.alive = statement;
  members_.AdoptAlive(own, statement);
  own.row.Merge(statement);
  members_.UpdateHash(own);
  if (std::exchange(emit_announced_, false)) ctx_.Emit(EventKind::kAnnounced);
  const bool gossips = first ? sync_.join().OnAnnounced(is_new_name) : !is_withheld;
  if (gossips) gossip_.Broadcast(sign_class_, statement);
  const std::vector<std::string> names = std::exchange(refute_to_, {});
  for (size_t i = 0; i < std::min(names.size(), kDirectRefutationsMax); ++i) {
    if (MemberEntry* member = members_.FindOther(names[i])) {
      gossip_.SendStatement(*member, statement);
    }
  }
  // An accusation that was signed in advance for this incarnation takes effect now.
  for (const StatementRef& accusation : own.row.accusations()) {
    if (accusation->incarnation == self_.incarnation) OnAccused(*accusation, nullptr);
  }
}

// An Alive that fits no packet could refute nothing. It has not left this process, so its
// incarnation can be used again.
bool LocalMember::ReduceTags(const Statement& alive) {
  const std::vector<Tag>& tags = alive.alive->tags;
  if (gossip_.FitsPacket(alive)) {
    fitting_tags_ = tags;
    return false;
  }
  if (!alive.alive->findings.empty()) {
    findings_.clear();  // the tags matter more
    SignAlive(sign_class_);
    return true;
  }
  if (tags.empty()) return false;
  // If longer addresses are the cause, the previous tags do not fit either.
  const bool keeps_none = tags == fitting_tags_;
  if (keeps_none) fitting_tags_.clear();
  self_.identity.tags = fitting_tags_;
  SignAlive(sign_class_);
  ctx_.Emit(EventKind::kUpdated,
            keeps_none ? "the tags do not fit in one UDP packet; no tags are announced"
                       : "the tags do not fit in one UDP packet; the previous tags stay in effect");
  return true;
}

// ---- changes ------------------------------------------------------------------------------------

// Other members treat every higher incarnation as a refutation. A node that can send but not
// receive would stay alive for as long as it announced changes, so it holds them back.
void LocalMember::SetTags(std::vector<Tag> tags) {
  if (tags == self_.identity.tags) return;
  self_.identity.tags = std::move(tags);
  const bool has_peers = !members_.living().empty() || !sync_.reconnector().empty();
  if (has_peers && health_.SeemsUnreachable()) return;
  RaiseIncarnation(BroadcastClass::kUpdate);
}

bool LocalMember::HasPendingTags() const {
  return !sign_pending_ && self_.alive && self_.alive->alive->tags != self_.identity.tags;
}

void LocalMember::SetFindings(std::vector<std::string> findings) {
  if (findings == findings_) return;
  findings_ = std::move(findings);
  if (findings_due_) return;
  const auto place = static_cast<int64_t>(ctx_.sync_rng.Below(members_.living().size() + 1));
  findings_due_ = ctx_.now + kFindingSpreadPerMember * place;
}

void LocalMember::AnnouncePendingChanges() {
  const bool is_due = HasPendingTags() || (findings_due_ && *findings_due_ <= ctx_.now);
  if (boot_wanted_ == 0 && is_due && !health_.SeemsUnreachable()) {
    RaiseIncarnation(BroadcastClass::kUpdate);
  }
}

void LocalMember::SetAddresses(std::vector<Endpoint> addresses) {
  self_.identity.addresses = std::move(addresses);
  RaiseIncarnation(BroadcastClass::kUpdate);
  // A member that rejected the previous certificate may accept the new one.
  sync_.reconnector().Hurry();
}

void LocalMember::SetBootId(const BootId& boot_id) {
  self_.identity.boot_id = boot_id;
  for (const auto& member : members_.rows()) {
    member->knows_us = false;
    member->hello_after = ctx_.now;
  }
  emit_announced_ = self_.announced;
  RaiseIncarnation(BroadcastClass::kUpdate);
}

void LocalMember::Describe(MemberInfo& info) const {
  info.is_self = true;
  info.incarnation = self_.incarnation;
  info.state = self_.leave ? MemberState::kLeft : MemberState::kAlive;
  if (!HasPendingTags()) return;
  auto claims = std::make_shared<AliveClaims>(*info.claims);
  claims->tags = self_.identity.tags;
  info.claims = std::move(claims);
}

// ---- statements about this node -----------------------------------------------------------------

bool LocalMember::Apply(const StatementRef& statement, const MemberEntry* source) {
  const bool changed = members_.own().row.Merge(statement) != MergeResult::kUnchanged;
  if (!IsOwnersKind(statement->kind)) {
    if (statement->incarnation == self_.incarnation) {
      OnAccused(*statement, source);
    } else if (source) {
      OnRefutedAccusation(statement, *source);
    }
  } else if (self_.name_conflict) {
    members_.UpdateHash(members_.own());
  } else if (self_.announced) {
    OnOtherProcess(*statement);
  }
  return changed;
}

// Another process signed under this name: a previous run whose boot number was lost, or a second
// running process. This node overtakes it once. Only a running process can overtake it in turn.
void LocalMember::OnOtherProcess(const Statement& statement) {
  if (statement.incarnation < self_.incarnation || !self_.IsParticipating()) return;
  if (self_.alive && statement.hash == self_.alive->hash) return;
  if (statement.alive) {
    const BootId& boot_id = statement.alive->boot_id;
    if (boot_id == outranked_ && boot_wanted_ == 0) {
      return FallSilent("another process has taken over this node's name");
    }
    if (boot_id != self_.identity.boot_id) outranked_ = boot_id;
  }
  RequestBoot(uint64_t{statement.incarnation.boot_number()} + 1);
}

// Only an accusation at the current incarnation has an effect anywhere, so only that is refuted.
void LocalMember::OnAccused(const Statement& accusation, const MemberEntry* source) {
  if (!self_.IsParticipating() || accused_by_.contains(accusation.signer)) return;
  const bool trusted = !accusers_.IsDiscredited(ctx_.now, accusation.signer) &&
                       accusers_.TakeToken(ctx_.now, accusation.signer);
  if (!trusted) ++ctx_.counters.accusations_ignored;
  history_.Accuse(ctx_.now, self_.name(), accusation.incarnation, accusation.signer,
                  accusation.kind, accusation.evidence);
  if (const std::optional<Evidence>& evidence = accusation.evidence;
      evidence && evidence->direct_failed && evidence->stream == Evidence::Stream::kFailed) {
    health_.NoteUnreachableFrom(accusation.signer);
  }
  if (source) last_forwarder_ = source->name;
  ScheduleRefutation(accusation.signer, trusted);
}

// The sender could have signed the same accusation itself, so it counts as the sender's. It is
// untrusted and does not affect this node's health.
void LocalMember::OnUnprovenAccusation(const std::string& from, StatementKind kind,
                                       Incarnation incarnation) {
  MemberEntry* member = members_.FindOther(from);
  if (!member || !self_.IsParticipating()) return;
  if (incarnation < self_.alive->incarnation) return SendOwnAlive(*member);
  if (incarnation != self_.incarnation || accused_by_.contains(from)) return;
  history_.Accuse(ctx_.now, self_.name(), incarnation, from, kind, std::nullopt);
  ScheduleRefutation(from, false);
}

// The refutation has not reached the sender, and perhaps not the signer. If the signer itself keeps
// sending the accusation, this node may have no path to it. A few other members then get both
// statements and pass the refutation on (Disseminator::OnStaleAccusation).
void LocalMember::OnRefutedAccusation(const StatementRef& accusation, const MemberEntry& source) {
  const StatementRef& alive = self_.alive;
  if (!alive || accusation->incarnation >= alive->incarnation) return;
  MemberEntry* sender = members_.FindOther(source.name);
  if (sender) SendOwnAlive(*sender);
  MemberEntry* signer = members_.FindOther(accusation->signer);
  if (!signer) return;
  if (signer != sender) {
    if (gossip_.MayCorrect(*signer)) gossip_.SendStatement(*signer, alive);
    return;
  }
  if (ctx_.now < refute_after_ + ctx_.options.probe_interval) return;
  if (!gossip_.MayCorrect(*signer)) return;
  const size_t bytes = kPacketOverheadBytes + WireSizeMax(*alive) + WireSizeMax(*accusation);
  if (bytes > ctx_.options.packet_bytes_max) return;
  for (MemberEntry* other : members_.PickLiving(kRefutationRelays, signer)) {
    gossip_.Send(*other, {{}, {alive, accusation}});
  }
}

void LocalMember::SendOwnAlive(MemberEntry& member) {
  if (ctx_.now < member.limits->answer_after) return;
  member.limits.Edit().answer_after = ctx_.now + ctx_.options.gossip_interval;
  gossip_.SendStatement(member, self_.alive);
}

// Other members may trust an accuser that this node does not. Such an accuser is refuted too, but
// only often enough that no suspicion times out. Two accusers can end a suspicion early, so they
// are refuted sooner.
void LocalMember::ScheduleRefutation(const std::string& accuser, bool trusted) {
  const ProtocolOptions& options = ctx_.options;
  accused_by_.emplace(accuser, trusted);
  const bool any_trusted =
      std::ranges::any_of(accused_by_, [](const auto& entry) { return entry.second; });
  Instant untrusted_after = refute_untrusted_after_;
  if (options.quick_checks && members_.own().row.Effective().size() >= 2) {
    const Instant last = refute_after_ - options.gossip_interval;
    const Duration soonest_end = std::min(SilentPatience(options), RefusedPatience(options));
    untrusted_after = std::min(untrusted_after, last + soonest_end / 2);
  }
  const Instant at = any_trusted ? refute_after_ : std::max(refute_after_, untrusted_after);
  if (ctx_.now < at) return ctx_.Arm(TimerKind::kRefute, at);
  Refute();
}

void LocalMember::Refute() {
  if (accused_by_.empty() || !self_.IsParticipating()) return;
  std::vector<std::string> by;
  bool any_trusted = false;
  for (const auto& [signer, trusted] : accused_by_) {
    by.push_back(signer);
    any_trusted |= trusted;
    if (trusted) accusers_.Refuted(ctx_.now, signer);
  }
  // The pause limits how often accusers can make this node sign.
  refute_after_ = ctx_.now + ctx_.options.gossip_interval;
  refute_untrusted_after_ =
      ctx_.now + SuspicionBounds::For(ctx_.options, members_.LivingCount()).min / 2;
  ++ctx_.counters.refutations;
  refute_to_ = by;
  // The forwarder comes first. Its link works, while the links to the accusers may all be down.
  if (!last_forwarder_.empty()) {
    std::erase(refute_to_, last_forwarder_);
    refute_to_.insert(refute_to_.begin(), last_forwarder_);
  }
  last_forwarder_.clear();
  RaiseIncarnation(BroadcastClass::kRefutation);
  if (any_trusted) health_.local_health().Worsen(1);
  ctx_.Emit(EventKind::kAccused, {}, std::move(by));
}

// ---- leaving ------------------------------------------------------------------------------------

void LocalMember::Leave() {
  if (self_.leaving || self_.left) return;
  self_.leaving = true;
  if (!self_.announced || self_.name_conflict) return FinishLeave();
  ctx_.actions.push_back(
      SignStatement{{StatementKind::kLeave, self_.name(), self_.incarnation, {}}});
}

void LocalMember::OnLeaveSigned(const StatementRef& statement) {
  if (!self_.leaving || self_.leave) return;
  self_.leave = statement;
  MemberEntry& own = members_.own();
  own.row.Merge(statement);
  own.since = ctx_.now;
  members_.NoteChanged(own);
  members_.UpdateHash(own);
  if (members_.living().empty()) return FinishLeave();
  gossip_.Broadcast(BroadcastClass::kDeath, statement);
  const auto fanout = static_cast<size_t>(ctx_.options.gossip_fanout);
  const auto targets = static_cast<int>(std::min(members_.living().size(), fanout));
  const int rounds = (gossip_.TransmitLimit() + targets - 1) / targets;
  ctx_.Arm(TimerKind::kLeaveEnd, ctx_.now + ctx_.options.gossip_interval * (2 * rounds));
}

void LocalMember::OnGossipRound() {
  if (self_.leave && self_.IsActive() && !gossip_.queue().Holds(*self_.leave)) FinishLeave();
}

void LocalMember::FinishLeave() {
  if (self_.left) return;
  self_.leaving = false;
  self_.left = true;
  ctx_.Cancel(TimerKind::kLeaveEnd);
  ctx_.actions.push_back(LeaveFinished{});
}

}  // namespace sotto
