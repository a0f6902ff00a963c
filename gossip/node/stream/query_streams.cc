#include "gossip/node/stream/query_streams.h"

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <exception>
#include <utility>
#include <variant>
#include <vector>

#include "gossip/node/stream/conversation.h"
#include "gossip/node/stream/dialer.h"
#include "gossip/node/stream/stream_admission.h"

namespace sotto {

namespace asio = boost::asio;
using asio::awaitable;

namespace {

constexpr size_t kQueryStreamsMax = 64;
// Probes and syncs need the other streams that a peer admits from this node.
constexpr size_t kQueryStreamsPerPeerMax = StreamAdmission::kKnownPerNameMax / 2;
constexpr Duration kAnswerWaitMax = Duration::Seconds(5);
constexpr std::chrono::milliseconds kAnswerPollPause{10};

struct VerifiedAnswer {
  StatementRef answer;  // may be null
  uint64_t clock = 0;
};

// Null if `bytes` is empty or is not a valid statement.
awaitable<StatementRef> VerifyStatement(std::shared_ptr<Conversation> talk, std::string bytes) {
  if (bytes.empty()) co_return nullptr;
  std::vector<std::string> raw;
  raw.push_back(std::move(bytes));
  const absl::StatusOr<std::vector<StatementRef>> verified = co_await talk->Resolve(std::move(raw));
  if (!verified.ok() || verified->empty()) co_return nullptr;
  co_return verified->front();
}

awaitable<VerifiedAnswer> RequestAnswer(std::shared_ptr<Conversation> talk, StreamQuery request) {
  VerifiedAnswer result;
  if (talk->is_self()) co_return result;
  StreamMessage message = std::move(request);
  const absl::Status sent = co_await talk->Send(std::move(message));
  if (!sent.ok()) co_return result;
  const absl::StatusOr<StreamMessage> next = co_await talk->Next();
  const auto* reply = next.ok() ? std::get_if<StreamAnswer>(&*next) : nullptr;
  if (reply == nullptr) co_return result;
  result.clock = reply->clock;
  result.answer = co_await VerifyStatement(talk, reply->answer);
  co_return result;
}

awaitable<absl::Status> ReturnAnswer(std::shared_ptr<Conversation> talk, VerifiedAnswer result) {
  StreamAnswer reply;
  if (result.answer) reply.answer = result.answer->bytes;
  reply.clock = result.clock;
  StreamMessage message = std::move(reply);
  co_return co_await talk->Send(std::move(message));
}

awaitable<void> RunStreamQuery(SessionPartsRef parts, StreamTarget target, StreamQuery request) {
  absl::Status status;
  const std::shared_ptr<Conversation> talk = co_await Dial(parts, target, &status);
  if (!talk) co_return;
  const VerifiedAnswer result = co_await RequestAnswer(talk, request);
  parts->context.protocol().HandleStreamAnswer(SteadyNow(), talk->peer(), result.answer,
                                               result.clock);
  parts->context.RunActions();
  co_await Finish(talk);
}

awaitable<absl::Status> RelayStreamQuery(SessionPartsRef parts,
                                         std::shared_ptr<Conversation> sender, StreamTarget target,
                                         StreamQuery request) {
  absl::Status status;
  const std::shared_ptr<Conversation> member = co_await Dial(parts, target, &status);
  if (!member) co_return status;
  const VerifiedAnswer result = co_await RequestAnswer(member, request);
  status = co_await ReturnAnswer(sender, result);
  co_await Finish(member);
  co_return status;
}

// A handler may answer later, for example after it has written to the disk.
awaitable<StatementRef> AwaitOwnAnswer(NodeContext* context, StatementRef query) {
  const Instant deadline = SteadyNow() + kAnswerWaitMax;
  asio::steady_timer pause(context->executor());
  boost::system::error_code error;
  while (!error && !context->stopped() && SteadyNow() < deadline) {
    const StreamQueryStep step = context->protocol().PollStreamQuery(SteadyNow(), query->hash);
    context->RunActions();
    if (!step.is_pending) co_return step.answer;
    pause.expires_after(kAnswerPollPause);
    co_await pause.async_wait(asio::redirect_error(asio::use_awaitable, error));
  }
  co_return nullptr;
}

}  // namespace

void QueryStreams::Perform(const SendStreamQuery& action) {
  waiting_.push_back(action);
  StartWaiting();
}

void QueryStreams::StartWaiting() {
  waiting_.remove_if([this, now = SteadyNow()](const SendStreamQuery& one) {
    return one.deadline <= now ||
           !sessions_.context.protocol().AwaitsAnswer(one.query->hash, one.member);
  });
  while (open_.size() < kQueryStreamsMax) {
    const auto next = std::ranges::find_if(waiting_, [this](const SendStreamQuery& one) {
      return open_.count(one.to->subject) < kQueryStreamsPerPeerMax;
    });
    if (next == waiting_.end()) return;
    const SendStreamQuery action = std::move(*next);
    waiting_.erase(next);
    const auto on_end = [this, slot = open_.insert(action.to->subject)](const std::exception_ptr&) {
      open_.erase(slot);
      StartWaiting();
    };
    asio::co_spawn(sessions_.context.executor(),
                   RunStreamQuery(sessions_.Hold(), dialer_.TargetOf(*action.to),
                                  {action.query->bytes, action.member}),
                   sessions_.context.IfRunning(on_end));
  }
}

awaitable<absl::Status> QueryStreams::Serve(std::shared_ptr<Conversation> talk,
                                            StreamQuery request) {
  NodeContext& context = sessions_.context;
  const StatementRef query = co_await VerifyStatement(talk, request.query);
  if (!query || context.stopped()) co_return absl::CancelledError();
  const StreamQueryStep step =
      context.protocol().HandleStreamQuery(SteadyNow(), talk->peer(), query, request.member);
  context.RunActions();
  if (step.relay_to) {
    const StreamTarget target = dialer_.TargetOf(*step.relay_to);
    co_return co_await RelayStreamQuery(sessions_.Hold(), talk, target, request);
  }
  VerifiedAnswer result;
  if (step.is_pending) result.answer = co_await AwaitOwnAnswer(&context, query);
  result.clock = context.protocol().event_clock();
  co_return co_await ReturnAnswer(talk, result);
}

}  // namespace sotto
