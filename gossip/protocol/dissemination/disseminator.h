// Sends every datagram of the protocol. It queues broadcasts, gossips them on a timer and
// piggybacks them on other messages (docs/internals/protocol.md, Dissemination).
//
// Ownership: it owns the broadcast queue and the gossip targets. Threads: none.
// Errors: it sends nothing while the node is not active, and skips a statement that fits no packet.
#ifndef SOTTO_GOSSIP_PROTOCOL_DISSEMINATION_DISSEMINATOR_H_
#define SOTTO_GOSSIP_PROTOCOL_DISSEMINATION_DISSEMINATOR_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/protocol/context.h"
#include "gossip/protocol/dissemination/broadcast_queue.h"
#include "gossip/protocol/dissemination/gossip_circle.h"
#include "gossip/protocol/membership/membership.h"

namespace sotto {

class Disseminator {
 public:
  Disseminator(ProtocolContext& ctx, Membership& members)
      : ctx_(ctx), members_(members), gossip_after_(ctx.now) {}

  // ---- broadcasts
  void Broadcast(BroadcastClass broadcast_class, const StatementRef& statement,
                 Instant expires = Instant::Never());
  // Another member sent a statement that this node knows, so it needs fewer retransmissions.
  void NoteDuplicate(const Statement& statement) { queue_.HeardAgain(statement, TransmitLimit()); }
  void DropOwnAccusations() { queue_.DropAccusationsBy(ctx_.self.name()); }
  void DropOthersAlives() { queue_.DropAlivesExcept(ctx_.self.name()); }
  const BroadcastQueue& queue() const { return queue_; }
  // How often each broadcast is sent.
  int TransmitLimit() const;
  // Runs one gossip round.
  void OnTimer();

  // ---- gossip targets
  void AddTarget(const MemberEntry& member);
  void RemoveTarget(const MemberEntry& member) { circle_.Remove(member.number); }
  // A dead member still gets gossip for a while, so that it can refute.
  void AddDeadTarget(const MemberEntry& member) { dead_.emplace_back(ctx_.now, member.number); }
  void RemoveDeadTarget(const MemberEntry& member);

  // ---- packets to one member
  bool FitsPacket(const Statement& statement) const;
  // Sends the packet as it is.
  void Send(MemberEntry& member, Packet packet);
  void SendStatement(MemberEntry& member, const StatementRef& statement);
  // Sends only a hello, unless the member knows this node or has just got one.
  void SendHello(MemberEntry& member);
  // Piggybacks an accusation of the receiver and as many broadcasts as fit.
  void SendMessages(MemberEntry& member, std::vector<Message> messages);
  // SendMessages adds the result to each ping and ack. It must fit into `bytes`.
  using ProbeAttachment = std::function<std::optional<Message>(MemberEntry& to, size_t bytes)>;
  void AddProbeAttachment(ProbeAttachment attachment) {
    attachments_.push_back(std::move(attachment));
  }
  // Sends the member's newest statement to an outdated process of that name, described by `to`.
  void SendToStale(const StatementRef& to, MemberEntry& member);
  void OnWantOwner(MemberEntry& from, std::string_view name);

  // ---- accusations
  // An accusation that `member` should refute, or null.
  StatementRef AccusationAbout(const MemberEntry& member) const;
  // `source` sent an accusation that `member` has already refuted.
  void OnStaleAccusation(MemberEntry& member, const StatementRef& accusation,
                         const MemberEntry& source);
  // Takes a token for correcting `signer`. False if the rate limit is reached.
  bool MayCorrect(MemberEntry& signer);

  // ---- the application's datagrams: no reply and no retry
  SayResult SendDatagram(std::string_view name, std::string_view payload);
  void OnDatagram(MemberEntry& from, const AppDatagram& datagram);

 private:
  void ArmGossip();
  void HurryGossip();
  // False if nothing was queued for the member.
  bool GossipTo(MemberEntry& member, size_t bytes, bool count);
  // Returns the bytes that it has added.
  size_t AttachToProbe(MemberEntry& member, Packet& packet, size_t room);
  bool NeedsHello(const MemberEntry& member) const;
  bool IsKnownToAll() const;

  ProtocolContext& ctx_;
  Membership& members_;
  BroadcastQueue queue_;
  GossipCircle circle_;
  std::vector<ProbeAttachment> attachments_;
  std::deque<std::pair<Instant, uint32_t>> dead_;  // time of death and row number, oldest first
  Instant gossip_after_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DISSEMINATION_DISSEMINATOR_H_
