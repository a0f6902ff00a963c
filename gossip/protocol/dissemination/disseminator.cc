#include "gossip/protocol/dissemination/disseminator.h"

#include <algorithm>
#include <string>
#include <variant>

#include "gossip/protocol/fixed_point.h"

namespace sotto {
namespace {

constexpr Duration kHelloEvery = Duration::Seconds(1);
constexpr size_t kStatementsPerPacket = 32;
constexpr size_t kEntriesPerTick = 4'096;
// Corrections sent to one signer in a burst. One more is allowed per probe interval.
constexpr int kCorrectionBurst = 4;
// Statements that one member may request. The reply is much larger than the request.
constexpr RateLimit kWants = RateLimit::PerSecond(32, 16);
// Per member. The inbound limit is higher because the network can deliver datagrams in bunches.
constexpr RateLimit kDatagramsOut = RateLimit::PerSecond(256, 256);
constexpr RateLimit kDatagramsIn = RateLimit::PerSecond(512, 512);

// Each broadcast has a limited number of transmissions. In a partition, the silent suspects would
// use up so many that reachable members miss it. They get their accusations with the pings.
bool WastesBroadcasts(const ProtocolOptions& options, const Membership& members,
                      const MemberEntry& member) {
  return member.suspicion && member.heard < member.suspicion->start() && options.quick_checks &&
         options.lifeguard.buddy && members.suspects() >= 2 &&
         members.suspects() < members.living().size();
}

}  // namespace

// ---- broadcasts ---------------------------------------------------------------------------------

void Disseminator::Broadcast(BroadcastClass broadcast_class, const StatementRef& statement,
                             Instant expires) {
  // A hash sync delivers a statement that fits no packet.
  if (!ctx_.self.IsActive() || !FitsPacket(*statement)) return;
  queue_.DropExpired(ctx_.now);  // a node without members runs no gossip round
  queue_.Push(broadcast_class, statement, expires);
  ArmGossip();
  if (IsPressing(broadcast_class)) HurryGossip();
}

int Disseminator::TransmitLimit() const {
  return ctx_.options.retransmit_mult * DecimalDigits(members_.LivingCount());
}

// The first broadcast after a quiet interval goes out at once. Later ones wait for the next round.
void Disseminator::ArmGossip() {
  if (queue_.empty() || ctx_.timers.IsArmed({TimerKind::kGossip, 0})) return;
  if (members_.living().empty() && dead_.empty()) return;
  ctx_.Arm(TimerKind::kGossip, gossip_after_);
}

// Urgent broadcasts wait only a quarter of the interval.
void Disseminator::HurryGossip() {
  if (!ctx_.options.quick_checks || !ctx_.timers.IsArmed({TimerKind::kGossip, 0})) return;
  ctx_.Arm(TimerKind::kGossip, gossip_after_ - ctx_.options.gossip_interval * 3 / 4);
}

void Disseminator::OnTimer() {
  const ProtocolOptions& options = ctx_.options;
  const Duration passed =
      std::min(ctx_.now + options.gossip_interval - gossip_after_, options.gossip_interval);
  gossip_after_ = ctx_.now + options.gossip_interval;
  while (!dead_.empty() && dead_.front().first + options.gossip_to_dead < ctx_.now) {
    dead_.pop_front();
  }
  if (!ctx_.self.IsActive()) return;
  queue_.DropExpired(ctx_.now);
  const auto share = static_cast<size_t>(options.gossip_bytes_per_s * passed.millis() / 1'000 /
                                         options.gossip_fanout);
  const size_t bytes = std::max(share, options.packet_bytes_max);
  const std::vector<MemberEntry*>& living = members_.living();
  const auto draw = [&] { return living[ctx_.gossip_rng.Below(living.size())]->number; };
  bool is_spreading = false;
  for (const uint32_t number : circle_.Pick(static_cast<size_t>(options.gossip_fanout),
                                            living.size(), draw, ctx_.gossip_rng)) {
    MemberEntry& member = *members_.Find(number);
    is_spreading |= WastesBroadcasts(options, members_, member) || GossipTo(member, bytes, true);
  }
  // Gossip to a dead member does not count as a transmission.
  if (!dead_.empty()) {
    MemberEntry* member = members_.Find(dead_[ctx_.gossip_rng.Below(dead_.size())].second);
    if (member && member->IsCondemned()) GossipTo(*member, options.packet_bytes_max, false);
  }
  ArmGossip();
  // Two rounds reach nearly all members.
  if (is_spreading && queue_.HoldsPressing(2 * options.gossip_fanout)) HurryGossip();
}

bool Disseminator::GossipTo(MemberEntry& member, size_t bytes, bool count) {
  Packet packet;
  size_t used = kPacketOverheadBytes;
  const StatementRef accusation = AccusationAbout(member);
  if (accusation) {
    used += WireSizeMax(*accusation);
    packet.statements.push_back(accusation);
  }
  std::vector<StatementRef> taken = queue_.Take({.bytes = bytes - std::min(bytes, used),
                                                 .entries_max = kEntriesPerTick,
                                                 .transmit_limit = TransmitLimit(),
                                                 .to = member.name,
                                                 .except = accusation.get(),
                                                 .count = count});
  if (taken.empty()) return false;
  for (StatementRef& statement : taken) {
    const size_t size = WireSizeMax(*statement);
    const bool full = used + size > ctx_.options.packet_bytes_max ||
                      packet.statements.size() >= kStatementsPerPacket;
    if (full) {
      Send(member, std::exchange(packet, {}));
      used = kPacketOverheadBytes;
    }
    used += size;
    packet.statements.push_back(std::move(statement));
  }
  Send(member, std::move(packet));
  return true;
}

void Disseminator::AddTarget(const MemberEntry& member) {
  circle_.Insert(member.number, members_.living().size(), ctx_.gossip_rng);
  ArmGossip();
}

void Disseminator::RemoveDeadTarget(const MemberEntry& member) {
  std::erase_if(dead_, [&member](const auto& entry) { return entry.second == member.number; });
}

// ---- packets ------------------------------------------------------------------------------------

bool Disseminator::FitsPacket(const Statement& statement) const {
  return kPacketOverheadBytes + WireSizeMax(statement) <= ctx_.options.packet_bytes_max;
}

void Disseminator::Send(MemberEntry& member, Packet packet) {
  if (!ctx_.self.IsActive() || !member.alive) return;
  const bool hello = NeedsHello(member);
  if (hello) member.hello_after = ctx_.now + kHelloEvery;
  ctx_.actions.push_back(SendPacket{member.alive, std::move(packet), hello});
}

void Disseminator::SendHello(MemberEntry& member) {
  if (NeedsHello(member)) Send(member, {});
}

bool Disseminator::NeedsHello(const MemberEntry& member) const {
  if (member.knows_us || ctx_.now < member.hello_after) return false;
  return member.must_hello || !IsKnownToAll();
}

// If the last acks show this node's hash, all members very likely hold its Alive and need no hello.
// Hellos would be most of an idle node's traffic. A member that does not reply still gets one.
bool Disseminator::IsKnownToAll() const {
  const uint64_t own = members_.hash().low;
  const std::vector<Membership::View>& views = members_.views();
  return views.size() >= std::min(Membership::kViewsMax, members_.living().size()) &&
         std::ranges::all_of(views, [own](const auto& view) { return view.hash == own; });
}

void Disseminator::SendStatement(MemberEntry& member, const StatementRef& statement) {
  if (FitsPacket(*statement)) Send(member, {{}, {statement}});
}

void Disseminator::SendMessages(MemberEntry& member, std::vector<Message> messages) {
  if (!ctx_.self.IsActive() || !member.alive) return;
  const size_t bytes_max = ctx_.options.packet_bytes_max;
  Packet packet;
  size_t used = kPacketOverheadBytes;
  for (const Message& message : messages) used += WireSizeMax(message);
  packet.messages = std::move(messages);
  const StatementRef accusation = AccusationAbout(member);
  if (accusation && used + WireSizeMax(*accusation) <= bytes_max) {
    used += WireSizeMax(*accusation);
    packet.statements.push_back(accusation);
    member.limits.Edit().tell_after = ctx_.now + ctx_.options.probe_interval / 2;
  }
  used += AttachToProbe(member, packet, bytes_max - std::min(bytes_max, used));
  if (WastesBroadcasts(ctx_.options, members_, member)) return Send(member, std::move(packet));
  queue_.DropExpired(ctx_.now);
  for (StatementRef& statement : queue_.Take({.bytes = bytes_max - std::min(bytes_max, used),
                                              .entries_max = kStatementsPerPacket,
                                              .transmit_limit = TransmitLimit(),
                                              .to = member.name,
                                              .except = accusation.get()})) {
    packet.statements.push_back(std::move(statement));
  }
  Send(member, std::move(packet));
}

// The attachments and waiting broadcasts share the room, so that neither starves the other.
size_t Disseminator::AttachToProbe(MemberEntry& member, Packet& packet, size_t room) {
  const auto is_probe = [](const Message& message) {
    return std::holds_alternative<Ping>(message) || std::holds_alternative<Ack>(message);
  };
  if (std::ranges::none_of(packet.messages, is_probe)) return 0;
  const size_t share = queue_.empty() ? room : room / 2;
  size_t used = 0;
  for (const ProbeAttachment& attachment : attachments_) {
    std::optional<Message> message = attachment(member, share - std::min(share, used));
    if (message) used += WireSizeMax(packet.messages.emplace_back(std::move(*message)));
  }
  return used;
}

void Disseminator::SendToStale(const StatementRef& to, MemberEntry& member) {
  const StatementRef& owner = member.row.owner();
  if (!ctx_.self.IsActive() || ctx_.now < member.limits->stale_after || !FitsPacket(*owner)) return;
  member.limits.Edit().stale_after = ctx_.now + kHelloEvery;
  ctx_.actions.push_back(SendPacket{to, {{}, {owner}}, true});
}

void Disseminator::OnWantOwner(MemberEntry& from, std::string_view name) {
  const MemberEntry* member = members_.Find(name);
  const StatementRef owner = member ? members_.StatementOf(*member) : nullptr;
  if (!owner || members_.IsUnconfirmed(*member)) return;
  if (!from.limits.Edit().wants.Take(ctx_.now, kWants)) {
    ++ctx_.counters.ignored;
    return;
  }
  SendStatement(from, owner);
  // Two verdicts replace the accusations that a node has missed. Gossip about verdicts ends early,
  // because a node that has declared the death no longer forwards them.
  if (member->state != MemberState::kDead) return;
  int verdicts = 0;
  for (const StatementRef& accusation : member->row.Effective()) {
    if (accusation->kind != StatementKind::kDead) continue;
    if (++verdicts <= 2) SendStatement(from, accusation);
  }
}

// ---- accusations --------------------------------------------------------------------------------

StatementRef Disseminator::AccusationAbout(const MemberEntry& member) const {
  if (member.row.accusations().empty()) return nullptr;
  if (!member.IsCondemned() && !member.suspicion) return nullptr;
  if (member.suspicion && !ctx_.options.lifeguard.buddy) return nullptr;
  if (const StatementRef* own = member.row.AccusationBy(ctx_.self.name())) return *own;
  const std::vector<StatementRef> effective = member.row.Effective();
  return effective.empty() ? nullptr : effective.front();
}

// The signer gets the refutation only if the signer or the accused sent the accusation, so a replay
// by a third member causes no traffic. If the signer sent it, the accused gets it too, because the
// accused may have a path to the signer that this node lacks.
void Disseminator::OnStaleAccusation(MemberEntry& member, const StatementRef& accusation,
                                     const MemberEntry& source) {
  MemberEntry* signer = members_.FindOther(accusation->signer);
  if (!signer) return;
  const bool by_signer = source.number == signer->number;
  if ((!by_signer && source.number != member.number) || !MayCorrect(*signer)) return;
  SendStatement(*signer, member.row.owner());
  if (by_signer && member.IsLiving()) SendStatement(member, accusation);
}

bool Disseminator::MayCorrect(MemberEntry& signer) {
  const RateLimit limit{ctx_.options.probe_interval, kCorrectionBurst};
  return signer.limits.Edit().warnings.Take(ctx_.now, limit);
}

// ---- the application's datagrams ----------------------------------------------------------------

SayResult Disseminator::SendDatagram(std::string_view name, std::string_view payload) {
  if (!ctx_.self.IsActive()) return {.verdict = SayVerdict::kNotReady};
  const size_t frame = kPacketOverheadBytes + WireSizeMax(AppDatagram());
  const size_t most = std::min(kAppDatagramBytesMax, ctx_.options.packet_bytes_max - frame);
  if (payload.size() > most) return {.verdict = SayVerdict::kTooLarge, .payload_max = most};
  MemberEntry* member = members_.FindLiving(name);
  if (!member || !member->alive) return {.verdict = SayVerdict::kUnknown};
  const Duration wait = member->limits->datagrams_out.Wait(ctx_.now, kDatagramsOut);
  if (wait > Duration()) return {.verdict = SayVerdict::kRateLimited, .wait = wait};
  member->limits.Edit().datagrams_out.Spend(ctx_.now, kDatagramsOut);
  ++ctx_.counters.datagrams_sent;
  SendMessages(*member, {AppDatagram{std::string(payload)}});
  return {};
}

void Disseminator::OnDatagram(MemberEntry& from, const AppDatagram& datagram) {
  if (!from.limits.Edit().datagrams_in.Take(ctx_.now, kDatagramsIn)) {
    ++ctx_.counters.datagrams_rate_limited;
    return;
  }
  ++ctx_.counters.datagrams_heard;
  ctx_.actions.push_back(DeliverDatagram{from.name, datagram.payload});
}

}  // namespace sotto
