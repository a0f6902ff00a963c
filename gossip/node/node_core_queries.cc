// User events, queries and answers of a node: the application's side of them.
#include <boost/asio/post.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/node_core.h"

namespace sotto {
namespace {

absl::Status InvalidQuery(std::string_view code, std::string_view message) {
  return CodedError(absl::StatusCode::kInvalidArgument, code, message);
}

// What the core's verdict means to the caller.
absl::Status StatusOf(const SayResult& result, std::string_view kind, std::string_view name) {
  const std::string what = absl::StrCat(std::string(kind), " \"", std::string(name), "\"");
  switch (result.verdict) {
    case SayVerdict::kOk:
      return absl::OkStatus();
    case SayVerdict::kInvalid:
      return kind == "query"
                 ? InvalidQuery(
                       "QUERY_INVALID",
                       absl::StrCat(what,
                                    " has an invalid name, filter, timeout or number of relays"))
                 : InvalidQuery(
                       "EVENT_INVALID",
                       absl::StrCat(
                           what, ": the name must have 1 to ", kSaidNameBytesMax,
                           " characters from [A-Za-z0-9._:/-] and begin with a letter or a digit"));
    case SayVerdict::kReserved:
      return InvalidQuery("SAID_NAME_RESERVED",
                          absl::StrCat(what, ": names that begin with ",
                                       std::string(kInternalPrefix), " are reserved for sotto"));
    case SayVerdict::kTooLarge:
      return InvalidQuery(kind == "answer" ? "ANSWER_TOO_LARGE" : "EVENT_TOO_LARGE",
                          absl::StrCat(what, " is too large: the payload limit on this node is ",
                                       result.payload_max, " bytes"));
    case SayVerdict::kRateLimited:
      return CodedError(absl::StatusCode::kResourceExhausted, "EVENT_RATE_LIMITED",
                        absl::StrCat(what, " exceeds the rate limit; try again in ",
                                     result.wait.millis() + 1, " ms"));
    case SayVerdict::kNotReady:
      return CodedError(absl::StatusCode::kFailedPrecondition, "NODE_NOT_READY",
                        absl::StrCat(what,
                                     " cannot be sent: this node has not announced itself to the "
                                     "cluster yet, or is leaving"));
    case SayVerdict::kTooMany:
      return CodedError(
          absl::StatusCode::kResourceExhausted, "QUERY_LIMIT",
          absl::StrCat(kOpenQueriesMax,
                       " queries from this node are already in progress, which is the limit"));
    case SayVerdict::kUnknown:
      break;
  }
  return CodedError(absl::StatusCode::kNotFound, "QUERY_UNKNOWN",
                    "the query was already answered, has timed out, or never reached this node");
}

}  // namespace

absl::StatusOr<StatementRef> NodeCore::SignSaid(const StatementDraft& draft) {
  SOTTO_ASSIGN_OR_RETURN(StatementRef statement, SignDraft(draft, SigningContext()));
  cache_->AddOwn(statement);
  return statement;
}

absl::Status NodeCore::SendEvent(std::string_view name, std::string_view payload, bool coalesce) {
  if (stopped_) return StatusOf({SayVerdict::kNotReady, {}, 0}, "event", name);
  const Say say = protocol_->PrepareEvent(Now(), name, payload, coalesce);
  if (!say.draft) return StatusOf(say.result, "event", name);
  SOTTO_ASSIGN_OR_RETURN(const StatementRef statement, SignSaid(*say.draft));
  protocol_->HandleSigned(Now(), statement);
  Pump();
  return absl::OkStatus();
}

absl::StatusOr<QueryId> NodeCore::Query(QueryParams params, QueryReplyCallback on_reply,
                                        QueryEndCallback on_end) {
  if (stopped_) return StatusOf({SayVerdict::kNotReady, {}, 0}, "query", params.name);
  if (params.timeout.count() < 0 || params.timeout.count() > kQueryTimeoutMsMax) {
    return StatusOf({SayVerdict::kInvalid, {}, 0}, "query", params.name);
  }
  const QueryRequest request{params.name,   params.payload,
                             params.filter, Duration::Millis(params.timeout.count()),
                             params.acks,   params.relays};
  const Say say = protocol_->PrepareQuery(Now(), request);
  if (!say.draft) return StatusOf(say.result, "query", params.name);
  SOTTO_ASSIGN_OR_RETURN(const StatementRef statement, SignSaid(*say.draft));
  OpenQuery open;
  if (on_reply) open.on_reply = std::make_shared<const QueryReplyCallback>(std::move(on_reply));
  open.on_end = std::move(on_end);
  queries_.insert_or_assign(statement->hash, std::move(open));
  protocol_->HandleSigned(Now(), statement);
  Pump();
  return statement->hash;
}

absl::Status NodeCore::Answer(const QueryId& query, std::string_view payload) {
  if (stopped_) return StatusOf({SayVerdict::kUnknown, {}, 0}, "answer", {});
  const Say say = protocol_->PrepareAnswer(Now(), query, payload);
  if (say.result.verdict != SayVerdict::kOk) return StatusOf(say.result, "answer", {});
  if (say.draft) {
    SOTTO_ASSIGN_OR_RETURN(const StatementRef statement, SignSaid(*say.draft));
    protocol_->HandleSigned(Now(), statement);
  }
  Pump();
  return absl::OkStatus();
}

// ---- what is heard ------------------------------------------------------------------------------

void NodeCore::Perform(const DeliverUserEvent& action) { Tell(action.event); }

void NodeCore::Perform(const DeliverQuery& action) {
  const bool is_application = !IsShellQuery(action.query.name);
  if (is_application && watchers_.AnswersQueries()) {
    Tell(action.query);
    return;
  }
  std::optional<std::string> answer = std::string();
  if (action.query.name == kKeysQueryName) {
    answer = AnswerKeysQuery(action.query);
  } else if (action.query.name == kEvictedQueryName) {
    answer = AnswerRecordQuery(action.query);
  } else if (action.query.name == kAgentQueryName) {
    answer = AnswerAgentQuery(action.query);
  } else if (!is_application) {
    answer = AnswerCertificateQuery(action.query);
  }
  if (!answer) return;
  const absl::Status status = Answer(action.query.id, *answer);
  if (!status.ok()) Log(LogLevel::kInfo, "answer_failed", {{"error", Describe(status)}});
}

std::optional<std::string> NodeCore::AnswerAgentQuery(const ReceivedQuery& query) {
  if (!options_.on_agent_query) return std::string();
  runner_->PostCall([weak = weak_from_this(), handler = options_.on_agent_query, query] {
    std::string answer = handler(query);
    const std::shared_ptr<NodeCore> self = weak.lock();
    if (self == nullptr) return;
    boost::asio::post(self->executor_, [self, id = query.id, answer = std::move(answer)] {
      self->Answer(id, answer).IgnoreError();  // the query may be over
    });
  });
  return std::nullopt;
}

void NodeCore::Perform(const QueryReplied& action) {
  const auto it = queries_.find(action.query);
  if (it == queries_.end() || !it->second.on_reply) return;
  runner_->PostCall([on_reply = it->second.on_reply, reply = action.reply] { (*on_reply)(reply); });
}

void NodeCore::Perform(const QueryEnded& action) {
  auto node = queries_.extract(action.query);
  if (node.empty() || !node.mapped().on_end) return;
  runner_->PostCall(
      [on_end = std::move(node.mapped().on_end), summary = action.summary] { on_end(summary); });
}

}  // namespace sotto
