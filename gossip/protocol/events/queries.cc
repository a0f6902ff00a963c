#include "gossip/protocol/events/queries.h"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <variant>
#include <vector>

#include "gossip/base/check.h"
#include "gossip/protocol/events/answer_pace.h"
#include "gossip/protocol/fixed_point.h"
#include "gossip/protocol/permissions.h"
#include "gossip/protocol/reach.h"
#include "gossip/protocol/reply_wait.h"

namespace sotto {
namespace {

constexpr int kTimeoutRounds = 16;
// After this many rounds, a member that has not replied has probably missed the query.
constexpr int kResendRounds = 4;
constexpr int kRelayBurst = 32;
constexpr int kRelaysPerS = 16;
// One answer can arrive directly and through five relays.
constexpr int kReceiptBurst = 128;
constexpr int kReceiptsPerS = 64;

Reach ReachOf(const MemberEntry& member) {
  constexpr uint8_t kRecentProbes = 3;
  if (member.probes_since_datagram <= kRecentProbes) return Reach::kDatagram;
  if (member.first_probe != MemberEntry::FirstProbe::kEnded) return Reach::kNotAsked;
  return member.probes_since_stream <= kRecentProbes ? Reach::kStream : Reach::kNothing;
}

std::string AnswerReach(const Membership& members) {
  std::vector<std::string> names;
  std::vector<Reach> reach;
  for (const auto& member : members.rows()) {
    const bool is_own = member.get() == &members.own();
    if (!is_own && !member->IsLiving()) continue;
    names.push_back(member->name);
    reach.push_back(is_own ? Reach::kDatagram : ReachOf(*member));
  }
  return EncodeReach(names, reach);
}

// The function that answers a query which the core handles itself, or null.
using BuiltInQuery = std::string (*)(const Membership&);
BuiltInQuery FindBuiltInQuery(std::string_view name) {
  if (name == "_sotto/ping") return [](const Membership&) { return std::string(); };
  if (name == "_sotto/reach") return AnswerReach;
  return nullptr;
}

// A CA replacement sends each member one certificate. Gossip would carry every certificate to every
// member, so a large cluster gossips only those that a direct datagram has failed to deliver.
bool IsSentDirectly(const SaidQuery& query, const Membership& members) {
  return query.name == kCertificateQueryName && query.filter.names.size() == 1 &&
         members.LivingCount() > kUnpacedMembersMax;
}

// A late user query would run a command whose result nobody sees, and a late key query would give
// an outdated order. The other internal queries carry revocations and gap notices, which stay true.
bool ExpiresWithTimeout(const SaidQuery& query) {
  return !IsInternalName(query.name) || query.name == kKeysQueryName;
}

}  // namespace

Queries::Queries(const ExtensionHost& host, UserMessageGate& gate)
    : host_(host),
      gate_(gate),
      relay_rates_(kRelayBurst, kRelaysPerS),
      receipt_rates_(kReceiptBurst, kReceiptsPerS) {}

bool Queries::OnStatement(const StatementRef& statement, const MemberEntry* source) {
  if (!gate_.IsAcceptable(*statement)) return false;
  if (std::holds_alternative<SaidQuery>(*statement->said)) {
    OnQuery(statement, source);
  } else if (std::holds_alternative<SaidAnswer>(*statement->said)) {
    OnAnswer(statement, source);
  } else {
    return false;
  }
  return true;
}

bool Queries::OnSigned(const StatementRef& statement) {
  const bool is_query = statement->kind == StatementKind::kQuery;
  if (!is_query && statement->kind != StatementKind::kAnswer) return false;
  SOTTO_CHECK(statement->said != nullptr);
  if (is_query) {
    OnQuerySigned(statement);
  } else {
    OnAnswerSigned(statement);
  }
  return true;
}

bool Queries::OnMessage(const MemberEntry& from, const Message& message) {
  const auto* receipt = std::get_if<AnswerReceipt>(&message);
  if (!receipt) return false;
  outbox_.Confirm(receipt->answer, from.name);
  SendAnswers();
  return true;
}

void Queries::OnMemberChanged(std::string_view name, const MemberEntry* member) {
  if (!member || !member->IsLiving()) fallback_.DropRoute(name);
}

void Queries::OnTimer(uint32_t timer) {
  if (timer == kAnswerTimer) return SendAnswers();
  ResendQueries();
  fallback_.RunDueSearches();
  EndQueries();
}

// In a partition, a node with few reachable members never uses up a query's transmissions. Without
// an expiry time, it would deliver the query when the partition heals.
void Queries::Gossip(const StatementRef& statement) {
  const auto& query = std::get<SaidQuery>(*statement->said);
  const Instant deadline = host_.now() + Duration::Millis(query.timeout_ms);
  host_.Broadcast(statement, ExpiresWithTimeout(query) ? deadline : Instant::Never());
}

// ---- this node's queries ------------------------------------------------------------------------

Duration Queries::GossipTime(int rounds) const {
  return host_.options().gossip_interval * (rounds * DecimalDigits(host_.members().LivingCount()));
}

Say Queries::PrepareQuery(const QueryRequest& request) {
  const Duration usual =
      ReplyWait(GossipTime(kTimeoutRounds), host_.members().LongestRoundTrip(), kNewStreamTrips);
  const Duration timeout = request.timeout == Duration() ? usual : request.timeout;
  const bool valid = IsValidSaidName(request.name) && IsValidFilter(request.filter) &&
                     timeout >= Duration::Millis(1) &&
                     timeout <= Duration::Millis(kQueryTimeoutMsMax) && request.relays >= 0 &&
                     request.relays <= kQueryRelaysMax;
  if (!valid) return {{SayVerdict::kInvalid}, {}};
  const bool known = FindBuiltInQuery(request.name) || IsShellQuery(request.name);
  if (IsInternalName(request.name) && !known) return {{SayVerdict::kReserved}, {}};
  SaidQuery query{request.name,
                  request.payload,
                  gate_.clock() + 1,
                  static_cast<uint32_t>(timeout.millis()),
                  request.filter,
                  request.acks,
                  static_cast<uint8_t>(request.relays)};
  const SayResult may = gate_.MaySend(query, request.payload.size());
  if (may.verdict != SayVerdict::kOk) return {may, {}};
  const SendBudget budget = BudgetOf(query);
  if (own_.IsFull(budget)) return {{SayVerdict::kTooMany}, {}};
  query.lamport = gate_.Tick(budget);
  return {{}, gate_.Draft(StatementKind::kQuery, std::move(query))};
}

void Queries::OnQuerySigned(const StatementRef& statement) {
  const auto& query = std::get<SaidQuery>(*statement->said);
  const LocalState& self = host_.self();
  ++host_.counters().queries_sent;
  std::vector<std::string> expected;
  for (const MemberEntry* member : host_.members().living()) {
    if (Matches(query.filter, member->name, member->alive->alive->tags)) {
      expected.emplace_back(member->name);
    }
  }
  const bool matches_self = Matches(query.filter, self.name(), self.alive->alive->tags);
  if (matches_self) expected.push_back(self.name());
  const Instant ends_at = host_.now() + Duration::Millis(query.timeout_ms);
  own_.Open(host_.now(), statement, std::move(expected), ends_at,
            ReplyWait(GossipTime(kResendRounds), host_.members().LongestRoundTrip()));
  if (!IsSentDirectly(query, host_.members())) {
    Gossip(statement);
  } else if (MemberEntry* receiver = host_.members().FindOther(query.filter.names.front())) {
    host_.Send(*receiver, statement);
  }
  fallback_.OnQuerySent(statement, ends_at);
  if (matches_self) Deliver(statement, ends_at);
  EndQueries();
}

void Queries::OnReply(std::string_view from, SaidAnswer answer) {
  Hash256 id;
  switch (own_.Hear(answer.query, from, answer.is_ack, &id, answer.unhandled)) {
    case OwnQueries::Heard::kLate:
      ++host_.counters().replies_late;
      return;
    case OwnQueries::Heard::kUnasked:
      ++host_.counters().replies_unasked;
      return;
    case OwnQueries::Heard::kDuplicate:
      ++host_.counters().replies_duplicate;
      return;
    case OwnQueries::Heard::kAck:
    case OwnQueries::Heard::kAnswer:
      break;
  }
  ++host_.counters().replies_heard;
  host_.Output(QueryReplied{
      id, {std::string(from), answer.is_ack, std::move(answer.payload), answer.unhandled}});
  EndQueries();
}

void Queries::ResendQueries() {
  for (const OwnQueries::Again& again : own_.TakeAgain(host_.now())) {
    for (const std::string& name : again.silent) {
      MemberEntry* member = host_.members().FindLiving(name);
      if (!member) continue;
      ++host_.counters().queries_resent;
      host_.Send(*member, again.query);
    }
    // The direct link may be down, so relays broadcast the query again.
    const auto& query = std::get<SaidQuery>(*again.query->said);
    host_.SendToSome(query.relays, nullptr, again.query);
    if (IsSentDirectly(query, host_.members())) Gossip(again.query);
  }
}

void Queries::EndQueries() {
  for (OwnQueries::Ended& ended : own_.TakeEnded(host_.now())) {
    fallback_.OnQueryEnded(ended);
    host_.Output(QueryEnded{ended.id, std::move(ended.summary)});
  }
  host_.Arm(kQueryTimer, std::min(own_.NextDue(), fallback_.NextDue()));
}

// ---- other members' queries ---------------------------------------------------------------------

void Queries::OnQuery(const StatementRef& statement, const MemberEntry* source) {
  const LocalState& self = host_.self();
  if (statement->signer == self.name()) return;
  if (!IsPermitted(host_.rules(), *statement)) {
    ++host_.counters().forbidden;
    return;
  }
  const auto& query = std::get<SaidQuery>(*statement->said);
  if (query.lamport <= gate_.query_start() || gate_.IsFromPreviousRun(*statement)) {
    ++host_.counters().queries_old;
    return;
  }
  if (!received_.Admit(*statement)) {
    ++host_.counters().queries_old;
    // The origin resends a query when some member has not replied.
    const bool is_resent = query.relays > 0 && source && source->name == statement->signer;
    if (is_resent && relay_rates_.TakeToken(host_.now(), statement->signer)) {
      Gossip(statement);
    }
    return;
  }
  if (!gate_.Admit(*statement, query.lamport)) return;
  if (!IsSentDirectly(query, host_.members()) || query.filter.names.front() != self.name()) {
    Gossip(statement);
  }
  if (self.IsParticipating() && Matches(query.filter, self.name(), self.alive->alive->tags)) {
    Deliver(statement, host_.now() + Duration::Millis(query.timeout_ms));
  }
}

void Queries::Deliver(const StatementRef& statement, Instant deadline) {
  const auto& query = std::get<SaidQuery>(*statement->said);
  if (!received_.Keep(host_.now(), statement, deadline)) {
    ++host_.counters().events_rate_limited;
    return;
  }
  ++host_.counters().queries_delivered;
  if (IsInternalName(query.name) && !IsShellQuery(query.name)) {
    // A built-in query of a newer release gets an empty answer.
    const BuiltInQuery answer = FindBuiltInQuery(query.name);
    const Say say = PrepareAnswer(statement->hash, answer ? answer(host_.members()) : "");
    if (say.draft) host_.Output(SignStatement{*say.draft});
    return;
  }
  const bool acks = query.acks && !IsShellQuery(query.name);
  SaidAnswer ack{KeyOfQuery(statement->hash), statement->signer, true, {}};
  if (acks && statement->signer == host_.self().name()) {
    OnReply(statement->signer, std::move(ack));
  } else if (acks) {
    host_.Output(SignStatement{gate_.Draft(StatementKind::kAnswer, std::move(ack))});
  }
  host_.Output(DeliverQuery{{statement->signer, query.name, query.payload, statement->hash,
                             deadline, host_.rules().RuleOf(statement->group) != nullptr}});
}

// ---- answers ------------------------------------------------------------------------------------

Say Queries::PrepareAnswer(const Hash256& query, std::optional<std::string_view> payload) {
  const QueryKey key = KeyOfQuery(query);
  HeardQueries::Open* open = received_.Find(host_.now(), key);
  if (!open || open->answered) return {{SayVerdict::kUnknown}, {}};
  SaidAnswer answer{key, open->query->signer, false, std::string(payload.value_or("")), !payload};
  const SayResult may = gate_.MaySend(answer, answer.payload.size());
  if (may.verdict != SayVerdict::kOk) return {may, {}};
  open->answered = true;
  if (answer.origin == host_.self().name()) {
    received_.Close(key);
    OnReply(host_.self().name(), std::move(answer));
    return {};
  }
  return {{}, gate_.Draft(StatementKind::kAnswer, std::move(answer))};
}

void Queries::OnAnswerSigned(const StatementRef& statement) {
  const auto& answer = std::get<SaidAnswer>(*statement->said);
  const HeardQueries::Open* open = received_.Find(host_.now(), answer.query);
  if (!open) return;
  const auto& query = std::get<SaidQuery>(*open->query->said);
  const Instant arrived = open->deadline - Duration::Millis(query.timeout_ms);
  const Duration delay = AnswerDelay(query, host_.members().LivingCount(), *host_.self().alive);
  const Duration round_trip = host_.members().RoundTripTo(host_.members().Find(answer.origin));
  outbox_.Add(std::max(host_.now(), arrived + delay), statement, query.relays, open->deadline,
              ReplyWait(AnswerRetryAfter(query, host_.options().probe_timeout), round_trip));
  if (!answer.is_ack) received_.Close(answer.query);
  SendAnswers();
}

void Queries::SendAnswers() {
  for (const AnswerOutbox::Due& due : outbox_.TakeDue(host_.now())) {
    MemberEntry* origin = host_.members().Find(due.origin);
    if (origin && !origin->IsLiving()) {
      outbox_.DropOf(due.origin);
      continue;
    }
    ++(due.sends == 1 ? host_.counters().answers_sent : host_.counters().answers_resent);
    if (origin) host_.Send(*origin, due.answer);
    host_.SendToSome(static_cast<size_t>(due.relays), origin, due.answer);
  }
  host_.Arm(kAnswerTimer, outbox_.NextDue());
}

void Queries::OnAnswer(const StatementRef& statement, const MemberEntry* source) {
  const auto& answer = std::get<SaidAnswer>(*statement->said);
  if (answer.origin == host_.self().name()) {
    // A late or duplicate answer also gets a receipt, so that its sender stops.
    MemberEntry* sender = host_.members().FindOther(statement->signer);
    if (sender && receipt_rates_.TakeToken(host_.now(), sender->name)) {
      host_.Send(*sender, AnswerReceipt{PrefixOf(statement->hash)});
    }
    if (sender && sender == source) fallback_.DropRoute(sender->name);
    return OnReply(statement->signer, answer);
  }
  // Only an answer that came from its signer is relayed, so it travels one hop at most.
  MemberEntry* origin = host_.members().FindLiving(answer.origin);
  if (!source || source->name != statement->signer || !origin ||
      !relay_rates_.TakeToken(host_.now(), source->name)) {
    ++host_.counters().ignored;
    return;
  }
  ++host_.counters().answers_relayed;
  host_.Send(*origin, statement);
}

// ---- queries over streams -----------------------------------------------------------------------

StreamQueryStep Queries::OnStreamQuery(std::string_view peer, const StatementRef& query,
                                       std::string_view member) {
  if (!IsAgentQuery(*query) || !gate_.IsAcceptable(*query)) {
    ++host_.counters().ignored;
    return {};
  }
  if (member == host_.self().name()) {
    OnQuery(query, nullptr);
    return {.is_pending = true};
  }
  // Only a query that came from its signer is relayed, so it passes one relay at most.
  const MemberEntry* target = host_.members().FindLiving(member);
  if (query->signer != peer || !target || !relay_rates_.TakeToken(host_.now(), peer)) {
    ++host_.counters().ignored;
    return {};
  }
  return {.relay_to = target->alive};
}

StreamQueryStep Queries::PollStreamQuery(const Hash256& query) {
  const QueryKey key = KeyOfQuery(query);
  return {.is_pending = received_.Find(host_.now(), key) != nullptr, .answer = outbox_.Find(key)};
}

// No receipt is sent. The member then still sends its datagram, which shows whether UDP works.
void Queries::OnStreamAnswer(std::string_view peer, const StatementRef& statement, uint64_t clock) {
  // Without gossip this node's clock falls behind, and a new member takes its queries for old ones.
  // The step is small, because the other members reject a clock that is far ahead of theirs.
  constexpr uint64_t kClockStepMax = 1 << 16;
  gate_.AdvanceClock(std::min(clock, gate_.clock() + kClockStepMax));
  if (!statement) return;
  const auto* answer = std::get_if<SaidAnswer>(statement->said.get());
  if (!answer || !gate_.IsAcceptable(*statement) || answer->origin != host_.self().name()) {
    ++host_.counters().ignored;
    return;
  }
  fallback_.OnStreamAnswer(statement->signer, peer);
  OnReply(statement->signer, *answer);
}

}  // namespace sotto
