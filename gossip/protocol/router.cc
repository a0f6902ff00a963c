#include "gossip/protocol/router.h"

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "gossip/base/check.h"
#include "gossip/protocol/permissions.h"

namespace sotto {
namespace {

// Limits on the work that one packet can cause.
constexpr int kPingsPerPacket = 16;
constexpr int kRelaysPerPacket = 4;
constexpr int kWantsPerPacket = 4;
constexpr int kEventOffersPerPacket = 1;
constexpr int kEventRequestsPerPacket = 1;

const ProtocolOptions& Validated(const ProtocolOptions& options) {
  SOTTO_CHECK(!options.Validate());
  return options;
}

}  // namespace

template <typename T, typename... Args>
T& ProtocolRouter::AddExtension(Args&... args) {
  const auto index = static_cast<uint32_t>(extensions.size());
  extensions.push_back(std::make_unique<T>(
      ExtensionHost(index, ctx, members, gossip, detector.prober(), sync), args...));
  return static_cast<T&>(*extensions.back());
}

ProtocolRouter::ProtocolRouter(const ProtocolOptions& options, SelfIdentity identity,
                               uint32_t contacts, uint64_t seed, Instant now)
    : self(std::move(identity)),
      ctx(Validated(options), self, seed, now),
      members(ctx),
      gossip(ctx, members),
      health(ctx, members, gossip),
      detector(ctx, members, gossip, health),
      sync(ctx, members, gossip, health, contacts),
      local(self, ctx, members, gossip, health, sync, detector.suspicions().accusers(),
            detector.suspicions().history()),
      peers(ctx, members, gossip, health, detector, sync),
      user_messages(ctx, members),
      events(AddExtension<UserEvents>(user_messages)),
      queries(AddExtension<Queries>(user_messages)),
      state(AddExtension<StateReplicator>()),
      leases(AddExtension<LeaseChannel>()),
      ended(AddExtension<EndedExchange>()) {
  // Offers come first, because they expire.
  gossip.AddProbeAttachment(std::bind_front(&UserEvents::OfferFor, &events));
  gossip.AddProbeAttachment(std::bind_front(&EndedExchange::TakeMessageFor, &ended));
}

void ProtocolRouter::NotifyExtensions() {
  for (const std::string& name : members.TakeChanged()) {
    const MemberEntry* member = members.Find(name);
    for (const auto& extension : extensions) extension->OnMemberChanged(name, member);
  }
}

template <typename Offer>
void ProtocolRouter::OfferToExtensions(Offer offer) {
  NotifyExtensions();
  for (const auto& extension : extensions) {
    if (offer(*extension)) return;
  }
  ++ctx.counters.ignored;
}

void ProtocolRouter::Start() {
  local.Start();
  health.Start();
  detector.prober().Start();
  sync.Start();
  local.TryAnnounce();
}

// ---- time ---------------------------------------------------------------------------------------

ProtocolRouter& ProtocolRouter::At(Instant now) {
  SOTTO_CHECK(now >= ctx.now);
  ctx.now = now;
  const Instant due = ctx.timers.Next();
  if (due < now && now - due > ctx.options.late_max()) OnPause(now - due, Duration());
  NotifyExtensions();
  return *this;
}

// Silence during a pause proves nothing: acks and refutations may be waiting in a socket buffer.
void ProtocolRouter::OnPause(Duration late, Duration unseen) {
  members.OnPause(late);
  if (members.IsResuming()) gossip.DropOthersAlives();  // Membership::OnPause has the reason
  detector.OnPause(unseen);
  health.OnPause();
  if (late > ctx.options.sync_settle_max) {
    for (const auto& extension : extensions) extension->OnResumed();
  }
  // Overdue timers fire now, or the next input would detect the same pause.
  FireDueTimers();
  ctx.Emit(EventKind::kPaused,
           std::to_string(late.millis()) + (unseen > Duration() ? " ms suspended" : " ms late"));
}

void ProtocolRouter::FireDueTimers() {
  while (const auto timer = ctx.timers.TakeDue(ctx.now)) Fire(*timer);
}

bool ProtocolRouter::PostponeProbe(TimerKind kind) {
  const JoinRepair& join = sync.join();
  // A late ack is normal among joiners, so this look-ahead is dropped.
  if (kind == TimerKind::kLookAhead) return join.PostponesProbes();
  if (kind != TimerKind::kWatchTick && kind != TimerKind::kProbeTick) return false;
  // Without quick checks there is no ring, and the random probes are the only ones.
  const bool is_essential = kind == TimerKind::kWatchTick || !ctx.options.quick_checks;
  if (!(is_essential ? join.PostponesRingProbes() : join.PostponesProbes())) return false;
  ctx.Arm(kind, ctx.now + ctx.options.probe_interval);
  // This node sends nothing while it waits for a sync, so silence does not mean isolation.
  if (is_essential && join.IsSyncing()) health.Start();
  return true;
}

void ProtocolRouter::Fire(TimerId timer) {
  if (PostponeProbe(timer.kind)) return;
  const auto number = static_cast<uint32_t>(timer.id);
  switch (timer.kind) {
    case TimerKind::kProbeTimeout:
      return detector.prober().OnProbeTimeout(timer.id);
    case TimerKind::kProbeEnd:
      return detector.prober().OnProbeEnd(timer.id);
    case TimerKind::kProbeRepeat:
      return detector.prober().RepeatPing(timer.id);
    case TimerKind::kLookAhead:
      return detector.prober().OnLookAheadTimer();
    case TimerKind::kRelayNack:
      if (detector.relay().OnNackTimer(timer.id)) health.minority().ConsiderCensus();
      return;
    case TimerKind::kRelayEnd:
      detector.relay().Close(timer.id);
      return;
    case TimerKind::kMember:
      return peers.OnMemberTimer(*members.Find(number));
    case TimerKind::kWarn:
      return detector.OnWarnTimer(*members.Find(number));
    case TimerKind::kWatchTick:
      return detector.prober().OnRingTimer();
    case TimerKind::kProbeTick:
      return detector.prober().OnRandomTimer();
    case TimerKind::kRefute:
      return local.Refute();
    case TimerKind::kGossip:
      gossip.OnTimer();
      return local.OnGossipRound();
    case TimerKind::kContact:
      return sync.contacts().OnTimer(number);
    case TimerKind::kFirstSyncStalled:
      sync.contacts().OnFirstSyncStalled();
      return local.TryAnnounce();
    case TimerKind::kRetry:
      return sync.reconnector().OnTimer();
    case TimerKind::kRoutineSync:
      return sync.OnRoutineTimer();
    case TimerKind::kJoinAgain:
      return sync.join().OnTimer();
    case TimerKind::kIsolation:
      return health.OnIsolationTimer();
    case TimerKind::kCensus:
      health.minority().OnTimer();
      if (health.minority().census().IsMostlySilent(ctx.now)) detector.scan().Consider();
      return;
    case TimerKind::kScan:
      for (MemberEntry* member : detector.scan().OnTimer()) peers.OnCutOff(*member);
      return;
    case TimerKind::kRecall:
      return detector.scan().OnRecallTimer();
    case TimerKind::kBootRetry:
      return local.OnBootRetryTimer();
    case TimerKind::kLeaveEnd:
      return local.FinishLeave();
    case TimerKind::kExtension:
      NotifyExtensions();
      return extensions.at(ExtensionHost::ExtensionOf(timer.id))
          ->OnTimer(ExtensionHost::TimerOf(timer.id));
  }
}

// ---- statements ---------------------------------------------------------------------------------

bool ProtocolRouter::Apply(const StatementRef& statement, const MemberEntry* source, bool quiet) {
  if (statement && !IsMembershipKind(statement->kind)) {
    OfferToExtensions([&](Extension& e) { return e.OnStatement(statement, source); });
    return false;
  }
  if (!IsMembershipStatement(statement)) {
    ++ctx.counters.ignored;
    return false;
  }
  if (statement->subject == self.name()) return local.Apply(statement, source);
  if (!IsPermitted(ctx.rules, *statement)) {
    ++ctx.counters.forbidden;
    return false;
  }
  const bool has_changed = peers.Apply(statement, source, quiet);
  // A sync carries the cluster record, which has the missing rule.
  if (has_changed && self.IsParticipating() && ctx.rules.IsPending(statement->group))
    sync.SeekSync({});
  return has_changed;
}

void ProtocolRouter::OnStatement(const StatementRef& statement) {
  const size_t rows = members.rows().size();
  Apply(statement, nullptr, false);
  if (statement && statement->alive) peers.OnIntroduced(statement, members.rows().size() > rows);
}

void ProtocolRouter::OnSigned(const StatementRef& statement) {
  if (statement->kind == StatementKind::kAlive) {
    // No member knew this node until now, so the silence so far does not mean isolation.
    if (!self.announced) health.Start();
    return local.OnAliveSigned(statement);
  }
  if (statement->kind == StatementKind::kLeave) return local.OnLeaveSigned(statement);
  if (IsMembershipKind(statement->kind)) return detector.suspicions().OnSigned(statement);
  OfferToExtensions([&](Extension& e) { return e.OnSigned(statement); });
}

// ---- packets ------------------------------------------------------------------------------------

void ProtocolRouter::OnTraffic() {
  const bool was_silent = health.NoteTraffic();
  local.AnnouncePendingChanges();
  if (!was_silent) return;
  health.EndSilence();
  detector.suspicions().ExtendAll();
  for (const auto& extension : extensions) extension->OnResumed();
}

void ProtocolRouter::OnPacket(const Source& from, const Packet& packet) {
  MemberEntry* member = members.FindOther(from.name);
  if (!member || !member->alive || !self.started) {
    ++ctx.counters.ignored;
    return;
  }
  OnTraffic();
  const DirectEvent* direct = DirectEventIn(packet, *member);
  if (!direct) {
    for (const StatementRef& statement : packet.statements) Apply(statement, member, false);
  }
  // One of these statements may have replaced the sender with a later process.
  if (!member->Runs(from.boot_id)) {
    ++ctx.counters.ignored;
    return;
  }
  health.NoteDatagram();
  if (!from.to_former) {
    member->knows_us = true;
    member->must_hello = false;
  }
  member->heard = ctx.now;
  detector.suspicions().NotePacketFrom(*member);
  NotifyExtensions();
  if (direct) {
    events.OnDirectCopy(*member, packet.statements.front(), *direct);
  } else {
    OnMessages(*member, packet.messages);
  }
  detector.suspicions().NotifyIfAccused(*member);
}

void ProtocolRouter::OnMessages(MemberEntry& from, const std::vector<Message>& messages) {
  int pings = kPingsPerPacket, relays = kRelaysPerPacket, wants = kWantsPerPacket;
  int event_offers = kEventOffersPerPacket, event_requests = kEventRequestsPerPacket;
  const auto spend = [this](int& left) {
    if (left == 0) {
      ++ctx.counters.ignored;
      return false;
    }
    --left;
    return true;
  };
  std::vector<Message> acks;
  for (const Message& message : messages) {
    if (!IsPermitted(ctx.rules, from.alive->group, message, self.name())) {
      ++ctx.counters.forbidden;
    } else if (const auto* ping = std::get_if<Ping>(&message)) {
      if (!spend(pings)) continue;
      acks.emplace_back(MakeAck(ping->nonce));
      detector.prober().meter().OnPing(from, ping->nonce);
    } else if (const auto* ack = std::get_if<Ack>(&message)) {
      from.answered = ctx.now;
      OnAck(from, *ack);
    } else if (const auto* request = std::get_if<IndirectPing>(&message)) {
      if (!spend(relays) || detector.scan().TakeIntroduction(*request)) continue;
      detector.relay().OnIndirectPing(from, *request);
    } else if (const auto* nack = std::get_if<Nack>(&message)) {
      from.answered = ctx.now;
      detector.prober().OnNack(from, nack->nonce);
      detector.scan().OnNack(from, nack->nonce);
    } else if (const auto* want = std::get_if<WantOwner>(&message)) {
      if (spend(wants)) gossip.OnWantOwner(from, want->name);
    } else if (const auto* datagram = std::get_if<AppDatagram>(&message)) {
      gossip.OnDatagram(from, *datagram);
    } else if (std::holds_alternative<EventOffer>(message)) {
      if (spend(event_offers)) events.OnMessage(from, message);
    } else if (std::holds_alternative<WantEvents>(message)) {
      if (spend(event_requests)) events.OnMessage(from, message);
    } else {
      OfferToExtensions([&](Extension& e) { return e.OnMessage(from, message); });
    }
  }
  if (!acks.empty()) gossip.SendMessages(from, std::move(acks));
}

Ack ProtocolRouter::MakeAck(uint64_t nonce) const {
  Ack ack{nonce, members.hash().low};
  for (const auto& extension : extensions) extension->AddDigest(ack);
  return ack;
}

// The part that sent the ping recognizes the nonce.
void ProtocolRouter::OnAck(MemberEntry& from, const Ack& ack) {
  Prober& prober = detector.prober();
  health.NoteDatagramAck();
  prober.links().OnAck(from, ack.nonce);
  detector.scan().OnAck(ack.nonce);
  if (const std::optional<Relay> relay = detector.relay().OnAck(from, ack.nonce)) {
    prober.NoteReply();
    if (MemberEntry* requester = members.Find(relay->prober)) {
      gossip.SendMessages(*requester, {MakeAck(relay->nonce)});
    }
  } else if (health.minority().census().IsAck(from.number, ack.nonce)) {
    return prober.NoteReply();
  } else if (prober.OnApplicationAck(from, ack.nonce) || sync.join().OnAck(from, ack)) {
    prober.NoteReply();
  } else if (!prober.OnAck(from, ack.nonce)) {
    return;
  }
  if (sync.OnView(from, ack.set_hash)) prober.HurryRandomProbe();
  for (const auto& extension : extensions) extension->OnAck(from, ack);
}

// ---- streams ------------------------------------------------------------------------------------

// A new process may answer for its predecessor only while its member list is empty. It is then
// waiting for its contacts, and could not refute a suspicion. Afterwards it may have found no
// member, so this node syncs with it.
void ProtocolRouter::OnStreamReply(const SendStreamPing& ping, const Source& from,
                                   uint64_t set_hash) {
  const bool is_starting = set_hash == SetHash().low;
  if (from.boot_id == ping.to->alive->boot_id || is_starting) return OnStreamAck(ping.nonce);
  OnTraffic();
  detector.prober().NoteReply();
  MemberEntry* member = members.FindLiving(from.name);
  if (member && !member->Runs(from.boot_id)) sync.OnViewWithoutGossip(*member, set_hash);
}

void ProtocolRouter::OnStreamAck(uint64_t nonce) {
  OnTraffic();
  if (!health.minority().census().IsStreamAck(nonce)) return detector.prober().OnStreamAck(nonce);
  detector.prober().NoteReply();
  health.minority().OnStreamAck();
}

void ProtocolRouter::OnStreamDigests(const Source& from, const Ack& ack) {
  MemberEntry* member = members.FindLiving(from.name);
  if (!member || !member->Runs(from.boot_id)) return;
  member->answered = ctx.now;
  detector.prober().links().OnStreamAck(*member);
  health.NoteStreamAck();
  if (!health.hearing().ReliesOnStreams()) return;
  sync.OnViewWithoutGossip(*member, ack.set_hash);
  for (const auto& extension : extensions) extension->OnAck(*member, ack);
}

bool ProtocolRouter::OnSyncTable(const Source& from, const SyncTable& table) {
  OnTraffic();
  detector.prober().NoteReply();
  // A joiner gossips nothing from its first table, because the cluster already knows all of it.
  const bool quiet = !self.announced || (members.rows().size() == 1 && !sync.contacts().empty());
  // A sender that has not announced itself lists its own name last (BuildSyncTable).
  if (!table.dead_names.empty() && table.dead_names.back() == from.name) {
    sync.join().NoteJoinerServed();
  }
  const MemberEntry* source = members.Find(from.name);
  bool changed = false;
  for (const StatementRef& statement : table.statements) {
    // Applying a statement can remove an unlisted row to make room.
    if (source && !source->listed) source = nullptr;
    if (!statement || !IsMembershipKind(statement->kind)) {
      ++ctx.counters.ignored;
      continue;
    }
    changed |= Apply(statement, source, quiet);
    if (!source) source = members.Find(from.name);
  }
  if (changed) sync.syncs().NoteLearned(from.name);
  // Only a contact's table can show that another process has this node's name.
  if (table.is_requested && sync.syncs().IsContact(from.name)) sync.contacts().OnTableReceived();
  NotifyIfAccused(from);
  return changed;
}

void ProtocolRouter::OnSyncFinished(SyncId id, SyncOutcome outcome, const Source* peer) {
  const OpenSync finished = sync.syncs().Finish(id, outcome, peer);
  const bool reached =
      peer && outcome != SyncOutcome::kUnreachable && outcome != SyncOutcome::kSelf;
  if (reached) {
    OnTraffic();
    detector.prober().NoteReply();
    NotifyIfAccused(*peer);
    local.CheckNameConflict(*peer, finished.contact && sync.contacts().IsOnce(*finished.contact));
  }
  sync.OnSyncFinished(finished, outcome, peer, reached);
  if (finished.contact) local.TryAnnounce();
  if (finished.reason == SyncReason::kTwin) local.OnConflictCheckFinished(reached ? peer : nullptr);
  NotifyExtensions();
  for (const auto& extension : extensions) extension->OnSyncFinished(finished.reason, outcome);
}

void ProtocolRouter::NotifyIfAccused(const Source& peer) {
  MemberEntry* member = members.FindOther(peer.name);
  if (member && member->Runs(peer.boot_id)) detector.suspicions().NotifyIfAccused(*member);
}

// ---- views --------------------------------------------------------------------------------------

MemberInfo ProtocolRouter::Describe(const MemberEntry& member) {
  MemberInfo info;
  info.name = member.name;
  info.state = member.state;
  info.since = member.since;
  info.owner = member.row.owner();
  if (info.owner) info.incarnation = info.owner->incarnation;
  if (member.alive) info.claims = {member.alive, &*member.alive->alive};
  info.rtt = member.rtt;
  // Nobody waits for a dead member. Only the attempts to reconnect to it keep its estimate.
  if (IsLiving(member.state)) info.round_trip = members.RoundTripTo(&member);
  if (&member == &members.own()) {
    local.Describe(info);
    return info;
  }
  info.accusers = AccusersOf(member);
  if (member.suspicion) info.dies_at = detector.suspicions().DeadlineOf(member);
  return info;
}

}  // namespace sotto
