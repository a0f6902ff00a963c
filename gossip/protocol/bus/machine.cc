#include "gossip/protocol/bus/machine.h"

#include <algorithm>
#include <ranges>

#include "gossip/protocol/bus/waits.h"

namespace sotto::bus {
namespace {

constexpr size_t kDialsMax = 32;
// With more streams than this, one that has only announced subscriptions closes at once, and an
// idle one stays open only for a far subscriber.
constexpr size_t kManyStreams = 128;
constexpr size_t kRemovedSubscribersKept = 4'096;
constexpr Duration kRetryMin = Duration::Millis(10);
constexpr Duration kRetryMax = Duration::Seconds(2);
// From this round trip, a handshake delays a message enough to be worth a heartbeat.
constexpr Duration kFarRoundTrip = Duration::Millis(10);
// With more peers, only publishers keep a stream, so that a subscriber does not get one from each.
constexpr size_t kFewPeers = 16;
// After this many failures, a stream without work is dialed only rarely.
constexpr int kIdleFailuresMax = 3;
constexpr Duration kIdleRetry = Duration::Seconds(30);
// A receiver acknowledges an incomplete frame once a second.
constexpr Duration kPartialAckWithin = Duration::Millis(1'500);
constexpr Duration kUnreachableNoticeEvery = Duration::Seconds(10);
// The dialing node closes an idle stream. This timeout is for one that has vanished.
constexpr Duration kInboundTimeout = Duration::Seconds(30);
// A stream that is merely in use needs heartbeats only so that the other end does not close it.
constexpr Duration kInUseHeartbeatEvery = kInboundTimeout / 2;
// One Ack covers the batches of this period, which saves a write and a wake-up for each.
constexpr Duration kAckDelay = Duration::Millis(10);

// The batch without the messages of topics that the peer may not use.
BatchRef PermittedPart(const Peer& peer, BatchRef batch) {
  if (!peer.may_use_topic || batch->sizes.empty()) return batch;
  if (!batch->topic.empty() && peer.MayUse(batch->topic)) return batch;
  Batch part{.sequence = batch->sequence, .interest = batch->interest};
  batch->ForEach([&](std::string_view topic, std::string_view payload) {
    if (peer.MayUse(topic)) part.Add(topic, payload);
  });
  return std::make_shared<const Batch>(std::move(part));
}

}  // namespace

// ---- peers --------------------------------------------------------------------------------------

Peer& Machine::AddPeer(const std::string& name, const BootId& boot_id) {
  Peer& peer = peers_[boot_id];
  if (peer.session != 0) return peer;
  peer.name = name;
  peer.boot_id = boot_id;
  peer.round_trip = round_trip_to_(name);
  peer.session = next_id_++;
  peer.must_see_session = removed_subscribers_.erase(boot_id) > 0 || has_forgotten_subscribers_;
  peer.start.is_interest_known = peer.must_see_session;  // it must not get the backlog twice
  peer.in.quiet_since = now_;
  Activate(peer);
  return peer;
}

void Machine::RemovePeer(Peer& peer) {
  EndStream(peer, peer.out.stream.id);
  EndStream(peer, peer.in.stream.id);
  Finish(peer.name, peer.out.sends.FailAll(), "the member was removed, or one side has restarted");
  if (peer.must_see_session || !peer.in.interest.topics.empty()) {
    has_forgotten_subscribers_ |= removed_subscribers_.size() == kRemovedSubscribersKept;
    if (!has_forgotten_subscribers_) removed_subscribers_.insert(peer.boot_id);
  }
  publisher_.Forget(peer);
  gap_rules_.OnPeerRemoved(now_, peer);
  if (peer.out.is_kept) --kept_;
  Count(peer, -1);
  if (peer.status != Peer::kUnlisted) listed_.erase(peer.name);
  active_.erase(peer.session);
  peers_.erase(BootId(peer.boot_id));
}

void Machine::SetStatus(Peer& peer, Peer::Status status) {
  if (std::exchange(peer.status, status) == status) return;
  Activate(peer);
  if (status == Peer::kLiving) {
    peer.out.failures = 0;
    peer.out.retry_at = now_;
    if (std::exchange(peer.has_missed, false)) ReportGap(peer, GapReason::kOverflow);
    return;
  }
  peer.gone_at = now_;
  if (!peer.has_left || !peer.in.has_ended) ReportGap(peer, GapReason::kSenderGone);
  EndStream(peer, peer.out.stream.id);
  if (!peer.has_left) NoteLostSubscriber(peer);
  if (!peer.out.log.empty()) peer.out.log.Skip(now_);
  Finish(peer.name, peer.out.sends.FailAll(), "the member is not alive");
}

void Machine::NoteLostSubscriber(const Peer& peer) {
  if (peer.out.log.HasMessages()) lost_subscribers_ = {lost_subscribers_.count + 1, peer.name};
}

// A subscriber can learn of a wider rule first. It then needs a gap for the withheld messages.
void Machine::SetRule(Peer& peer, TopicRule rule) {
  const TopicRule before = std::exchange(peer.may_use_topic, std::move(rule));
  if (!before) return;
  for (const std::string& pattern : peer.in.interest.topics) {
    if (before(pattern) || !peer.MayUse(pattern)) continue;
    peer.out.log.AppendLastPublished(now_, pattern, {});
    Activate(peer);
  }
}

void Machine::Count(const Peer& peer, int change) {
  if (peer.status == Peer::kLiving) living_ += change;
  if (peer.status == Peer::kGone && !peer.has_left) dead_ += change;
}

// Behind a partition, a member that this node never saw may have published and left.
void Machine::ReportReconnection() {
  if (subscriptions_.empty()) return;
  // One gap serves all members that return together.
  const auto* last = actions_.empty() ? nullptr : std::get_if<DeliverTopic>(&actions_.back());
  if (last != nullptr && last->delivery == reconnection_gap_) return;
  actions_.emplace_back(DeliverTopic{{}, reconnection_gap_});
}

void Machine::SetMember(const Member& member) {
  const bool was_alone = living_ == 0;
  const auto earlier = listed_.find(member.name);
  const bool is_replaced = earlier != listed_.end() && earlier->second->boot_id != member.boot_id;
  if (is_replaced) RemovePeer(*earlier->second);
  Peer& peer = AddPeer(member.name, member.boot_id);
  if (peer.name != member.name) return;  // another member's process has this boot id
  listed_.try_emplace(peer.name, &peer);
  SetRule(peer, member.may_use_topic);
  // The earlier process may have published even if this node never saw it.
  if (is_replaced || (peer.status == Peer::kUnlisted && member.has_restarted)) {
    ReportGap(peer, GapReason::kSenderRestarted);
  }
  const bool was_gone = peer.status == Peer::kGone;
  // A member that this node took for dead may have published until it left.
  if (was_gone && member.has_left && !peer.has_left) ReportGap(peer, GapReason::kSenderGone);
  Count(peer, -1);
  peer.has_left = member.has_left;
  SetStatus(peer, member.is_living ? Peer::kLiving : Peer::kGone);
  Count(peer, 1);
  if (!member.is_living) return;
  has_published_alone_ = false;
  if (was_alone || was_gone) ReportReconnection();
}

void Machine::RemoveMember(std::string_view name) {
  const auto listed = listed_.find(name);
  if (listed == listed_.end()) return;
  Peer& peer = *listed->second;
  if (peer.status == Peer::kLiving) ReportGap(peer, GapReason::kSenderGone);
  RemovePeer(peer);
}

std::vector<Member> Machine::Members() const {
  std::vector<Member> members;
  for (const Peer* peer : listed_ | std::views::values) {
    members.push_back({.name = peer->name,
                       .boot_id = peer->boot_id,
                       .is_living = peer->status == Peer::kLiving,
                       .has_left = peer->has_left,
                       .may_use_topic = peer->may_use_topic});
  }
  return members;
}

void Machine::ForgetPeers() {
  while (!peers_.empty()) {
    Peer& peer = peers_.begin()->second;
    if (peer.status == Peer::kLiving) ReportGap(peer, GapReason::kOverflow);
    RemovePeer(peer);
  }
}

bool Machine::NoteSession(Peer& peer, uint64_t session) {
  if (session == 0 || session < peer.remote_session) return false;
  const uint64_t previous = std::exchange(peer.remote_session, session);
  if (previous == 0 || previous == session) return true;
  // The peer cannot recognise a duplicate any more, so nothing may be repeated.
  if (peer.out.stream.is_open) EndStream(peer, peer.out.stream.id);
  if (!peer.out.log.empty()) peer.out.log.Skip(now_);
  Finish(peer.name, peer.out.sends.FailWritten(), "the member has reset the connection");
  peer.out.interest_acknowledged = 0;
  EndStream(peer, peer.in.stream.id);
  publisher_.Forget(peer);
  peer.in = {.quiet_since = now_};
  return true;
}

// ---- subscribing --------------------------------------------------------------------------------

void Machine::Subscribe(const std::string& topic) {
  subscriptions_.Add(now_, topic);
  for (auto& [boot_id, peer] : peers_) Activate(peer);
}

void Machine::Unsubscribe(const std::string& topic) {
  subscriptions_.Remove(topic);
  for (auto& [boot_id, peer] : peers_) {
    peer.heard_topics.erase(topic);
    Activate(peer);
  }
}

Instant Machine::StepReady() {
  if (subscriptions_.are_all_ready()) return Instant::Never();
  uint64_t known_to_all = subscriptions_.version();
  Duration farthest;
  for (const auto& [session, peer] : active_) {
    if (peer->status != Peer::kLiving) continue;
    known_to_all = std::min(known_to_all, peer->out.interest_acknowledged);
    if (NeedsInterest(*peer)) farthest = std::max(farthest, peer->round_trip);
  }
  const Duration wait = kReadyWait.At(farthest);
  for (std::string& topic : subscriptions_.TakeReady(now_, known_to_all, wait)) {
    actions_.emplace_back(DeliverTopic{std::move(topic), std::make_shared<const Delivery>()});
  }
  return subscriptions_.ReadyDeadline(wait);
}

std::vector<DeliveryRef> Machine::GapsBeforeReady(const std::string& topic) const {
  std::vector<DeliveryRef> gaps;
  const uint64_t version = subscriptions_.VersionOf(topic);
  for (const auto& [boot_id, peer] : peers_) {
    const bool is_dead = peer.status == Peer::kGone && !peer.has_left;
    const bool is_unaware =
        peer.status == Peer::kLiving && peer.out.interest_acknowledged < version;
    if (!is_dead && !is_unaware) continue;
    const GapReason reason = is_dead ? GapReason::kSenderGone : GapReason::kLateSubscription;
    gaps.push_back(std::make_shared<const Delivery>(Delivery{peer.name, nullptr, reason}));
  }
  return gaps;
}

void Machine::ReportGap(const Peer& peer, GapReason reason, std::string topic) {
  if (subscriptions_.empty()) return;
  actions_.emplace_back(DeliverTopic{
      std::move(topic), std::make_shared<const Delivery>(Delivery{peer.name, nullptr, reason})});
}

void Machine::Receive(Peer& peer, BatchRef batch) {
  Inbound& in = peer.in;
  in.unacknowledged_bytes += batch->cost();
  const bool is_urgent = in.unacknowledged_bytes >= limits_.write_bytes;
  in.ack_at = std::min(in.ack_at, is_urgent ? now_ : now_ + kAckDelay);
  if (batch->sequence < in.next_batch) return;
  const bool has_hole = batch->sequence > in.next_batch;
  in.next_batch = batch->sequence + 1;
  // The announcement of a leave can overtake the revocation of its end mark.
  const bool is_mark = batch->last_published && batch->topic.empty();
  if (is_mark && batch->interest == 0 && peer.has_left) ReportGap(peer, GapReason::kSenderGone);
  in.has_ended = false;
  // Only a living sender's death is reported, so only its messages can be followed by a gap.
  if (peer.status != Peer::kLiving) {
    peer.has_missed = true;
    return;
  }
  if (has_hole) ReportGap(peer, GapReason::kOverflow);
  const std::string& topic = batch->topic;
  // A sender that has not seen the latest subscription may have left out messages for it.
  in.has_ended = is_mark && batch->interest == subscriptions_.version();
  if (const auto age = batch->last_published; age && subscriptions_.contains(topic)) {
    // Messages that were in flight for an earlier subscription can also precede a loss.
    if (subscriptions_.MayPrecede(topic, now_, *age) || peer.heard_topics.contains(topic)) {
      ReportGap(peer, GapReason::kLateSubscription, topic);
    }
  }
  const size_t count = batch->sizes.size();
  const BatchRef permitted = PermittedPart(peer, std::move(batch));
  // The sender may have accepted the other messages before it knew its rule.
  if (permitted->sizes.size() < count) ReportGap(peer, GapReason::kOverflow);
  Deliver(peer, permitted);
}

void Machine::Deliver(Peer& peer, const BatchRef& batch) {
  if (batch->sizes.empty()) return;
  Subscriptions::Routed routed = subscriptions_.Route(batch);
  received_ += routed.messages;
  for (auto& [pattern, part] : routed.parts) {
    // The sender chose these messages for other subscriptions, and may have left out some between.
    const bool may_overlap = IsPrefixPattern(pattern) || batch->interest != 0;
    if (may_overlap && batch->interest < subscriptions_.VersionOf(pattern)) {
      ReportGap(peer, GapReason::kLateSubscription, pattern);
      continue;
    }
    peer.heard_topics.insert(pattern);
    actions_.emplace_back(
        DeliverTopic{std::move(pattern),
                     std::make_shared<const Delivery>(Delivery{peer.name, std::move(part)})});
  }
}

// ---- publishing ---------------------------------------------------------------------------------

void Machine::Receive(Peer& peer, const Interest& interest) {
  const Interest& known = peer.in.interest;
  const InterestChange change = ChangeOf(known, interest);
  const size_t count = known.topics.size() + change.added.size() - change.removed.size();
  if (interest.since > known.version || (interest.version > known.version && count > kTopicsMax)) {
    return EndStream(peer, peer.in.stream.id);
  }
  peer.in.ack_at = now_;
  const bool is_first = !std::exchange(peer.start.is_interest_known, true);
  // The backlog also keeps delivered messages, so a member that has subscribed cannot get it later.
  const TopicLog* backlog = count == 0 ? nullptr : start_.TakeBacklogFor(now_, peer.name);
  if (!is_first || !peer.takes_messages()) backlog = nullptr;
  publisher_.OnInterest(now_, peer, change, backlog);
}

bool Machine::IsAwaited(const Peer& peer) const {
  return start_.is_asking() && peer.status == Peer::kLiving && !peer.start.is_interest_known;
}

const Peer* Machine::FindAwaited() const {
  for (const Peer* peer : active_ | std::views::values) {
    if (IsAwaited(*peer)) return peer;
  }
  return nullptr;
}

bool Machine::AwaitsSubscriptions() const {
  return start_.is_asking() && (join_state() == JoinState::kSearching || FindAwaited() != nullptr);
}

Duration Machine::AwaitedRoundTrip() const {
  Duration farthest = join_state() == JoinState::kSearching ? round_trip_to_({}) : Duration();
  for (const Peer* peer : active_ | std::views::values) {
    if (IsAwaited(*peer) || (peer->takes_messages() && !peer->out.log.empty())) {
      farthest = std::max(farthest, round_trip_to_(peer->name));
    }
  }
  return farthest;
}

Instant Machine::StepStart() {
  if (!start_.is_asking()) return Instant::Never();
  return start_.Step(now_, AwaitsSubscriptions(), round_trip_to_({}));
}

const std::string* Machine::FindBlocker(std::string_view topic) const {
  if (start_.is_asking() && start_.IsFull(now_, round_trip_to_({})) && AwaitsSubscriptions()) {
    if (peers_.empty()) return &unknown_subscribers_;
    if (const Peer* awaited = FindAwaited()) return &awaited->name;
  }
  const Peer* peer = publisher_.FindBlocker(now_, topic);
  return peer != nullptr ? &peer->name : nullptr;
}

void Machine::Publish(std::string_view topic, std::span<const std::string_view> payloads) {
  has_published_alone_ |= living_ == 0 && dead_ > 0;
  if (start_.OnPublish(now_, topic, payloads)) {
    for (auto& [boot_id, peer] : peers_) Activate(peer);
  }
  for (Peer* peer : publisher_.Publish(now_, topic, payloads)) {
    if (peer->takes_messages()) Activate(*peer);
  }
}

void Machine::ReportLoss(std::string_view topic, const TopicRule& own_rule) {
  const bool must_ask = start_.OnLoss(now_);
  publisher_.NoteLoss(now_, topic);
  for (auto& [boot_id, peer] : peers_) {
    if (publisher_.AppendLoss(now_, peer, topic, own_rule) || must_ask) Activate(peer);
  }
}

void Machine::AppendEndMarks() {
  for (auto& [boot_id, peer] : peers_) {
    const Interest& interest = peer.in.interest;
    if (!peer.takes_messages() || interest.topics.empty() || !peer.out.log.empty()) continue;
    // A limited member may already know a wider rule, and would miss the withheld messages.
    if (!std::ranges::all_of(interest.topics, std::bind_front(&Peer::MayUse, &peer))) continue;
    if (std::exchange(peer.out.has_end_mark, true)) continue;
    peer.out.log.AppendEndMark(now_, interest.version);
    Activate(peer);
  }
}

void Machine::RevokeEndMarks() {
  for (auto& [boot_id, peer] : peers_) {
    if (!peer.out.has_end_mark) continue;
    peer.out.log.AppendEndMark(now_, 0);
    Activate(peer);
  }
}

bool Machine::AreEndMarksAcknowledged() const {
  return std::ranges::all_of(active_, [](const auto& entry) {
    const Peer& peer = *entry.second;
    return !peer.out.has_end_mark || !peer.takes_messages() || peer.out.log.empty();
  });
}

void Machine::Receive(Peer& peer, Ack ack) {
  Outbound& out = peer.out;
  const uint64_t interest = std::min(ack.interest, subscriptions_.version());
  const bool has_settled = out.log.Acknowledge(now_, ack.next);
  if (has_settled || interest > out.interest_acknowledged) out.failures = 0;
  out.interest_acknowledged = std::max(out.interest_acknowledged, interest);
  out.stream.has_room = ack.has_room;
  if (!out.is_busy) out.failures = 0;  // it answers a heartbeat
  if (has_settled || out.log.empty()) out.excused_until = now_;
  NoteSignOfLife(peer);
  if (!IsAwaited(peer)) return;
  peer.start.has_answered = true;
  peer.start.is_interest_known = !ack.subscribes;
}

// One batch can take many round trips in slow start or after a loss. A near member gains no time.
void Machine::NoteSignOfLife(Peer& peer) {
  const Duration floor = std::min(kPartialAckWithin, kSlowStart.At(peer.round_trip));
  const Instant until = now_ + ReplyWait(floor, peer.round_trip, kOpenTrips);
  peer.out.excused_until = std::max(peer.out.excused_until, until);
}

std::vector<std::string> Machine::Subscribers(std::string_view topic) const {
  std::vector<std::string> names;
  for (const Peer* peer : publisher_.Subscribers(topic)) {
    if (peer->takes_messages()) names.push_back(peer->name);
  }
  return names;
}

Machine::Position Machine::CurrentPosition() const {
  Position position;
  for (const auto& [session, peer] : active_) position[session] = peer->out.log.next();
  return position;
}

bool Machine::IsAcknowledged(const Position& position) const {
  return std::ranges::all_of(position, [this](const auto& entry) {
    const auto it = active_.find(entry.first);
    return it == active_.end() || !it->second->takes_messages() ||
           it->second->out.log.acknowledged() >= entry.second;
  });
}

size_t Machine::QueuedBytes() const {
  size_t bytes = 0;
  for (const auto& [session, peer] : active_) {
    if (peer->takes_messages()) bytes += peer->out.log.bytes();
  }
  return bytes;
}

std::vector<std::string> Machine::UnreachableMembers() const {
  std::vector<std::string> names;
  for (const auto& [session, peer] : active_) {
    // Send() does not count. Its caller gets the error, and a slow callback delays its receipt.
    if (!peer->out.is_busy || !HasTopicWork(*peer)) continue;
    if (now_ >= peer->UnreachableAt()) names.push_back(peer->name);
  }
  std::ranges::sort(names);
  return names;
}

// ---- streams ------------------------------------------------------------------------------------

Peer* Machine::FindPeer(StreamId stream) const {
  const auto it = streams_.find(stream);
  return it == streams_.end() ? nullptr : it->second;
}

std::optional<Machine::Accepted> Machine::Accept(const std::string& name, const BootId& boot_id,
                                                 uint64_t session, TopicRule rule) {
  // One certificate must not create any number of peers. Unlisted peers are always active.
  const auto other = std::ranges::find_if(active_, [&](const auto& entry) {
    const Peer& peer = *entry.second;
    return peer.status == Peer::kUnlisted && peer.name == name && peer.boot_id != boot_id;
  });
  if (other != active_.end()) RemovePeer(*other->second);
  Peer& peer = AddPeer(name, boot_id);
  if (peer.status == Peer::kUnlisted) SetRule(peer, std::move(rule));
  if (!NoteSession(peer, session)) return std::nullopt;
  EndStream(peer, peer.in.stream.id);
  peer.in.stream.id = next_id_++;
  peer.in.quiet_since = now_;
  streams_[peer.in.stream.id] = &peer;
  Activate(peer);
  return Accepted{peer.in.stream.id, peer.session};
}

void Machine::OnOpened(StreamId stream, uint64_t session) {
  Peer* peer = FindPeer(stream);
  if (peer == nullptr || stream != peer->out.stream.id || peer->out.stream.is_open) return;
  if (!NoteSession(*peer, session)) return FailOutbound(*peer);
  --dialing_;
  peer->must_see_session = false;
  peer->out.stream.is_open = true;
  peer->out.dial_failure.clear();
  peer->out.quiet_since = now_;
  peer->round_trip = round_trip_to_(peer->name);
  peer->out.log.NoteSlowStart(now_);
  NoteSignOfLife(*peer);
}

void Machine::OnClosed(StreamId stream, const std::string& why) {
  Peer* peer = FindPeer(stream);
  if (peer == nullptr) return;
  if (stream == peer->in.stream.id) return EndStream(*peer, stream);
  // Messages outlast a broken stream, but not a failed dial. Calls outlast both.
  if (!peer->out.stream.is_open) {
    Finish(peer->name, peer->out.sends.FailAllButCalls(), why);
    peer->out.dial_failure = why;
  }
  FailOutbound(*peer);
}

void Machine::FailOutbound(Peer& peer) {
  Outbound& out = peer.out;
  EndStream(peer, out.stream.id);
  const Duration delay = std::min(kRetryMin * ((int64_t{1} << out.failures) - 1), kRetryMax);
  out.retry_at = now_ + delay;
  if (delay < kRetryMax) ++out.failures;
}

void Machine::EndStream(Peer& peer, StreamId stream) {
  if (streams_.erase(stream) == 0) return;
  actions_.emplace_back(CloseStream{stream});
  if (stream == peer.in.stream.id) {
    peer.in.stream = {};
    peer.in.calls.Rewind();
    return;
  }
  Outbound& out = peer.out;
  if (!out.stream.is_open) --dialing_;
  out.stream = {};
  out.log.Rewind();
  out.sends.Rewind();
}

void Machine::OnFrame(StreamId stream, Frame frame) {
  Peer* peer = FindPeer(stream);
  if (peer == nullptr) return;
  const bool is_reply =
      std::holds_alternative<Ack>(frame) || std::holds_alternative<Receipt>(frame);
  if (is_reply != (stream == peer->out.stream.id)) return OnClosed(stream, "an unexpected frame");
  if (is_reply) {
    peer->out.quiet_since = peer->out.unanswered_since = now_;
  } else {
    peer->in.quiet_since = now_;
    peer->in.stream.has_spoken = true;
  }
  std::visit([&](auto& body) { Receive(*peer, std::move(body)); }, frame);
}

void Machine::OnPartialFrame(StreamId stream) {
  Peer* peer = FindPeer(stream);
  if (peer == nullptr) return;
  if (stream == peer->out.stream.id) {  // a long reply
    peer->out.quiet_since = peer->out.unanswered_since = now_;
    return;
  }
  peer->in.quiet_since = peer->in.ack_at = now_;
  peer->in.stream.has_spoken = true;
}

void Machine::OnPathTrouble(StreamId stream) {
  Peer* peer = FindPeer(stream);
  if (peer != nullptr) peer->out.excused_until = now_ + kStallWaitMax.At(peer->round_trip);
}

// ---- output -------------------------------------------------------------------------------------

bool Machine::NeedsInterest(const Peer& peer) const {
  return peer.out.interest_acknowledged < subscriptions_.version() &&
         (peer.out.was_interest_written || !subscriptions_.empty());
}

bool Machine::MustAsk(const Peer& peer) const {
  return IsAwaited(peer) && !peer.start.has_answered;
}

// The question of the start phase is an Interest, because every release acknowledges one at once.
bool Machine::HasUnwrittenInterest(const Peer& peer) const {
  return (NeedsInterest(peer) && peer.out.stream.interest_written < subscriptions_.version()) ||
         (MustAsk(peer) && !peer.out.stream.has_asked);
}

bool Machine::HasTopicWork(const Peer& peer) const {
  return !peer.out.log.empty() || NeedsInterest(peer) || peer.must_see_session;
}

bool Machine::HasWork(const Peer& peer) const {
  return peer.status == Peer::kLiving &&
         (HasTopicWork(peer) || peer.out.sends.awaits_receipts() || MustAsk(peer));
}

bool Machine::HasRoomForIdleStreams() const { return streams_.size() <= kManyStreams; }

void Machine::UpdateKept(Peer& peer) {
  Outbound& out = peer.out;
  if (out.is_kept) --kept_;
  const bool subscribes = peer.status == Peer::kLiving && !peer.in.interest.topics.empty();
  out.is_kept = subscribes && peer.round_trip >= kFarRoundTrip && kept_ < kKeptStreamsMax &&
                (out.published_at || peers_.size() <= kFewPeers);
  if (out.is_kept) ++kept_;
  out.stream.is_in_use = subscribes && out.stream.has_room && HasRoomForIdleStreams() &&
                         out.published_at && now_ < *out.published_at + kTopicInUseFor;
}

Instant Machine::HeartbeatDue(const Outbound& out) {
  const bool is_reopened = out.is_kept || out.sends.awaits_replies();
  const bool stays_open = is_reopened || out.stream.is_in_use;
  const bool is_needed = stays_open && !out.is_busy && out.heartbeat_at <= out.quiet_since;
  const Duration interval = is_reopened ? kIdleTimeout : kInUseHeartbeatEvery;
  return is_needed ? out.quiet_since + interval : Instant::Never();
}

Instant Machine::StepOutbound(Peer& peer) {
  Outbound& out = peer.out;
  Finish(peer.name, out.sends.Expire(now_), out.dial_failure);
  Instant next = out.sends.deadline();
  const Instant stalls_at = peer.StallsAt();
  if (out.log.bytes() >= limits_.queue_bytes && stalls_at > now_) next = std::min(next, stalls_at);
  const bool has_work = HasWork(peer);
  if (std::exchange(out.is_busy, has_work) != has_work) {
    out.quiet_since = out.unanswered_since = now_;
  }
  UpdateKept(peer);
  const bool needs_stream = has_work || out.is_kept || out.sends.awaits_replies();
  if (out.stream.is_open) {
    const bool lingers = out.stream.has_carried_data || HasRoomForIdleStreams();
    Duration timeout = lingers ? kIdleTimeout : Duration();
    if (needs_stream) {
      timeout = kSilenceWait.At(peer.round_trip);
    } else if (out.stream.is_in_use) {
      timeout = kInUseHeartbeatEvery + kSilenceWait.At(peer.round_trip);
    }
    const Instant closes_at = out.quiet_since + timeout;
    if (closes_at > now_) {
      const Instant heartbeat = HeartbeatDue(out);
      if (heartbeat > now_) next = std::min(next, heartbeat);
      if (heartbeat <= now_ || HasUnwrittenInterest(peer) || out.log.has_unwritten() ||
          out.sends.CanPull()) {
        writable_.push_back(out.stream.id);
      }
      return std::min(next, closes_at);
    }
    EndStream(peer, out.stream.id);
  }
  if (!needs_stream || out.stream.id != 0) return next;
  const bool is_eager = has_work || out.sends.awaits_replies() || out.failures < kIdleFailuresMax;
  const Instant retry_at = is_eager ? out.retry_at : out.retry_at + kIdleRetry;
  if (retry_at > now_) return std::min(next, retry_at);
  if (dialing_ < kDialsMax) {
    ++dialing_;
    out.stream.id = next_id_++;
    streams_[out.stream.id] = &peer;
    actions_.emplace_back(DialStream{out.stream.id, peer.boot_id, peer.session});
  }
  return next;
}

Instant Machine::StepInbound(Peer& peer) {
  Inbound& in = peer.in;
  const Instant closes_at = in.quiet_since + kInboundTimeout;
  if (closes_at <= now_) {
    EndStream(peer, in.stream.id);
    return Instant::Never();
  }
  if (in.stream.id == 0 && peer.status != Peer::kUnlisted) return Instant::Never();
  if (!in.stream.has_spoken) return closes_at;
  if (in.ack_at <= now_ || !in.unwritten_receipts.empty() || in.calls.has_unwritten()) {
    writable_.push_back(in.stream.id);
  }
  return in.ack_at > now_ ? std::min(in.ack_at, closes_at) : closes_at;
}

// The failure detector does not watch an unlisted process, and this node cannot dial it. If the
// process ends before it is listed, only its silence shows that nobody will read its queue.
Instant Machine::StepUnlisted(Peer& peer) {
  const Instant idle_at =
      peer.in.quiet_since + ReplyWait(kIdleTimeout, peer.round_trip, kStartTrips);
  peer.in.is_idle = idle_at <= now_;
  if (!peer.in.is_idle) return idle_at;
  if (!peer.out.log.empty()) peer.out.log.Skip(now_);
  return Instant::Never();
}

// The notices repeat, because a cache fills again while the fault lasts.
Instant Machine::StepUnreachable(Peer& peer, NotifyUnreachable* notice) {
  Outbound& out = peer.out;
  if (!out.is_busy || !HasTopicWork(peer)) return Instant::Never();
  const Instant due = std::max(peer.UnreachableAt(), out.next_notice_at);
  if (now_ < due) return due;
  if (NeedsInterest(peer)) ReportGap(peer, GapReason::kSenderUnreachable);
  if (!out.log.empty() || peer.must_see_session) notice->members.push_back(peer.name);
  // All peers repeat at the same moments, so that one query serves them.
  const int64_t period = kUnreachableNoticeEvery.nanos();
  out.next_notice_at =
      Instant::FromNanos(((now_ + kUnreachableWait.floor).nanos() / period + 1) * period);
  return out.next_notice_at;
}

Instant Machine::Step() {
  writable_.clear();
  for (const auto& [session, peer] : active_) peer->round_trip = round_trip_to_(peer->name);
  Instant next = std::min({StepReady(), StepStart(), StepOwnCalls()});
  NotifyUnreachable notice;
  for (auto it = active_.begin(); it != active_.end();) {
    Peer& peer = *(it++)->second;
    if (peer.status == Peer::kUnlisted) next = std::min(next, StepUnlisted(peer));
    const Instant inbound = StepInbound(peer);
    const Instant wake = std::min({inbound, StepOutbound(peer), peer.in.calls.Expire(now_)});
    next = std::min({next, wake, StepUnreachable(peer, &notice)});
    if (peer.status == Peer::kUnlisted && inbound == Instant::Never()) {
      if (peer.has_missed) ReportGap(peer, GapReason::kSenderGone);
      RemovePeer(peer);
    } else if (wake == Instant::Never() && peer.out.stream.id == 0 && !peer.out.is_kept &&
               !HasWork(peer) && !IsAwaited(peer)) {
      active_.erase(peer.session);
    }
  }
  if (!notice.members.empty()) actions_.emplace_back(std::move(notice));
  return next;
}

bool Machine::Pull(StreamId stream, std::vector<Frame>* frames) {
  Peer* peer = FindPeer(stream);
  if (peer == nullptr) return false;
  if (Inbound& in = peer->in; stream == in.stream.id) {
    for (const uint64_t id : in.unwritten_receipts) {
      frames->emplace_back(Receipt{id, in.outcomes.at(id)});
    }
    in.unwritten_receipts.clear();
    if (std::exchange(in.ack_at, Instant::Never()) != Instant::Never()) {
      frames->emplace_back(Ack{.next = in.next_batch,
                               .interest = in.interest.version,
                               .subscribes = !subscriptions_.empty(),
                               .has_room = HasRoomForIdleStreams()});
      in.unacknowledged_bytes = 0;
    }
    in.calls.Pull(limits_.write_bytes, frames);
    return in.calls.has_unwritten();
  }
  Outbound& out = peer->out;
  if (HeartbeatDue(out) <= now_) {
    // Every release takes batch 0 for a duplicate, and only acknowledges it.
    frames->emplace_back(std::make_shared<const Batch>());
    out.heartbeat_at = now_;
  }
  if (HasUnwrittenInterest(*peer)) {
    out.stream.has_asked = MustAsk(*peer);
    const uint64_t known = std::max(out.interest_acknowledged, out.stream.interest_written);
    frames->emplace_back(subscriptions_.AsInterest(known));
    out.stream.interest_written = subscriptions_.version();
    out.was_interest_written = true;
  }
  out.stream.has_carried_data |= out.sends.CanPull() || out.log.has_unwritten();
  out.sends.Pull(now_, frames);
  const size_t first_batch = frames->size();
  out.log.Pull(limits_.write_bytes, frames);
  // The log can be older than the peer's rule.
  for (Frame& frame : std::span(*frames).subspan(first_batch)) {
    frame = PermittedPart(*peer, std::get<BatchRef>(std::move(frame)));
  }
  out.log.MeasurePace(now_, limits_.queue_bytes, peer->round_trip);
  return out.log.has_unwritten();
}

}  // namespace sotto::bus
