// Gives each member one acknowledged copy of a user event, and falls back to gossip at any sign
// that a member lacks it (docs/internals/protocol.md, Direct delivery).
//
// Ownership: it borrows the host and the store of UserEvents. Threads: none.
// Errors: a receipt or a request for an unknown event has no effect. Memory is bounded.
#ifndef SOTTO_GOSSIP_PROTOCOL_EVENTS_DIRECT_DELIVERY_H_
#define SOTTO_GOSSIP_PROTOCOL_EVENTS_DIRECT_DELIVERY_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "gossip/protocol/events/event_store.h"
#include "gossip/protocol/extension.h"

namespace sotto {

// Null unless the packet is a direct copy of one of `from`'s own events. No other member can stop
// an event from being relayed.
const DirectEvent* DirectEventIn(const Packet& packet, const MemberEntry& from);

class DirectDelivery {
 public:
  // The owner calls OnTimer when the host's `timer` fires.
  DirectDelivery(ExtensionHost& host, const UserEventStore& store, uint32_t timer)
      : host_(host), store_(store), timer_(timer) {}

  // ---- sending
  // Sends this node's new event, directly if possible and otherwise by gossip.
  void Send(const StatementRef& event);
  void OnTimer();
  // A leaving node has no time left for retries.
  void GossipUnacknowledged();

  // ---- receiving
  // A direct copy has brought a new event, which is stored and permitted.
  void OnFirstCopy(const StatementRef& event, const DirectEvent& direct);
  // Starts to gossip a direct event. It has no effect on any other event, or the second time.
  void GossipOnce(const StatementRef& event);
  std::optional<EventOffer> OfferFor(const MemberEntry& member, size_t bytes) const;
  // False unless the message is a receipt, an offer or a request.
  bool OnMessage(MemberEntry& from, const Message& message);

 private:
  // A direct event that this node has sent or received.
  struct Recent {
    uint64_t id = 0;
    Instant stored;
    bool is_gossiped = false;
  };
  struct Attempts {
    int sent = 0;
    Instant due;
  };
  // An event of this node that some members have not acknowledged.
  struct Outgoing {
    Packet copy;
    std::map<uint32_t, Attempts> waiting;  // by row number
    Instant retries_after{};
  };

  bool SuitsCluster() const;
  bool IsBusy() const;
  void Remember(const Statement& event);
  Instant OfferStart(const Recent& recent) const;
  Instant OfferEnd(const Recent& recent) const;
  Duration ShortestWait() const;
  // False if a member has had all its copies, or is no longer live.
  bool SendDueCopies(Outgoing& outgoing);
  void ArmTimer();
  void OnReceipt(const MemberEntry& from, uint64_t id);
  void OnOffer(MemberEntry& from, const EventOffer& offer);
  void OnRequest(MemberEntry& from, const WantEvents& request);

  ExtensionHost& host_;
  const UserEventStore& store_;
  const uint32_t timer_;
  std::vector<Recent> recent_;             // oldest first
  std::map<uint64_t, Outgoing> outgoing_;  // by id
  // The last offer received, and its sender's row number. An ack need not repeat its ping's ids.
  EventOffer last_offer_;
  uint32_t last_offer_from_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_EVENTS_DIRECT_DELIVERY_H_
