#include "gossip/protocol/events/direct_delivery.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "gossip/base/rate_limit.h"
#include "gossip/protocol/permissions.h"
#include "gossip/protocol/reply_wait.h"

namespace sotto {
namespace {

// The sender's work and the burst of receipts grow with the cluster. With gossip, they do not.
constexpr size_t kDirectMembersMax = 256;
// Within one site, these copies and their waits take one gossip interval.
constexpr int kDirectCopiesMax = 4;
// Limits the receipts that a burst of events can put into the sender's socket buffer.
constexpr size_t kUnacknowledgedCopiesMax = 512;
// 48 ids take a third of a default packet.
constexpr size_t kOfferedEventsMax = 48;
constexpr int kOfferedProbeIntervals = 2;
// Per member. A reply is much larger than its request.
constexpr RateLimit kEventRepairs = RateLimit::PerSecond(kOfferedEventsMax, 16);
// After this time only the digest sync repairs an event. Otherwise a member that returns and relays
// the events it missed would make every holder gossip them.
constexpr Duration kRepairedAfterOffers = Duration::Seconds(13);

}  // namespace

const DirectEvent* DirectEventIn(const Packet& packet, const MemberEntry& from) {
  if (packet.messages.size() != 1 || packet.statements.size() != 1) return nullptr;
  const StatementRef& event = packet.statements.front();
  const bool is_own =
      event && event->kind == StatementKind::kUserEvent && event->signer == from.name;
  return is_own ? std::get_if<DirectEvent>(&packet.messages.front()) : nullptr;
}

// ---- sending ------------------------------------------------------------------------------------

void DirectDelivery::Send(const StatementRef& event) {
  const Membership& members = host_.members();
  const DirectEvent direct{static_cast<uint32_t>(members.LivingCount())};
  const bool fits = kPacketOverheadBytes + WireSizeMax(direct) + WireSizeMax(*event) <=
                    host_.options().packet_bytes_max;
  const bool is_from_application =
      PermissionForEvent(std::get<SaidEvent>(*event->said).name) == Permission::kEvent;
  if (!is_from_application || !fits || !SuitsCluster() || IsBusy()) return host_.Broadcast(event);

  Remember(*event);
  Outgoing& outgoing = outgoing_[PrefixOf(event->hash)];
  outgoing.copy = {{direct}, {event}};
  for (const MemberEntry* member : members.living()) {
    outgoing.waiting[member->number].due = host_.now();
  }
  SendDueCopies(outgoing);
  ArmTimer();
}

// A node without members queues the event, and gossips it to the first that it finds.
bool DirectDelivery::SuitsCluster() const {
  const Membership& members = host_.members();
  if (members.living().empty() || members.LivingCount() > kDirectMembersMax) return false;
  return members.own().Announces(kCapabilityDirectEvents);
}

// An event that finds no room in the offers would have no repair if its sender crashed.
bool DirectDelivery::IsBusy() const {
  size_t copies = host_.members().living().size();
  for (const auto& [id, outgoing] : outgoing_) copies += outgoing.waiting.size();
  const bool are_offers_full = recent_.size() >= kOfferedEventsMax &&
                               host_.now() < OfferEnd(recent_[recent_.size() - kOfferedEventsMax]);
  return copies > kUnacknowledgedCopiesMax || are_offers_full;
}

Duration DirectDelivery::ShortestWait() const {
  return host_.options().gossip_interval / kDirectCopiesMax;
}

bool DirectDelivery::SendDueCopies(Outgoing& outgoing) {
  if (host_.now() < outgoing.retries_after) return true;
  for (auto& [number, attempts] : outgoing.waiting) {
    if (attempts.due > host_.now()) continue;
    MemberEntry* member = host_.members().FindLiving(number);
    if (!member || attempts.sent == kDirectCopiesMax) return false;
    host_.Send(*member, outgoing.copy);
    ++attempts.sent;
    attempts.due = host_.now() + ReplyWait(ShortestWait(), host_.members().RoundTripTo(member));
  }
  return true;
}

void DirectDelivery::OnTimer() {
  for (auto next = outgoing_.begin(); next != outgoing_.end();) {
    const auto it = next++;
    if (SendDueCopies(it->second)) continue;
    GossipOnce(it->second.copy.statements.front());
    outgoing_.erase(it);
  }
  ArmTimer();
}

void DirectDelivery::GossipUnacknowledged() {
  for (const auto& [id, outgoing] : std::exchange(outgoing_, {})) {
    GossipOnce(outgoing.copy.statements.front());
  }
  ArmTimer();
}

void DirectDelivery::OnReceipt(const MemberEntry& from, uint64_t id) {
  const auto it = outgoing_.find(id);
  if (it == outgoing_.end() || it->second.waiting.erase(from.number) == 0) return;
  // While receipts keep arriving, the missing ones are more likely slow than lost.
  it->second.retries_after = host_.now() + ShortestWait();
  if (!it->second.waiting.empty()) return;
  outgoing_.erase(it);
  ArmTimer();
}

void DirectDelivery::ArmTimer() {
  Instant next = Instant::Never();
  for (const auto& [id, outgoing] : outgoing_) {
    for (const auto& [number, attempts] : outgoing.waiting) {
      next = std::min(next, std::max(attempts.due, outgoing.retries_after));
    }
  }
  host_.Arm(timer_, next);
}

// ---- receiving ----------------------------------------------------------------------------------

// The sender has left a member out if its list is shorter than this node's.
void DirectDelivery::OnFirstCopy(const StatementRef& event, const DirectEvent& direct) {
  Remember(*event);
  if (direct.members < host_.members().LivingCount() || !SuitsCluster()) GossipOnce(event);
}

void DirectDelivery::Remember(const Statement& event) {
  if (recent_.size() == UserEventStore::kEventsMax) recent_.erase(recent_.begin());
  recent_.push_back({PrefixOf(event.hash), host_.now()});
}

// Members that hold the event must relay it too, or a fallback would end at the sender's targets.
void DirectDelivery::GossipOnce(const StatementRef& event) {
  const auto recent = std::ranges::find(recent_, PrefixOf(event->hash), &Recent::id);
  if (recent == recent_.end() || host_.now() >= OfferEnd(*recent) + kRepairedAfterOffers) return;
  if (!std::exchange(recent->is_gossiped, true)) host_.Broadcast(event);
}

bool DirectDelivery::OnMessage(MemberEntry& from, const Message& message) {
  if (const auto* receipt = std::get_if<EventReceipt>(&message)) {
    OnReceipt(from, receipt->id);
  } else if (const auto* offer = std::get_if<EventOffer>(&message)) {
    OnOffer(from, *offer);
  } else if (const auto* request = std::get_if<WantEvents>(&message)) {
    OnRequest(from, *request);
  } else {
    return false;
  }
  return true;
}

// ---- offers -------------------------------------------------------------------------------------

// An earlier offer could overtake the sender's copy or its retries, and start needless gossip.
Instant DirectDelivery::OfferStart(const Recent& recent) const {
  return recent.stored + host_.options().gossip_interval * 3 / 4;
}

Instant DirectDelivery::OfferEnd(const Recent& recent) const {
  return OfferStart(recent) + host_.options().probe_interval * kOfferedProbeIntervals;
}

std::optional<EventOffer> DirectDelivery::OfferFor(const MemberEntry& member, size_t bytes) const {
  const size_t room = (bytes - std::min(bytes, WireSizeMax(EventOffer()))) / sizeof(uint64_t);
  EventOffer offer;
  for (auto recent = recent_.rbegin(); recent != recent_.rend(); ++recent) {
    if (host_.now() >= OfferEnd(*recent)) break;
    if (offer.ids.size() == std::min(room, kOfferedEventsMax)) break;
    const bool has_it =
        member.number == last_offer_from_ && std::ranges::count(last_offer_.ids, recent->id) > 0;
    if (!has_it && host_.now() >= OfferStart(*recent)) offer.ids.push_back(recent->id);
  }
  if (offer.ids.empty()) return std::nullopt;
  return offer;
}

void DirectDelivery::OnOffer(MemberEntry& from, const EventOffer& offer) {
  if (offer.ids.size() > kOfferedEventsMax) {
    ++host_.counters().ignored;
    return;
  }
  last_offer_ = offer;
  last_offer_from_ = from.number;
  WantEvents request{offer.ids};
  for (const StatementRef& held : store_.Find(offer.ids)) {
    std::erase(request.ids, PrefixOf(held->hash));
  }
  if (request.ids.empty() || !from.limits.Edit().event_repairs.Take(host_.now(), kEventRepairs)) {
    return;
  }
  host_.Send(from, std::move(request));
}

// The reply may be lost, and other members may lack the event too. Gossip covers both.
void DirectDelivery::OnRequest(MemberEntry& from, const WantEvents& request) {
  if (request.ids.size() > kOfferedEventsMax) {
    ++host_.counters().ignored;
    return;
  }
  for (const StatementRef& event : store_.Find(request.ids)) {
    const auto recent = std::ranges::find(recent_, PrefixOf(event->hash), &Recent::id);
    if (recent == recent_.end() || host_.now() >= OfferEnd(*recent) + kRepairedAfterOffers)
      continue;
    GossipOnce(event);
    if (from.limits.Edit().event_repairs.Take(host_.now(), kEventRepairs)) host_.Send(from, event);
  }
}

}  // namespace sotto
