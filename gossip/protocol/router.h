// The implementation of Protocol: the parts, and the inputs that concern more than one of them.
// It has no state of its own, and no part refers to it. Only Protocol uses it.
//
// Ownership: it owns the parts. Each part refers only to those declared before it.
// Threads and errors: as in protocol.h.
#ifndef SOTTO_GOSSIP_PROTOCOL_ROUTER_H_
#define SOTTO_GOSSIP_PROTOCOL_ROUTER_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/failure_detector.h"
#include "gossip/protocol/detector/health_monitor.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/ended/ended_exchange.h"
#include "gossip/protocol/events/queries.h"
#include "gossip/protocol/events/user_events.h"
#include "gossip/protocol/events/user_message_gate.h"
#include "gossip/protocol/extension.h"
#include "gossip/protocol/lease_channel.h"
#include "gossip/protocol/lifecycle/local_member.h"
#include "gossip/protocol/lifecycle/peer_lifecycle.h"
#include "gossip/protocol/membership/membership.h"
#include "gossip/protocol/state/state_replicator.h"
#include "gossip/protocol/sync/anti_entropy.h"

namespace sotto {

struct ProtocolRouter {
  ProtocolRouter(const ProtocolOptions& options, SelfIdentity identity, uint32_t contacts,
                 uint64_t seed, Instant now);

  // Advances the clock. Any input can be the first one after a pause.
  ProtocolRouter& At(Instant now);
  void Start();
  // `late` is the length of the pause. The clock does not show the part `unseen`.
  void OnPause(Duration late, Duration unseen);
  void FireDueTimers();
  void OnPacket(const Source& from, const Packet& packet);
  void OnStatement(const StatementRef& statement);
  void OnSigned(const StatementRef& statement);
  void OnStreamReply(const SendStreamPing& ping, const Source& from, uint64_t set_hash);
  void OnStreamAck(uint64_t nonce);
  void OnStreamDigests(const Source& from, const Ack& ack);
  Ack MakeAck(uint64_t nonce) const;
  bool OnSyncTable(const Source& from, const SyncTable& table);
  void OnSyncFinished(SyncId id, SyncOutcome outcome, const Source* peer);
  // A valid frame or stream arrived.
  void OnTraffic();
  MemberInfo Describe(const MemberEntry& member);
  // Reports the pending member changes to the extensions.
  void NotifyExtensions();

  LocalState self;
  ProtocolContext ctx;
  Membership members;
  Disseminator gossip;
  HealthMonitor health;
  FailureDetector detector;
  AntiEntropy sync;
  LocalMember local;
  PeerLifecycle peers;
  UserMessageGate user_messages;
  std::vector<std::unique_ptr<Extension>> extensions;
  UserEvents& events;
  Queries& queries;
  StateReplicator& state;
  LeaseChannel& leases;
  EndedExchange& ended;

 private:
  // Creates an extension with its host, and routes to it from now on.
  template <typename T, typename... Args>
  T& AddExtension(Args&... args);
  // True if the timer would start a probe, and a join has postponed or dropped it.
  bool PostponeProbe(TimerKind kind);
  void Fire(TimerId timer);
  // `source` may be null. With `quiet`, the statement is not gossiped. True if a row changed.
  bool Apply(const StatementRef& statement, const MemberEntry* source, bool quiet);
  void OnMessages(MemberEntry& from, const std::vector<Message>& messages);
  void OnAck(MemberEntry& from, const Ack& ack);
  // Offers an input to each extension until `offer` returns true.
  template <typename Offer>
  void OfferToExtensions(Offer offer);
  void NotifyIfAccused(const Source& peer);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_ROUTER_H_
