#include "gossip/protocol/events/user_message_gate.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <variant>

namespace sotto {
namespace {

// Receivers allow this multiple of the sender's own limit, so that a healed partition or clock
// drift does not look like a flood.
constexpr int kReceiveRateMultiple = 4;
static_assert(kSendBudgets < kReceiveRateMultiple, "receivers count all budgets together");
// How far one message may advance the clock. One sender needs 2^30 messages to exhaust it.
constexpr uint64_t kLamportAheadMax = uint64_t{1} << 32;

}  // namespace

UserMessageGate::UserMessageGate(ProtocolContext& ctx, const Membership& members)
    : ctx_(ctx),
      members_(members),
      own_limit_(RateLimit::PerSecond(ctx.options.event_burst, ctx.options.events_per_s)),
      sender_rates_(ctx.options.event_burst * kReceiveRateMultiple,
                    ctx.options.events_per_s * kReceiveRateMultiple) {}

SayResult UserMessageGate::MaySend(const Said& message, size_t payload_bytes) const {
  if (!ctx_.self.IsParticipating()) return {.verdict = SayVerdict::kNotReady};
  // The payload must fit both its own limit and one packet.
  const size_t name_bytes = std::visit(
      [](const auto& m) {
        if constexpr (requires { m.name; }) return m.name.size();
        return size_t{0};
      },
      message);
  const bool is_answer = std::holds_alternative<SaidAnswer>(message);
  const size_t limit = is_answer ? kAnswerBytesMax : kUserEventBytesMax;
  const size_t packet = ctx_.options.packet_bytes_max;
  const size_t whole =
      SaidStatementBytesMax(message, ctx_.self.identity.cluster.size(), ctx_.self.name().size());
  const size_t fixed = whole - payload_bytes + kPacketOverheadBytes + kStatementFrameBytes;
  const size_t most =
      std::min(limit - std::min(limit, name_bytes), packet - std::min(packet, fixed));
  if (payload_bytes > most || fixed > packet) {
    return {.verdict = SayVerdict::kTooLarge, .payload_max = most};
  }
  if (is_answer) return {};
  const Duration wait =
      own_tokens_[static_cast<size_t>(BudgetOf(message))].Wait(ctx_.now, own_limit_);
  return {.verdict = wait > Duration() ? SayVerdict::kRateLimited : SayVerdict::kOk, .wait = wait};
}

uint64_t UserMessageGate::Tick(SendBudget budget) {
  own_tokens_[static_cast<size_t>(budget)].Spend(ctx_.now, own_limit_);
  return ++clock_;
}

StatementDraft UserMessageGate::Draft(StatementKind kind, Said message) const {
  return {.kind = kind,
          .subject = ctx_.self.name(),
          .incarnation = ctx_.self.incarnation,
          .said = std::make_shared<const Said>(std::move(message))};
}

bool UserMessageGate::IsAcceptable(const Statement& statement) const {
  return statement.said && statement.signer == statement.subject && IsSoundSaid(*statement.said) &&
         !ctx_.self.IsSilent();
}

bool UserMessageGate::AdvanceClock(uint64_t lamport) {
  if (lamport >= kLamportEnd || lamport > clock_ + kLamportAheadMax) {
    ++ctx_.counters.events_ahead;
    return false;
  }
  clock_ = std::max(clock_, lamport);
  return true;
}

bool UserMessageGate::Admit(const Statement& statement, uint64_t lamport) {
  if (!AdvanceClock(lamport)) return false;
  // A message beyond the rate is not delivered, forwarded or stored. That bounds a sender's cost.
  if (!sender_rates_.TakeToken(ctx_.now, statement.signer)) {
    ++ctx_.counters.events_rate_limited;
    return false;
  }
  return true;
}

bool UserMessageGate::IsFromPreviousRun(const Statement& statement) const {
  const MemberEntry* member = members_.Find(statement.signer);
  const Incarnation known = member == &members_.own()       ? ctx_.self.incarnation
                            : member && member->row.owner() ? member->row.owner()->incarnation
                                                            : Incarnation();
  return statement.incarnation.boot_number() < known.boot_number();
}

void UserMessageGate::StartFromContact(uint64_t lamport) {
  // The first contact that knows an event may set any time. Later ones have the usual limit.
  const bool first = event_start_ == 0;
  if (lamport >= kLamportEnd || (!first && lamport > clock_ + kLamportAheadMax)) return;
  event_start_ = std::max(event_start_, lamport);
  // Queries already address an announced node, so only those that it has seen count as old.
  query_start_ = std::max(query_start_, ctx_.self.announced ? std::min(lamport, clock_) : lamport);
  clock_ = std::max(clock_, lamport);
}

}  // namespace sotto
