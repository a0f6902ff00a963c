#include "gossip/protocol/events/user_events.h"

#include <algorithm>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "gossip/base/check.h"
#include "gossip/protocol/permissions.h"

namespace sotto {
namespace {

// Acks carry the digest for this long after the last change. Routine syncs cover later differences.
constexpr Duration kDigestShown = Duration::Minutes(5);
// The time that a sync has to fetch an overdue event, in addition to sync_settle_max.
constexpr Duration kEventFetchTime = Duration::Seconds(30);

// Null unless the statement carries an event.
const SaidEvent* EventIn(const StatementRef& statement) {
  return statement ? std::get_if<SaidEvent>(statement->said.get()) : nullptr;
}

}  // namespace

UserEvents::UserEvents(const ExtensionHost& host, UserMessageGate& gate)
    : host_(host),
      gate_(gate),
      direct_(host_, store_, kDirectTimer),
      gaps_(store_, host.options().sync_settle_max + kEventFetchTime),
      coalescer_(host.options().event_coalesce),
      digests_({host.options().sync_settle, host.options().sync_settle_max,
                host.options().sync_interval},
               host.now()) {}

// ---- sending and receiving ----------------------------------------------------------------------

Say UserEvents::Prepare(std::string_view name, std::string_view payload, bool coalesce) {
  if (!IsValidSaidName(name)) return {{SayVerdict::kInvalid}, {}};
  if (IsInternalName(name)) return {{SayVerdict::kReserved}, {}};
  SaidEvent event{std::string(name), std::string(payload), gate_.clock() + 1, coalesce};
  const SayResult may = gate_.MaySend(event, payload.size());
  if (may.verdict != SayVerdict::kOk) return {may, {}};
  event.lamport = gate_.Tick(BudgetOf(event));
  event.previous = gaps_.Newest(host_.self().name());
  return {{}, gate_.Draft(StatementKind::kUserEvent, std::move(event))};
}

bool UserEvents::OnSigned(const StatementRef& statement) {
  if (statement->kind != StatementKind::kUserEvent) return false;
  SOTTO_CHECK(statement->said != nullptr);
  ++host_.counters().events_sent;
  Receive(statement, Origin::kOwn);
  return true;
}

bool UserEvents::OnStatement(const StatementRef& statement, const MemberEntry* /*source*/) {
  if (!EventIn(statement) || !gate_.IsAcceptable(*statement)) return false;
  Receive(statement, Origin::kPeer);
  ReportGaps();
  return true;
}

void UserEvents::OnDirectCopy(MemberEntry& from, const StatementRef& event,
                              const DirectEvent& direct) {
  if (!EventIn(event) || !gate_.IsAcceptable(*event)) {
    ++host_.counters().ignored;
    return;
  }
  Receive(event, Origin::kPeer, &direct);
  if (store_.Judge(*event) == UserEventStore::Verdict::kKnown) {
    host_.Send(from, EventReceipt{PrefixOf(event->hash)});
  }
  ReportGaps();
}

bool UserEvents::OnMessage(const MemberEntry& from, const Message& message) {
  return direct_.OnMessage(*host_.members().Find(from.number), message);
}

void UserEvents::OnMemberChanged(std::string_view name, const MemberEntry* /*member*/) {
  if (host_.self().leaving && name == host_.self().name()) direct_.GossipUnacknowledged();
}

bool UserEvents::Receive(const StatementRef& statement, Origin origin, const DirectEvent* direct) {
  const auto& said = std::get<SaidEvent>(*statement->said);
  const bool is_expected = !IsHistory(origin) && statement->signer != host_.self().name();
  switch (store_.Judge(*statement)) {
    case UserEventStore::Verdict::kKnown:
      ++host_.counters().events_duplicate;
      if (!direct) direct_.GossipOnce(statement);
      return false;
    case UserEventStore::Verdict::kOld:
      ++host_.counters().events_old;
      if (is_expected) gaps_.OnTooOld(host_.now(), statement->signer, said.lamport);
      return false;
    case UserEventStore::Verdict::kNew:
      break;
  }
  // A later sync brings the event again, after the sender's rule.
  if (host_.rules().IsPending(statement->group)) return false;
  if (origin != Origin::kOwn && !gate_.Admit(*statement, said.lamport)) return false;
  gaps_.OnNew(host_.now(), statement->signer, said.lamport, is_expected ? said.previous : 0);
  store_.Insert(statement);
  OnStoreChanged();
  // A forbidden event stays in the store, so the digests agree and no sync fetches it again.
  if (!IsPermitted(host_.rules(), *statement)) {
    ++host_.counters().forbidden;
    return true;
  }
  if (origin == Origin::kOwn) {
    direct_.Send(statement);
  } else if (direct) {
    direct_.OnFirstCopy(statement, *direct);
  } else {
    // This sends nothing before the node has announced itself, so a joiner repeats no history.
    host_.Broadcast(statement);
  }
  Deliver(*statement, origin);
  return true;
}

bool UserEvents::IsHistory(Origin origin) const {
  // Before it has announced itself, the node cannot tell new events from old ones.
  return origin == Origin::kHistory || (!host_.IsCaughtUp() && !host_.self().announced);
}

void UserEvents::Deliver(const Statement& statement, Origin origin) {
  const auto& said = std::get<SaidEvent>(*statement.said);
  const bool replayed = IsHistory(origin) || said.lamport <= gate_.event_start() ||
                        gate_.IsFromPreviousRun(statement);
  UserEvent event{statement.signer, said.name, said.payload,  said.lamport,
                  said.coalesce,    replayed,  statement.hash};
  ++host_.counters().events_delivered;
  if (auto passed = coalescer_.Add(host_.now(), std::move(event))) {
    host_.Output(DeliverUserEvent{*std::move(passed)});
  } else {
    host_.Arm(kCoalesceTimer, coalescer_.NextDue());
  }
}

void UserEvents::OnTimer(uint32_t timer) {
  if (timer == kSyncTimer) return StartSync();
  if (timer == kGapTimer) return ReportGaps();
  if (timer == kDirectTimer) return direct_.OnTimer();
  for (UserEvent& event : coalescer_.TakeDue(host_.now())) {
    host_.Output(DeliverUserEvent{std::move(event)});
  }
  host_.Arm(kCoalesceTimer, coalescer_.NextDue());
}

// No other member would accept these events from this node.
void UserEvents::OnUntrusted(std::span<const Hash256> certificates) {
  store_.DropSignedBy(certificates);
  OnStoreChanged();
}

// ---- missed events ------------------------------------------------------------------------------

void UserEvents::ReportGaps() {
  for (const std::string& sender : gaps_.TakeMissed(host_.now(), gate_.event_start())) {
    ReportMissed("some user events from " + sender + " did not arrive");
  }
  host_.Arm(kGapTimer, gaps_.NextDue());
}

void UserEvents::ReportMissed(std::string detail) {
  const LocalState& self = host_.self();
  host_.Output(EmitEvent{{EventKind::kEventsMissed,
                          host_.now(),
                          self.name(),
                          self.incarnation,
                          {},
                          std::move(detail)}});
}

void UserEvents::OnStoreChanged() {
  digests_.NoteOwn(host_.now(), store_.digest());
  ArmSync();
}

void UserEvents::AddDigest(Ack& ack) const {
  if (host_.now() < digests_.changed_at() + kDigestShown) ack.events = store_.digest();
}

void UserEvents::OnAck(const MemberEntry& from, const Ack& ack) {
  if (ack.events == 0) return;
  digests_.NoteTheirs(host_.now(), from.number, ack.events);
  ArmSync();
}

void UserEvents::ArmSync() {
  if (!sync_ && !must_sync_) host_.Arm(kSyncTimer, digests_.NextDue());
}

void UserEvents::OnResumed() {
  if (sync_) return;
  must_sync_ = true;
  host_.Arm(kSyncTimer, host_.now() + host_.options().sync_settle);
}

void UserEvents::StartSync() {
  const bool must_sync = std::exchange(must_sync_, false);
  if (sync_ || !host_.self().IsParticipating() || host_.members().living().empty()) return;
  const MemberEntry* peer = nullptr;
  DigestWatch::Due with;
  while (const auto due = digests_.TakeDue(host_.now())) {
    MemberEntry* member = host_.members().FindLiving(due->member);
    if (!member) continue;
    if (due->is_outdated) {
      host_.RequestDigest(*member);
      continue;
    }
    peer = member;
    with = *due;
    break;
  }
  if (!peer && must_sync) {
    peer = &host_.PickSyncPeer();
    with.member = peer->number;
  }
  if (!peer) return ArmSync();
  sync_ = RunningSync{with, store_.digest()};
  host_.RequestSync(SyncReason::kEvents, *peer);
}

void UserEvents::OnSyncFinished(SyncReason reason, SyncOutcome outcome) {
  if (reason != SyncReason::kEvents) return;
  const RunningSync sync = std::exchange(sync_, std::nullopt).value();
  using Exchange = DigestWatch::Exchange;
  const Exchange exchange = store_.digest() != sync.digest_before ? Exchange::kChanged
                            : Succeeded(outcome)                  ? Exchange::kNothing
                                                                  : Exchange::kNotHeld;
  digests_.Finished(host_.now(), sync.with, sync.digest_before, exchange);
  ArmSync();
}

void UserEvents::ApplyDelta(const Source& from, SyncSide side, std::span<const StatementRef> events,
                            uint64_t clock) {
  if (host_.self().IsSilent()) return;
  // Only a sync that this node dialed sets the start, because any member could dial it first.
  const bool starting = side == SyncSide::kClient && !host_.IsCaughtUp();
  const bool is_contact = starting && host_.IsContact(from.name);
  if (is_contact) {
    for (const StatementRef& event : events) {
      if (const SaidEvent* said = EventIn(event)) clock = std::max(clock, said->lamport);
    }
    gate_.StartFromContact(clock);
  }
  // Only a contact's clock is trusted. Any other member must show signed events.
  const bool is_history = starting && !is_contact && gate_.event_start() == 0;
  uint64_t highest = 0;
  std::vector<StatementRef> fetched;
  for (const StatementRef& event : events) {
    const SaidEvent* said = EventIn(event);
    if (!said || event->kind != StatementKind::kUserEvent || !gate_.IsAcceptable(*event)) {
      ++host_.counters().ignored;
    } else if (Receive(event, is_history ? Origin::kHistory : Origin::kPeer)) {
      highest = std::max(highest, said->lamport);
      fetched.push_back(event);
    }
  }
  if (is_history) gate_.StartFromEvents(highest);
  if (starting && !is_contact) host_.NoteStateFromMember();
  ReportGaps();
  // A full store may have dropped every event of a sender, so that no later event names them.
  if (starting || fetched.empty() || store_.size() < UserEventStore::kEventsMax) return;
  const StatementRef oldest = store_.Held().front();
  if (EventIn(oldest)->lamport > gate_.event_start() &&
      std::find(fetched.begin(), fetched.end(), oldest) != fetched.end()) {
    ReportMissed("more user events were sent than the members keep, so some may not have arrived");
  }
}

}  // namespace sotto
