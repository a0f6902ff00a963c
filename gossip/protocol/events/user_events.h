// The extension for user events. It sends them directly or by gossip, delivers each once, and
// fetches missed ones when the digests on acks differ (docs/internals/protocol.md, Events and
// queries). It reports those that it cannot fetch.
//
// Ownership: it owns the recent events. Threads: none.
// Errors: Prepare returns why an event is refused. A bad incoming event is counted.
#ifndef SOTTO_GOSSIP_PROTOCOL_EVENTS_USER_EVENTS_H_
#define SOTTO_GOSSIP_PROTOCOL_EVENTS_USER_EVENTS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "gossip/protocol/events/digest_watch.h"
#include "gossip/protocol/events/direct_delivery.h"
#include "gossip/protocol/events/event_gaps.h"
#include "gossip/protocol/events/event_store.h"
#include "gossip/protocol/events/user_message_gate.h"
#include "gossip/protocol/extension.h"

namespace sotto {

class UserEvents final : public Extension {
 public:
  UserEvents(const ExtensionHost& host, UserMessageGate& gate);

  Say Prepare(std::string_view name, std::string_view payload, bool coalesce);
  const UserEventStore& store() const { return store_; }
  // Earlier syncs may have dropped events whose sender's rule was missing.
  void OnRulesChanged() { digests_.RetryAll(); }
  // Applies the events that a sync brought. `clock` is the peer's Lamport time.
  void ApplyDelta(const Source& from, SyncSide side, std::span<const StatementRef> events,
                  uint64_t clock);
  // The parts of a packet that DirectEventIn has recognized.
  void OnDirectCopy(MemberEntry& from, const StatementRef& event, const DirectEvent& direct);
  // The attachment for a ping or ack, if it fits into `bytes`.
  std::optional<EventOffer> OfferFor(const MemberEntry& member, size_t bytes) const {
    return direct_.OfferFor(member, bytes);
  }

  bool OnStatement(const StatementRef& statement, const MemberEntry* source) override;
  bool OnSigned(const StatementRef& statement) override;
  bool OnMessage(const MemberEntry& from, const Message& message) override;
  void OnMemberChanged(std::string_view name, const MemberEntry* member) override;
  void OnTimer(uint32_t timer) override;
  void AddDigest(Ack& ack) const override;
  void OnAck(const MemberEntry& from, const Ack& ack) override;
  void OnSyncFinished(SyncReason reason, SyncOutcome outcome) override;
  void OnResumed() override;
  void OnUntrusted(std::span<const Hash256> certificates) override;

 private:
  enum Timer : uint32_t { kSyncTimer, kCoalesceTimer, kGapTimer, kDirectTimer };
  // kHistory is an event that was sent before this node joined.
  enum class Origin : uint8_t { kOwn, kPeer, kHistory };
  struct RunningSync {
    DigestWatch::Due with;
    uint64_t digest_before = 0;
  };

  // True if the event was new and is stored. `direct` is set for a copy from its sender.
  bool Receive(const StatementRef& statement, Origin origin, const DirectEvent* direct = nullptr);
  void Deliver(const Statement& statement, Origin origin);
  bool IsHistory(Origin origin) const;
  void ReportGaps();
  void ReportMissed(std::string detail);
  void OnStoreChanged();
  void ArmSync();
  void StartSync();

  ExtensionHost host_;
  UserMessageGate& gate_;
  UserEventStore store_;
  DirectDelivery direct_;
  EventGaps gaps_;
  EventCoalescer coalescer_;
  DigestWatch digests_;
  bool must_sync_ = false;  // digests may have expired while this node was paused or isolated
  std::optional<RunningSync> sync_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_EVENTS_USER_EVENTS_H_
