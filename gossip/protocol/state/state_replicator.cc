#include "gossip/protocol/state/state_replicator.h"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <utility>
#include <variant>

#include "gossip/protocol/sync/fallback_peer.h"

namespace sotto {
namespace {

// Each sync costs both ends a TLS handshake.
constexpr RateLimit kStateSyncs = RateLimit::PerSecond(4, 2);
constexpr RateLimit kHeadReplies = RateLimit::PerSecond(200, 200);
constexpr int kBusyPeriodProbes = 15;
// After a member returns, about this many nodes sync with it, and gossip what they learn.
constexpr uint64_t kSyncsPerReturn = 8;
// For this long after a member returns, every differing digest causes a sync.
constexpr int kUrgentProbes = 5;
// A larger batch comes from a join or a healed partition, and most members have its documents.
constexpr size_t kRelayedBatchMax = 8;

bool IsStateHead(const StatementRef& statement) {
  return statement && statement->kind == StatementKind::kState && statement->state &&
         statement->signer == statement->subject;
}

}  // namespace

StateReplicator::StateReplicator(const ExtensionHost& host)
    : host_(host),
      own_(host_, hasher_),
      store_(host_),
      gossip_(host_),
      receiver_(host_, hasher_, store_, gossip_),
      repair_({host.options().probe_interval, host.options().probe_interval * kBusyPeriodProbes,
               host.options().retry_max},
              host.now()),
      readiness_(host_) {}

void StateReplicator::Enable(StateHasher hasher, StateEntries initial,
                             std::vector<std::string> expected, bool was_only_member) {
  readiness_.Expect(std::move(expected), was_only_member);
  hasher_ = std::move(hasher);
  if (!initial.empty()) own_.Set(std::make_shared<const StateEntries>(std::move(initial)));
}

// ---- gossip -------------------------------------------------------------------------------------

bool StateReplicator::OnStatement(const StatementRef& statement, const MemberEntry* source) {
  if (!IsEnabled() || !IsStateHead(statement)) return false;
  if (statement->subject == host_.self().name()) {
    own_.OnOwnHead(*statement->state);
    if (source) SendOwnHead(*source);
  } else {
    store_.Confirm(statement->subject, SummaryEntryOf(*statement),
                   source && source->name == statement->subject);
    receiver_.OnHead(statement, source);
  }
  Settle();
  return true;
}

void StateReplicator::SendOwnHead(const MemberEntry& to) {
  MemberEntry* member = host_.members().FindLiving(to.number);
  if (!member || !SupportsState(*member) || !host_.self().IsParticipating()) return;
  if (!own_revision_ || !own_.IsCurrent(*own_revision_->head)) return;
  if (!head_replies_.Take(host_.now(), kHeadReplies)) return;
  Packet packet;
  packet.statements.push_back(own_revision_->head);
  if (own_revision_->delta) packet.messages.emplace_back(*own_revision_->delta);
  host_.Send(*member, std::move(packet));
}

bool StateReplicator::OnSigned(const StatementRef& statement) {
  if (!IsEnabled() || !IsStateHead(statement)) return false;
  if (const std::optional<StateRevision> revision = own_.OnSigned(statement)) {
    store_.Put(revision->head, revision->entries);
    gossip_.Push(*revision);
    own_revision_ = revision;
  }
  Settle();
  return true;
}

bool StateReplicator::OnMessage(const MemberEntry& from, const Message& message) {
  const auto* delta = std::get_if<StateDelta>(&message);
  if (!IsEnabled() || !delta) return false;
  receiver_.OnDelta(from, *delta);
  Settle();
  return true;
}

// ---- members and timers -------------------------------------------------------------------------

void StateReplicator::OnMemberChanged(std::string_view name, const MemberEntry* member) {
  if (!IsEnabled()) return;
  gossip_.OnMembersChanged();
  if (store_.OnMemberChanged(name, member)) OnDocumentReturned(*member);
  receiver_.OnMemberChanged(name, member);
  if (member == &host_.members().own()) own_.OnSelfChanged();
  Settle();
}

// The owner may have changed its document during the partition, and gossip for that has ended.
void StateReplicator::OnDocumentReturned(const MemberEntry& owner) {
  urgent_until_ = host_.now() + host_.options().probe_interval * kUrgentProbes;
  if (host_.rng().Below(host_.members().LivingCount()) < kSyncsPerReturn) {
    returned_owner_ = owner.number;
  }
}

void StateReplicator::OnContactAdded() {
  if (!IsEnabled()) return;
  readiness_.OnContactAdded();
  Settle();
}

void StateReplicator::OnUntrusted(std::span<const Hash256> certificates) {
  if (!IsEnabled()) return;
  store_.DropSignedBy(certificates);
  gossip_.DropSignedBy(certificates);
  receiver_.DropSignedBy(certificates);
  Settle();
}

void StateReplicator::OnTimer(uint32_t timer) {
  if (timer == kStateSignTimer) own_.Sign();
  if (timer == kStateGossipTimer) gossip_.OnTimer();
  if (timer == kStateExpiryTimer) store_.OnTimer();
  if (timer == kStateConfirmTimer) store_.AskOwners();
  if (timer == kStateSyncTimer) StartSync();
  if (timer == kStateReadyTimer) readiness_.OnTimer();
  Settle();
}

// ---- repair -------------------------------------------------------------------------------------

// The digest and the summary leave out the held document of a restarted or returned member.
bool StateReplicator::MayLackDocuments() const {
  return readiness_.IsCatchingUp() || store_.AwaitsRestartedMember() ||
         store_.AwaitsReturnedMember();
}

void StateReplicator::AddDigest(Ack& ack) const {
  ack.state = store_.digest();
  ack.state_starting = IsEnabled() && MayLackDocuments();
}

void StateReplicator::OnAck(const MemberEntry& from, const Ack& ack) {
  if (!IsEnabled()) return;
  if (SupportsState(from)) {
    receiver_.OnAck(from);
    store_.ConfirmByDigest(from, ack.state);
    const bool differs = ack.state != store_.digest();
    if (!differs) readiness_.NoteCompared(from, !ack.state_starting);
    if (differs && readiness_.IsCatchingUp()) {
      // A ready member is the better source.
      const bool is_first = !readiness_.HasCompared(from) && repair_.NextDue() == Instant::Never();
      if (!ack.state_starting || is_first) repair_.Demand(host_.now(), from.number);
    } else if (!ack.state_starting) {
      // Without UDP, no gossip will remove the difference.
      const bool is_urgent =
          store_.AwaitsRestartedMember() || host_.now() < urgent_until_ || host_.ReliesOnStreams();
      repair_.NoteTheirs(host_.now(), from.number, ack.state, is_urgent);
    }
  }
  Settle();
}

void StateReplicator::Settle() {
  const Instant now = host_.now();
  repair_.NoteOwn(now, store_.digest());
  readiness_.Update();
  const bool is_catching_up = readiness_.IsCatchingUp();
  if (!is_catching_up) repair_.CancelDemand();
  if (sync_ || !host_.self().IsParticipating()) return;
  // No ack has arrived, so only TLS is left to try.
  if (is_catching_up && readiness_.has_timed_out() && repair_.NextDue() == Instant::Never()) {
    for (const MemberEntry* peer : gossip_.NextPeers(1)) repair_.Demand(now, peer->number);
  }
  const Instant due = returned_owner_ || receiver_.NeedsFetch() ? now : repair_.NextDue();
  const Instant allowed = now + sync_starts_.Wait(now, kStateSyncs);
  host_.Arm(kStateSyncTimer, std::max(due, allowed));
}

const MemberEntry* StateReplicator::TakeFetchPeer() {
  if (!returned_owner_) return receiver_.TakeFetch();
  return host_.members().FindLiving(*std::exchange(returned_owner_, std::nullopt));
}

bool StateReplicator::IsUsefulPeer(const MemberEntry& member) const {
  if (!SupportsState(member)) return false;
  return readiness_.IsCatchingUp() ? !readiness_.HasCompared(member)
                                   : repair_.Differs(member.number);
}

void StateReplicator::StartSync() {
  if (sync_ || !host_.self().IsParticipating()) return;
  const std::optional<uint32_t> differing = repair_.TakeDue(host_.now());
  const MemberEntry* peer = differing ? host_.members().FindLiving(*differing) : TakeFetchPeer();
  if (!peer || !SupportsState(*peer)) return;
  // A ready node's fetch keeps its peer, because only that peer is known to have the document.
  if (needs_fallback_ && (differing || readiness_.IsCatchingUp())) {
    peer = &PickFallbackPeer(host_.members(), *peer,
                             [this](const MemberEntry& member) { return IsUsefulPeer(member); });
    if (differing) repair_.Redirect(peer->number);
  }
  sync_starts_.Spend(host_.now(), kStateSyncs);
  ++host_.counters().state_syncs;
  sync_.emplace(RunningSync{{host_.members(), store_}, peer->number, differing.has_value()});
  host_.RequestSync(SyncReason::kState, *peer);
}

void StateReplicator::OnSyncFinished(SyncReason reason, SyncOutcome outcome) {
  if (!IsEnabled()) return;
  if (reason == SyncReason::kState && sync_) {
    if (sync_->is_repair || readiness_.IsCatchingUp()) needs_fallback_ = IsSyncFailure(outcome);
    if (sync_->is_repair && Succeeded(outcome)) repair_.ForgetDigests();
    const MemberEntry* peer = host_.members().Find(sync_->member);
    // After the timeout, one unverifiable document must not keep this node from answering.
    if (peer && Succeeded(outcome) && sync_->client.is_finished() &&
        (readiness_.has_timed_out() || !sync_->client.LacksRequested())) {
      readiness_.NoteCompared(*peer, sync_->client.is_complete());
    }
    if (!readiness_.is_ready() && !readiness_.has_timed_out()) repair_.ResetDemandBackoff();
    if (sync_->is_repair) repair_.Finished(host_.now(), sync_->learned);
    sync_.reset();
  }
  Settle();
}

StateExchange StateReplicator::Answer(const Source& from, const StateExchange& request) {
  if (!IsEnabled()) return {};
  TakeDocuments(from, request);
  return AnswerStateRequest(host_.members(), store_, request.control, MayLackDocuments());
}

std::optional<StateExchange> StateReplicator::Continue(const Source& from,
                                                       const StateExchange& answer) {
  if (!sync_) return std::nullopt;
  for (const StateSummaryEntry& offered : answer.control.summary) {
    if (const MemberEntry* owner = host_.members().FindOther(offered.boot_id)) {
      sync_->learned |= store_.Confirm(owner->name, offered, owner->name == from.name);
    }
  }
  sync_->learned |= TakeDocuments(from, answer);
  return sync_->client.Next(answer.control);
}

bool StateReplicator::TakeDocuments(const Source& from, const StateExchange& message) {
  const bool relay = readiness_.is_ready() && message.documents.size() <= kRelayedBatchMax;
  bool learned = false;
  for (const EncodedDocument& document : message.documents) {
    if (IsStateHead(document.head)) {
      const Statement& head = *document.head;
      learned |= store_.Confirm(head.subject, SummaryEntryOf(head), head.subject == from.name);
      learned |= receiver_.OnDocument(from, document, relay);
    } else {
      ++host_.counters().ignored;
    }
  }
  Settle();
  return learned;
}

}  // namespace sotto
