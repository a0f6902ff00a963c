#include "gossip/protocol/protocol.h"

#include <algorithm>
#include <utility>

#include "gossip/protocol/router.h"
#include "gossip/protocol/sync/sync_table.h"

namespace sotto {

Protocol::Protocol(const ProtocolOptions& options, SelfIdentity self, uint32_t contacts,
                   uint64_t seed, Instant now)
    : router_(std::make_unique<ProtocolRouter>(options, std::move(self), contacts, seed, now)) {}

Protocol::~Protocol() = default;

void Protocol::SetEphemeralCheck(std::function<bool(const Statement&)> check) {
  router_->members.SetEphemeralCheck(std::move(check));
}

// ---- the driver's inputs ------------------------------------------------------------------------

void Protocol::Start(Instant now) { router_->At(now).Start(); }

void Protocol::HandleTimeout(Instant now) { router_->At(now).FireDueTimers(); }

void Protocol::HandlePacket(Instant now, const Source& from, const Packet& packet) {
  router_->At(now).OnPacket(from, packet);
}

void Protocol::HandleStatement(Instant now, const StatementRef& statement) {
  router_->At(now).OnStatement(statement);
}

void Protocol::HandleUnprovenAccusation(Instant now, const Source& from, StatementKind kind,
                                        Incarnation incarnation) {
  router_->At(now).local.OnUnprovenAccusation(from.name, kind, incarnation);
}

void Protocol::HandleSigned(Instant now, const StatementRef& statement) {
  router_->At(now).OnSigned(statement);
}

void Protocol::HandleBootPersisted(Instant now, uint32_t boot_number) {
  router_->At(now).local.OnBootPersisted(boot_number);
}

void Protocol::HandleBootPersistFailed(Instant now, uint32_t boot_number) {
  router_->At(now).local.OnBootPersistFailed(boot_number);
}

void Protocol::HandleStreamReply(Instant now, const SendStreamPing& ping, const Source& from,
                                 const Ack& ack) {
  router_->At(now).OnStreamReply(ping, from, ack.set_hash);
  router_->OnStreamDigests(from, ack);
}

StatementRef Protocol::AccusationForStream(std::string_view member) const {
  const MemberEntry* entry = router_->members.FindLiving(member);
  if (!entry || !router_->ctx.options.quick_checks) return nullptr;
  return router_->gossip.AccusationAbout(*entry);
}

std::vector<StatementRef> Protocol::AccusationsForStream(std::string_view member) const {
  std::vector<StatementRef> accusations;
  if (StatementRef own = AccusationForStream(member)) accusations.push_back(std::move(own));
  if (!router_->health.hearing().ReliesOnStreams()) return accusations;
  const auto limit = static_cast<size_t>(router_->ctx.options.accusation_burst);
  for (const MemberEntry* suspect : router_->members.living()) {
    if (!suspect->suspicion || suspect->name == member) continue;
    for (StatementRef& one : suspect->row.Effective()) accusations.push_back(std::move(one));
    if (accusations.size() >= limit) break;
  }
  return accusations;
}

Ack Protocol::MakeAck(uint64_t nonce) const { return router_->MakeAck(nonce); }

std::optional<EndedProcesses> Protocol::TakeEndedProcesses(Instant now, const Source& to) {
  MemberEntry* member = router_->At(now).members.FindOther(to.name);
  if (!member || !member->Runs(to.boot_id)) return std::nullopt;
  return router_->ended.TakeMessageFor(*member, /*bytes=*/SIZE_MAX);
}

void Protocol::HandleEndedProcesses(Instant now, const Source& from, const EndedProcesses& ended) {
  const MemberEntry* member = router_->At(now).members.FindOther(from.name);
  if (member && member->Runs(from.boot_id)) router_->ended.OnMessage(*member, ended);
}

void Protocol::HandleStreamUnsent(Instant now, uint64_t nonce) {
  router_->At(now).detector.prober().OnStreamUnsent(nonce);
}

void Protocol::HandleStreamHost(Instant now, std::string_view member, const BootId& boot_id,
                                bool takes) {
  router_->At(now).detector.prober().OnStreamHost(member, boot_id, takes);
}

StreamPingStep Protocol::PollStreamPing(Instant now, uint64_t nonce) {
  return router_->At(now).detector.prober().streams().Poll(nonce);
}

void Protocol::HandleSyncFinished(Instant now, SyncId id, SyncOutcome outcome, const Source* peer) {
  router_->At(now).OnSyncFinished(id, outcome, peer);
}

void Protocol::HandleDialled(Instant now) { router_->At(now).health.NoteInboundStream(); }

void Protocol::HandleSendFailed(Instant now, std::string_view member) {
  router_->At(now).detector.prober().OnSendFailed(member);
}

void Protocol::HandleLoopLag(Instant now, Duration lag) { router_->At(now).health.OnLoopLag(lag); }

void Protocol::HandleSuspended(Instant now, Duration lasted) {
  ProtocolRouter& router = router_->At(now);
  if (router.self.started && lasted > router.ctx.options.late_max()) router.OnPause(lasted, lasted);
}

void Protocol::HandleKeyTrouble(Instant now) { router_->At(now).health.OnKeyError(); }

void Protocol::HandleWallClock(Instant now, int64_t unix_s) {
  router_->At(now).peers.OnWallClock(unix_s);
}

void Protocol::HandleUntrusted(Instant now, std::span<const Hash256> certificates) {
  // The parts use binary search, because retiring a CA rejects one certificate for each member.
  std::vector<Hash256> sorted(certificates.begin(), certificates.end());
  std::sort(sorted.begin(), sorted.end());
  router_->At(now).peers.OnUntrusted(sorted);
  router_->NotifyExtensions();
  for (const auto& extension : router_->extensions) extension->OnUntrusted(sorted);
}

void Protocol::HandleRebooted(Instant now, const BootId& boot_id) {
  router_->At(now).local.SetBootId(boot_id);
}

// ---- state sync ---------------------------------------------------------------------------------

SyncTable Protocol::MakeSyncTable() const {
  return BuildSyncTable(router_->members, router_->self);
}

SyncReply Protocol::ReplyTo(const SyncTable& theirs, std::span<const uint64_t> ids) const {
  return BuildSyncReply(MakeSyncTable(), theirs, ids);
}

bool Protocol::HandleSyncTable(Instant now, const Source& from, const SyncTable& table) {
  return router_->At(now).OnSyncTable(from, table);
}

std::vector<StatementRef> Protocol::TombstonesFor(const SyncTable& other) const {
  return FindTombstones(router_->members, other);
}

SetHash Protocol::set_hash() const { return router_->members.hash(); }

// ---- user events and queries --------------------------------------------------------------------

uint64_t Protocol::event_digest() const { return router_->events.store().digest(); }

uint64_t Protocol::event_clock() const { return router_->user_messages.clock(); }

std::vector<uint64_t> Protocol::EventIds() const { return router_->events.store().Ids(); }

StatementDifference Protocol::CompareEvents(std::span<const uint64_t> theirs) const {
  return router_->events.store().Compare(theirs);
}

std::vector<StatementRef> Protocol::FindEvents(std::span<const uint64_t> ids) const {
  return router_->events.store().Find(ids);
}

void Protocol::HandleSyncEvents(Instant now, const Source& from, SyncSide side,
                                std::span<const StatementRef> events, uint64_t clock) {
  router_->At(now).OnTraffic();
  router_->events.ApplyDelta(from, side, events, clock);
}

Say Protocol::PrepareEvent(Instant now, std::string_view name, std::string_view payload,
                           bool coalesce) {
  return router_->At(now).events.Prepare(name, payload, coalesce);
}

Say Protocol::PrepareQuery(Instant now, const QueryRequest& request) {
  return router_->At(now).queries.PrepareQuery(request);
}

Say Protocol::PrepareAnswer(Instant now, const Hash256& query,
                            std::optional<std::string_view> payload) {
  return router_->At(now).queries.PrepareAnswer(query, payload);
}

StreamQueryStep Protocol::HandleStreamQuery(Instant now, const Source& from,
                                            const StatementRef& query, std::string_view member) {
  return router_->At(now).queries.OnStreamQuery(from.name, query, member);
}

StreamQueryStep Protocol::PollStreamQuery(Instant now, const Hash256& query) {
  return router_->At(now).queries.PollStreamQuery(query);
}

bool Protocol::AwaitsAnswer(const Hash256& query, std::string_view member) const {
  return router_->queries.AwaitsAnswer(query, member);
}

void Protocol::HandleStreamAnswer(Instant now, const Source& from, const StatementRef& answer,
                                  uint64_t clock) {
  router_->At(now).queries.OnStreamAnswer(from.name, answer, clock);
}

// ---- member state -------------------------------------------------------------------------------

void Protocol::EnableState(StateHasher hasher, StateEntries initial,
                           std::vector<std::string> expected, bool was_only_member) {
  router_->local.AddCapability(kCapabilityState);
  router_->state.Enable(std::move(hasher), std::move(initial), std::move(expected),
                        was_only_member);
}

void Protocol::SetState(Instant now, StateEntriesRef entries) {
  router_->At(now).state.own().Set(std::move(entries));
}

const StateDocument& Protocol::own_state() const { return router_->state.own().document(); }

StateExchange Protocol::AnswerStateExchange(Instant now, const Source& from,
                                            const StateExchange& request) {
  return router_->At(now).state.Answer(from, request);
}

std::optional<StateExchange> Protocol::ContinueStateExchange(Instant now, const Source& from,
                                                             const StateExchange& answer) {
  return router_->At(now).state.Continue(from, answer);
}

// ---- limited groups -----------------------------------------------------------------------------

void Protocol::SetGroupRules(GroupRules rules, MemberGroup own_group) {
  ProtocolContext& ctx = router_->ctx;
  ctx.rules = std::move(rules);
  ctx.group = std::move(own_group);
  router_->local.AddCapability(kCapabilityGroupRules);
  router_->state.own().SetRule(ctx.rules.CopyRuleOf(ctx.group));
  router_->state.OnRulesChanged();
  router_->events.OnRulesChanged();
}

const GroupRules& Protocol::rules() const { return router_->ctx.rules; }

const MemberGroup& Protocol::own_group() const { return router_->ctx.group; }

std::optional<GroupRule> Protocol::RuleOf(std::string_view member) const {
  const MemberEntry* entry = router_->members.FindOther(member);
  if (!entry || !entry->alive) return GroupRule();
  return rules().CopyRuleOf(entry->alive->group);
}

// ---- commands -----------------------------------------------------------------------------------

void Protocol::AddContact(Instant now, ContactId contact) {
  router_->At(now).sync.contacts().Add(contact.index);
  router_->state.OnContactAdded();
}

bool Protocol::JoinOnce(Instant now, ContactId contact) {
  return router_->At(now).sync.contacts().AddOnce(contact.index);
}

void Protocol::Leave(Instant now) { router_->At(now).local.Leave(); }

void Protocol::SetFindings(Instant now, std::vector<std::string> findings) {
  router_->At(now).local.SetFindings(std::move(findings));
}

void Protocol::SetTags(Instant now, std::vector<Tag> tags) {
  router_->At(now).local.SetTags(std::move(tags));
}

void Protocol::Reannounce(Instant now, std::vector<Endpoint> addresses) {
  router_->At(now).local.SetAddresses(std::move(addresses));
}

uint64_t Protocol::PingMember(Instant now, std::string_view member) {
  return router_->At(now).detector.prober().PingForApplication(member, kPingsMax);
}

Duration Protocol::RoundTripTo(std::string_view member) const {
  return router_->members.RoundTripTo(router_->members.Find(member));
}

void Protocol::HandleRoundTrip(Instant now, std::string_view member, Duration measured) {
  ProtocolRouter& router = router_->At(now);
  router.detector.prober().meter().OnStream(router.members.FindOther(member), measured);
}

void Protocol::EnableBus() {
  // Peers treat a member without these bits as unsupported.
  router_->local.AddCapability(kCapabilityBus | kCapabilityTopicPrefixes);
  router_->local.AddCapability(kCapabilityEndedProcesses | kCapabilityCalls);
}

// COMPAT(0.10.0): its tokens ignore the clock while a live voter lacks kCapabilityClockTokens.
void Protocol::EnableLeases(bool are_from_database) {
  router_->local.AddCapability(kCapabilityLeases | kCapabilityClockTokens |
                               (are_from_database ? kCapabilityDatabaseLocks : 0));
}

void Protocol::SendLeaseDatagram(Instant now, std::string_view member, std::string payload) {
  ProtocolRouter& router = router_->At(now);
  router.leases.Send(router.members.FindOther(member), std::move(payload));
}

SayResult Protocol::SendDatagram(Instant now, std::string_view member, std::string_view payload) {
  return router_->At(now).gossip.SendDatagram(member, payload);
}

bool Protocol::Forget(Instant now, std::string_view name) {
  return router_->At(now).peers.Forget(name);
}

void Protocol::SeekSync(Instant now, std::string_view from) {
  router_->At(now).sync.SeekSync(from);
}

// ---- outputs and views --------------------------------------------------------------------------

std::vector<Action> Protocol::TakeActions() {
  router_->NotifyExtensions();
  return std::exchange(router_->ctx.actions, {});
}

Instant Protocol::NextDeadline() const { return router_->ctx.timers.Next(); }

Instant Protocol::NextUrgentDeadline() const { return router_->ctx.timers.NextUrgent(); }

std::vector<MemberInfo> Protocol::Members(bool all) const {
  const Membership& members = router_->members;
  std::vector<MemberInfo> result;
  result.reserve(members.rows().size());
  for (const auto& member : members.rows()) {
    const bool shown =
        member.get() == &members.own() || (member->listed && (all || !member->hidden));
    if (shown) result.push_back(router_->Describe(*member));
  }
  return result;
}

bool Protocol::HasOtherMembers() const {
  const Membership& members = router_->members;
  return std::ranges::any_of(members.rows(), [&](const auto& member) {
    return member->listed && member.get() != &members.own();
  });
}

uint64_t Protocol::members_revision() const { return router_->members.revision(); }

std::optional<std::vector<std::string>> Protocol::MembersChangedSince(uint64_t revision) const {
  return router_->members.ChangedSince(revision);
}

std::optional<MemberInfo> Protocol::Find(std::string_view name) const {
  const MemberEntry* member = router_->members.Find(name);
  if (!member || (member != &router_->members.own() && !member->listed)) return std::nullopt;
  return router_->Describe(*member);
}

StatementRef Protocol::FindBoot(const BootId& boot_id) const {
  const MemberEntry* member = router_->members.Find(boot_id);
  return member ? member->alive : nullptr;
}

std::vector<SuspicionCase> Protocol::CasesOf(std::string_view name) const {
  return router_->detector.suspicions().history().Of(name);
}

Standing Protocol::standing() const {
  const LocalState& self = router_->self;
  Standing result{.announced = self.announced,
                  .name_conflict = self.name_conflict,
                  .leaving = self.leaving,
                  .left = self.left,
                  .broadcasts_queued = router_->gossip.queue().size()};
  router_->health.Describe(result);
  result.relayed = router_->detector.prober().links().Confirmed();
  return result;
}

Instant Protocol::EarliestVerdict() const {
  const Membership& members = router_->members;
  std::optional<Instant> answered;
  bool has_peer = false;
  for (const auto& member : members.rows()) {
    if (member.get() == &members.own() || !member->listed) continue;
    answered = std::max(answered.value_or(member->answered), member->answered);
    has_peer |= member->state != MemberState::kLeft && !member->hidden;
  }
  if (!has_peer) return Instant::Never();
  const ProtocolOptions& options = router_->ctx.options;
  // Members need half the minimum suspicion time for a host that does not respond.
  const Duration suspicion = options.probe_interval * options.suspicion_alpha / 2;
  return *answered + std::max(suspicion, options.outage_tolerance);
}

ViewAgreement Protocol::view_agreement() const { return router_->sync.Agreement(); }

const ProtocolCounters& Protocol::counters() const { return router_->ctx.counters; }

Incarnation Protocol::incarnation() const { return router_->self.incarnation; }

const StatementRef& Protocol::own_alive() const { return router_->self.alive; }

}  // namespace sotto
