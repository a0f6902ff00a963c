#include "gossip/node/stream/sync_session.h"

#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "crypto/secure_random.h"
#include "gossip/base/clock.h"
#include "gossip/node/joiner.h"
#include "gossip/node/stream/sync_events.h"
#include "gossip/node/stream/sync_state.h"
#include "gossip/node/stream/sync_tables.h"
#include "gossip/wire/wire.h"
#include "sotto/coded_error.h"

namespace sotto {

namespace asio = boost::asio;
using asio::awaitable;
using asio::ip::tcp;

namespace {

constexpr uint32_t kBusyRetryMs = 1'000;
// How long one that comes in a rush waits for its turn, rather than dial again.
constexpr std::chrono::milliseconds kTurnWait{3'000};
constexpr std::chrono::milliseconds kTurnLook{50};
// In a mass join, a connection waits in the contact's listen queue. A redial would go to its end.
constexpr std::chrono::seconds kJoinHandshakeTimeout{10};

std::optional<EndedProcesses> TakeEndedFor(Conversation& talk) {
  std::optional<EndedProcesses> ended =
      talk.context().protocol().TakeEndedProcesses(SteadyNow(), talk.peer());
  talk.context().RunActions();
  return ended;
}

void ApplyEnded(Conversation& talk, const std::optional<EndedProcesses>& ended) {
  if (!ended) return;
  talk.context().protocol().HandleEndedProcesses(SteadyNow(), talk.peer(), *ended);
  talk.context().RunActions();
}

awaitable<std::optional<StreamAck>> AwaitAck(std::shared_ptr<Conversation> talk, uint64_t nonce) {
  StreamMessage ping = StreamPing{nonce, TakeEndedFor(*talk)};
  const absl::Status status = co_await talk->Send(std::move(ping));
  if (!status.ok()) co_return std::nullopt;
  const absl::StatusOr<StreamMessage> answer = co_await talk->Next();
  const StreamAck* ack = answer.ok() ? std::get_if<StreamAck>(&*answer) : nullptr;
  if (ack == nullptr || ack->nonce != nonce) co_return std::nullopt;
  ApplyEnded(*talk, ack->ended);
  co_return *ack;
}

awaitable<absl::Status> ApplyStatements(std::shared_ptr<Conversation> talk, StreamStatements told) {
  absl::StatusOr<std::vector<StatementRef>> verified =
      co_await talk->Resolve(std::move(told.statements));
  if (!verified.ok()) co_return verified.status();
  SyncTable table;
  table.statements = *std::move(verified);
  talk->context().protocol().HandleSyncTable(SteadyNow(), talk->peer(), table);
  talk->context().RunActions();
  co_return absl::OkStatus();
}

// Gives a suspect its accusation and fetches the refutation, because its datagrams may be lost.
awaitable<void> FetchRefutation(std::shared_ptr<Conversation> talk) {
  NodeContext& context = talk->context();
  StreamStatements accusations{RawOf(context.protocol().AccusationsForStream(talk->peer().name))};
  if (accusations.statements.empty()) co_return;
  StreamMessage told = std::move(accusations);
  absl::Status status = co_await talk->Send(std::move(told));
  if (!status.ok()) co_return;
  WantStatement want;
  want.name = talk->peer().name;
  StreamMessage request = std::move(want);
  status = co_await talk->Send(std::move(request));
  if (!status.ok()) co_return;
  absl::StatusOr<StreamMessage> answer = co_await talk->Next();
  auto* reply = answer.ok() ? std::get_if<StreamStatements>(&*answer) : nullptr;
  if (reply != nullptr) status = co_await ApplyStatements(talk, std::move(*reply));
}

awaitable<SyncResult> SyncAsClient(std::shared_ptr<Conversation> talk, SyncReason reason,
                                   bool by_ids, bool is_first_round) {
  NodeContext& context = talk->context();
  talk->set_first_round(is_first_round);
  SyncResult result;
  result.answered = true;
  result.peer = talk->peer();
  if (talk->is_self()) {
    result.outcome = SyncOutcome::kSelf;
    co_return result;
  }
  // Who runs under our own name is told to the core, once it has shown that it holds the key as
  // well: a stolen certificate must not silence a node. Nothing more is said to it.
  if (reason == SyncReason::kTwin || talk->peer().name == context.name()) {
    const std::optional<StreamAck> ack = co_await AwaitAck(talk, RandomSeed64().value_or(1));
    result.answered = ack.has_value();
    if (result.answered) result.outcome = SyncOutcome::kEqual;
    co_return result;
  }
  result.outcome = SyncOutcome::kUnreachable;
  if (reason == SyncReason::kEvents) {
    result.status = co_await ExchangeEvents(talk);
    if (result.status.ok()) result.outcome = SyncOutcome::kEqual;
    co_return result;
  }
  if (reason == SyncReason::kState) {
    result.status = co_await ExchangeState(talk);
    if (result.status.ok()) result.outcome = SyncOutcome::kEqual;
    co_return result;
  }
  SyncRequest request;
  request.set_hash = context.protocol().set_hash();
  request.reason = reason;
  request.by_ids = by_ids;
  StreamMessage message = request;
  result.status = co_await talk->Send(std::move(message));
  if (!result.status.ok()) co_return result;
  absl::StatusOr<StreamMessage> answer = co_await talk->Next();
  if (!answer.ok()) {
    result.status = answer.status();
    co_return result;
  }
  if (const auto* busy = std::get_if<StreamBusy>(&*answer)) {
    result.outcome = SyncOutcome::kBusy;
    result.status = talk->BusyError(*busy);
  } else if (const auto* equal = std::get_if<SyncEqual>(&*answer)) {
    result.status = co_await CompareEvents(talk, *equal);
    if (result.status.ok()) result.outcome = SyncOutcome::kEqual;
  } else if (auto* rows = std::get_if<SyncRows>(&*answer)) {
    result.status = co_await ExchangeTables(talk, std::move(*rows));
    if (result.status.ok()) result.outcome = SyncOutcome::kMerged;
  } else {
    result.status = talk->Malformed("sent an invalid reply to a member list sync");
  }
  co_return result;
}

// A new connection helps only if the kept one was lost.
bool IsConnectionLost(const absl::Status& status) {
  const std::string code = ErrorCode(status);
  return code == codes::kStreamClosed || code == codes::kStreamFailed ||
         code == codes::kTlsPeerClosed;
}

// Keeps a joining node's stream for its next sync, and closes any other.
awaitable<void> EndSync(std::shared_ptr<Conversation> talk, SyncOutcome outcome,
                        KeptStreams* kept) {
  bool keeps = kept != nullptr && Succeeded(outcome) && talk->peer().name != talk->context().name();
  if (keeps && outcome != SyncOutcome::kMerged) {  // a merge has sent it already
    StreamMessage done = SyncDone{};
    const absl::Status sent = co_await talk->Send(std::move(done));
    keeps = sent.ok();
  }
  if (keeps) {
    kept->Keep(talk);
  } else {
    co_await Finish(talk);
  }
}

void ReportSync(NodeContext& context, const SyncResult& result, SyncReason reason,
                const std::string& target, const std::string& tls,
                std::chrono::steady_clock::time_point begun) {
  NodeStats& stats = context.stats();
  const bool merged = result.outcome == SyncOutcome::kMerged;
  const bool equal = result.outcome == SyncOutcome::kEqual;
  stats.syncs_merged += merged;
  stats.syncs_equal += equal;
  stats.syncs_busy += result.outcome == SyncOutcome::kBusy;
  if (result.outcome == SyncOutcome::kSelf) return;
  stats.syncs_failed += !merged && !equal && result.outcome != SyncOutcome::kBusy;
  const SyncReport report{reason, result.answered ? result.peer.name : target, merged || equal,
                          std::string(result.status.message())};
  context.OnSync(report);
  LogFields fields = {{"peer", report.peer}, {"reason", std::string(ToString(reason))}};
  if (!tls.empty()) fields.emplace_back("tls", tls);
  if (report.has_succeeded) {
    const auto took = std::chrono::steady_clock::now() - begun;
    fields.emplace_back("result", merged ? "merged" : "equal");
    fields.emplace_back(
        "ms", absl::StrCat(std::chrono::duration_cast<std::chrono::milliseconds>(took).count()));
    const LogLevel level = reason == SyncReason::kState ? LogLevel::kDebug : LogLevel::kInfo;
    context.reporter().Log(level, "sync", std::move(fields));
  } else {
    fields.emplace_back("code", ErrorCode(result.status));
    fields.emplace_back("error", report.error);
    const bool no = result.outcome == SyncOutcome::kRefused;
    context.reporter().Log(no ? LogLevel::kWarn : LogLevel::kInfo,
                           no ? "sync_refused" : "sync_failed", std::move(fields));
  }
}

}  // namespace

// ---- the client's side --------------------------------------------------------------------------

awaitable<SyncResult> RunSync(SessionPartsRef parts, StreamTarget target, SyncReason reason,
                              bool by_ids, KeptStreams* kept) {
  const auto begun = std::chrono::steady_clock::now();
  const bool is_join = reason == SyncReason::kJoin || reason == SyncReason::kJoinAgain;
  const bool is_first_round = !parts->context.protocol().standing().announced;
  // Other syncs may need keys or evictions, which are exchanged only when a stream opens.
  const bool may_reuse = reason == SyncReason::kJoinAgain || reason == SyncReason::kState;
  SyncResult result;
  std::shared_ptr<Conversation> talk;
  if (kept != nullptr && may_reuse) talk = kept->Take(target.process);
  if (talk) {
    result = co_await SyncAsClient(talk, reason, by_ids, is_first_round);
    if (IsConnectionLost(result.status)) {
      talk->channel().Close();
      co_await Finish(talk);
      talk.reset();
      result = SyncResult();
    }
  }
  if (!talk && !parts->context.stopped()) {
    if (is_join) target.handshake_timeout = kJoinHandshakeTimeout;
    if (!is_join) kept = nullptr;
    talk = co_await Dial(parts, target, &result.status);
    if (talk) result = co_await SyncAsClient(talk, reason, by_ids, is_first_round);
  }
  std::string tls;
  if (talk) {
    tls = talk->channel().tls_description();
    co_await EndSync(talk, result.outcome, kept);
  } else if (IsRefusal(result.status)) {
    result.outcome = SyncOutcome::kRefused;
  }
  ReportSync(parts->context, result, reason, target.text, tls, begun);
  co_return result;
}

awaitable<StreamPingResult> RunStreamPing(
    SessionPartsRef parts, StreamTarget target, uint64_t nonce,
    std::function<void(const Source&, const StreamAck&)> on_ack) {
  absl::Status status;
  StreamPingResult result;
  std::shared_ptr<Conversation> talk = co_await Dial(parts, target, &status);
  if (!talk) {
    const std::string code = ErrorCode(status);
    result.unsent = code == codes::kDialUnsent || code == codes::kDialNoAddress;
    co_return result;
  }
  const Instant sent_at = SteadyNow();
  std::optional<StreamAck> ack;
  if (!talk->is_self()) ack = co_await AwaitAck(talk, nonce);
  if (ack) {
    result.rtt = SteadyNow() - sent_at;
    result.tls_group = talk->channel().tls_group();
  }
  if (ack && on_ack) {
    on_ack(talk->peer(), *ack);
    co_await FetchRefutation(talk);
  }
  co_await Finish(talk);
  co_return result;
}

awaitable<void> RunCertificateFetch(SessionPartsRef parts, StreamTarget target,
                                    std::vector<Hash256> hashes) {
  absl::Status status;
  std::shared_ptr<Conversation> talk = co_await Dial(parts, target, &status);
  if (!talk) co_return;
  if (!talk->is_self()) {
    status = co_await talk->FetchCertificates(std::move(hashes));
    parts->context.RunActions();
  }
  co_await Finish(talk);
}

// ---- the server's side --------------------------------------------------------------------------

namespace {

awaitable<StreamAdmission::Place> AwaitSync(std::shared_ptr<Conversation> talk,
                                            StreamAdmission* admission) {
  StreamAdmission::Place place = admission->AdmitSync(talk->peer().name);
  asio::steady_timer pause(co_await asio::this_coro::executor);
  for (auto waited = kTurnLook; !place && waited <= kTurnWait; waited += kTurnLook) {
    pause.expires_after(kTurnLook);
    boost::system::error_code ec;
    co_await pause.async_wait(asio::redirect_error(asio::use_awaitable, ec));
    if (ec || !talk->channel().is_open()) break;
    place = admission->AdmitSync(talk->peer().name);
  }
  co_return place;
}

// Answers one request. OK to go on.
awaitable<absl::Status> Answer(std::shared_ptr<Conversation> talk, StreamMessage message,
                               StreamAdmission* admission, StreamAdmission::Place* sync_place,
                               bool is_first_sync) {
  NodeContext& context = talk->context();
  Protocol& protocol = context.protocol();
  const auto* request = std::get_if<SyncRequest>(&message);
  const auto* ids = std::get_if<EventIds>(&message);
  auto* state = std::get_if<StateRows>(&message);
  const bool begins_sync = request != nullptr || ids != nullptr || state != nullptr;
  if (begins_sync && !*sync_place) {
    *sync_place = co_await AwaitSync(talk, admission);
    if (!*sync_place) {
      StreamMessage busy = StreamBusy{kBusyRetryMs};
      co_return co_await talk->Send(std::move(busy));
    }
    const bool is_join = request != nullptr && request->reason == SyncReason::kJoin;
    if (is_join && is_first_sync) talk->cipher().ExpectHello();
  }
  if (request != nullptr) {
    talk->channel().LimitMessages(kStreamMessageBytesMax);
    if (request->set_hash == protocol.set_hash()) {
      StreamMessage equal = SyncEqual{protocol.event_digest(), protocol.event_clock()};
      co_return co_await talk->Send(std::move(equal));
    }
    co_return co_await AnswerWithTable(talk, request->by_ids);
  }
  if (auto* rows = std::get_if<SyncRows>(&message)) {
    if (!*sync_place) co_return absl::CancelledError();
    co_return co_await AnswerTable(talk, std::move(*rows));
  }
  if (ids != nullptr) co_return co_await AnswerEventIds(talk, *ids);
  if (state != nullptr) co_return co_await AnswerStateRows(talk, std::move(*state));
  if (auto* events = std::get_if<EventRows>(&message)) {
    if (!*sync_place) co_return absl::CancelledError();
    co_return co_await AnswerEventRows(talk, std::move(*events));
  }
  if (auto* told = std::get_if<StreamStatements>(&message)) {
    co_return co_await ApplyStatements(talk, std::move(*told));
  }
  if (const auto* ping = std::get_if<StreamPing>(&message)) {
    ApplyEnded(*talk, ping->ended);
    StreamMessage ack = StreamAck{ping->nonce, protocol.MakeAck(ping->nonce), TakeEndedFor(*talk)};
    co_return co_await talk->Send(std::move(ack));
  }
  if (const auto* want = std::get_if<WantStatement>(&message)) {
    StreamStatements statements;
    const std::optional<MemberInfo> member = protocol.Find(want->name);
    if (member && member->owner) statements.statements.push_back(member->owner->bytes);
    StreamMessage answer = std::move(statements);
    co_return co_await talk->Send(std::move(answer));
  }
  co_return absl::CancelledError();  // an unexpected message ends the stream
}

// Answers requests until the stream ends. True if the bus has taken the stream over.
awaitable<bool> AnswerAll(std::shared_ptr<Conversation> talk, BusStreams* bus,
                          QueryStreams* queries, StreamAdmission* admission) {
  StreamAdmission::Place sync_place;
  StreamAdmission::Place idle_place;
  bool is_first_sync = true;
  while (true) {
    absl::StatusOr<StreamMessage> message = co_await talk->Next();
    if (!message.ok()) co_return false;
    if (idle_place && !talk->IsStillTrusted(UnixSeconds())) co_return false;
    idle_place = StreamAdmission::Place();
    if (const auto* open = std::get_if<BusOpen>(&*message)) {
      co_return co_await bus->Adopt(talk, open->session);
    }
    if (const auto* query = std::get_if<StreamQuery>(&*message)) {
      const absl::Status served = co_await queries->Serve(talk, *query);
      if (!served.ok()) co_return false;
      continue;
    }
    if (std::holds_alternative<SyncDone>(*message)) {
      // A client that has the same events as this node sends none.
      if (sync_place) talk->joiner().OnEventsCompared({}, /*is_first_round=*/false);
      // A joining node may sync again on this stream.
      if (sync_place) idle_place = admission->AdmitIdle(talk->peer().name);
      if (!idle_place) co_return false;
      sync_place = StreamAdmission::Place();
      is_first_sync = false;
      talk->channel().LimitMessages(kStreamRequestBytesMax);
      talk->CountTraffic();
      continue;
    }
    const absl::Status status =
        co_await Answer(talk, *std::move(message), admission, &sync_place, is_first_sync);
    if (!status.ok()) co_return false;
  }
}

}  // namespace

awaitable<void> ServeStream(SessionPartsRef parts, BusStreams* bus, QueryStreams* queries,
                            tcp::socket socket, std::shared_ptr<StreamAdmission> admission,
                            std::shared_ptr<StreamAdmission::Place> place) {
  ++parts->context.stats().tls_accepted;
  auto channel = StreamChannel::Create(std::move(socket), parts->trust.tls(), true, std::string());
  parts->trust.TrackStream(channel);
  const std::string remote = AddressText(channel->remote());
  auto talk = std::make_shared<Conversation>(parts, channel, true);
  absl::Status status = co_await talk->Open();
  if (!status.ok()) {
    channel->Close();
    // A probe hangs up before TLS once UDP has answered.
    if (!channel->HasReceivedBytes() && ErrorCode(status) != codes::kStreamTimeout) co_return;
    // A peer that went away is no refusal.
    if (IsRefusal(status) || ErrorCode(status).rfind(codes::kTlsRefused, 0) == 0) {
      parts->context.reporter().Refuse(status,
                                       talk->peer().name.empty() ? remote : talk->peer().name);
    }
    parts->context.reporter().Log(
        IsRefusal(status) ? LogLevel::kWarn : LogLevel::kInfo, "stream_refused",
        {{"peer", remote}, {"code", ErrorCode(status)}, {"error", std::string(status.message())}});
    co_return;
  }
  if (talk->is_self()) {
    // We have dialed ourselves: the client's side knows as well, and there is nothing to say.
    co_await Finish(talk);
    co_return;
  }
  parts->context.protocol().HandleDialled(SteadyNow());
  *place = StreamAdmission::Place();  // from here on it counts by name
  channel->LimitMessages(kStreamRequestBytesMax);
  StreamAdmission::Place by_name = admission->AdmitName(talk->peer().name);
  if (!by_name) {
    StreamMessage busy = StreamBusy{kBusyRetryMs};
    status = co_await talk->Send(std::move(busy));
  } else {
    parts->context.reporter().Log(
        LogLevel::kInfo, "stream_accepted",
        {{"peer", talk->peer().name}, {"address", remote}, {"tls", channel->tls_description()}});
    const bool is_adopted = co_await AnswerAll(talk, bus, queries, admission.get());
    if (is_adopted) co_return;
  }
  co_await Finish(talk);
}

}  // namespace sotto
