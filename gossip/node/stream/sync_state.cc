#include "gossip/node/stream/sync_state.h"

#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "sotto/coded_error.h"

namespace sotto {

using boost::asio::awaitable;

namespace {

// One full batch with its heads, and the largest summary.
constexpr size_t kStateRowsBytesMax = kStateBatchBytes + kStateEncodedBytesMax +
                                      kStateBatchMax * (kStatementBytesMax + 32) +
                                      kStateSummaryMax * sizeof(StateSummaryEntry) + 64;

StateRows ToStateRows(StateExchange message) {
  StateRows rows{std::move(message.control), {}, {}};
  for (EncodedDocument& document : message.documents) {
    rows.heads.push_back(document.head->bytes);
    rows.documents.push_back(std::move(document.entries));
  }
  return rows;
}

// Leaves out the documents whose heads cannot be verified.
awaitable<absl::StatusOr<StateExchange>> VerifyStateRows(std::shared_ptr<Conversation> talk,
                                                         StateRows rows) {
  const absl::StatusOr<std::vector<StatementRef>> heads = co_await talk->Resolve(rows.heads);
  if (!heads.ok()) co_return heads.status();
  StateExchange message;
  message.control = std::move(rows.control);
  auto head = heads->begin();  // Resolve keeps the order
  for (size_t i = 0; i < rows.heads.size() && head != heads->end(); ++i) {
    if ((*head)->bytes != rows.heads[i]) continue;
    message.documents.push_back({*head++, std::move(rows.documents[i])});
  }
  co_return message;
}

absl::Status UnexpectedStateReply(const std::string& peer, const StreamMessage& reply) {
  if (std::holds_alternative<StreamBusy>(reply)) {
    return CodedError(absl::StatusCode::kUnavailable, codes::kSyncBusy,
                      absl::StrCat(peer, " is busy; this node will try again"));
  }
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kStreamMalformed,
                    absl::StrCat(peer, " sent an unexpected reply to a request for member state"));
}

}  // namespace

awaitable<absl::Status> ExchangeState(std::shared_ptr<Conversation> talk) {
  NodeContext& context = talk->context();
  // The member may have restarted. The core knows nothing of the new process yet.
  if (!context.protocol().FindBoot(talk->peer().boot_id)) co_return absl::OkStatus();
  std::optional<StateExchange> request = StateExchange();
  request->control.wants_summary = true;
  while (request) {
    StreamMessage message = ToStateRows(*std::move(request));
    const absl::Status sent = co_await talk->Send(std::move(message));
    if (!sent.ok()) co_return sent;
    absl::StatusOr<StreamMessage> reply = co_await talk->Next();
    if (!reply.ok()) co_return reply.status();
    auto* rows = std::get_if<StateRows>(&*reply);
    if (rows == nullptr) co_return UnexpectedStateReply(talk->peer().name, *reply);
    const absl::StatusOr<StateExchange> answer = co_await VerifyStateRows(talk, std::move(*rows));
    if (!answer.ok()) co_return answer.status();
    request = context.protocol().ContinueStateExchange(SteadyNow(), talk->peer(), *answer);
    context.RunActions();
  }
  co_return absl::OkStatus();
}

awaitable<absl::Status> AnswerStateRows(std::shared_ptr<Conversation> talk, StateRows rows) {
  NodeContext& context = talk->context();
  talk->channel().LimitMessages(kStateRowsBytesMax);
  const absl::StatusOr<StateExchange> request = co_await VerifyStateRows(talk, std::move(rows));
  if (!request.ok()) co_return request.status();
  StreamMessage answer =
      ToStateRows(context.protocol().AnswerStateExchange(SteadyNow(), talk->peer(), *request));
  context.RunActions();
  co_return co_await talk->Send(std::move(answer));
}

}  // namespace sotto
