// The rules that user events and queries share: one Lamport clock, the size limits and the rate
// limits (docs/internals/protocol.md, Events and queries).
//
// Ownership: it owns the clock and the token buckets. Threads: none.
// Errors: a refused message returns its reason, or is counted.
#ifndef SOTTO_GOSSIP_PROTOCOL_EVENTS_USER_MESSAGE_GATE_H_
#define SOTTO_GOSSIP_PROTOCOL_EVENTS_USER_MESSAGE_GATE_H_

#include <array>
#include <cstddef>
#include <cstdint>

#include "gossip/base/rate_limit.h"
#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/signer_record.h"
#include "gossip/protocol/events/send_budget.h"
#include "gossip/protocol/membership/membership.h"
#include "sotto/said.h"

namespace sotto {

class UserMessageGate {
 public:
  UserMessageGate(ProtocolContext& ctx, const Membership& members);

  // ---- sending
  // Whether this node may send the message now. Answers have no rate limit.
  SayResult MaySend(const Said& message, size_t payload_bytes) const;
  // Takes a token from the budget and returns the next Lamport time.
  uint64_t Tick(SendBudget budget);
  StatementDraft Draft(StatementKind kind, Said message) const;

  // ---- receiving
  bool IsAcceptable(const Statement& statement) const;
  // Advances the clock and takes one of the signer's tokens. False if the message must be dropped.
  bool Admit(const Statement& statement, uint64_t lamport);
  // Whether a previous run of its sender signed the statement.
  bool IsFromPreviousRun(const Statement& statement) const;

  // ---- the clock
  uint64_t clock() const { return clock_; }
  // Events and queries up to these times were sent before this node joined.
  uint64_t event_start() const { return event_start_; }
  uint64_t query_start() const { return query_start_; }
  // False if the time is too far ahead.
  bool AdvanceClock(uint64_t lamport);
  // A contact reported the cluster's clock.
  void StartFromContact(uint64_t lamport);
  // No contact did, so the newest signed event marks the start.
  void StartFromEvents(uint64_t lamport) { event_start_ = query_start_ = lamport; }

 private:
  ProtocolContext& ctx_;
  const Membership& members_;
  const RateLimit own_limit_;
  std::array<TokenBucket, kSendBudgets> own_tokens_;
  SignerRecords sender_rates_;
  uint64_t clock_ = 0;
  uint64_t event_start_ = 0;
  uint64_t query_start_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_EVENTS_USER_MESSAGE_GATE_H_
