#include "gossip/node/app_events.h"

#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/group_refusal.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/node_context.h"
#include "gossip/node/statement_signer.h"
#include "gossip/protocol/permissions.h"
#include "sotto/coded_error.h"
#include "sotto/said.h"

namespace sotto {
namespace {

absl::Status StatusOfVerdict(const SayResult& result, std::string_view kind,
                             std::string_view name) {
  const std::string what = kind == "answer"
                               ? "the answer"
                               : absl::StrCat(std::string(kind), " \"", std::string(name), "\"");
  switch (result.verdict) {
    case SayVerdict::kOk:
      return absl::OkStatus();
    case SayVerdict::kInvalid:
      return kind == "query"
                 ? CodedError(
                       absl::StatusCode::kInvalidArgument, codes::kQueryInvalid,
                       absl::StrCat(what,
                                    " has an invalid name, filter, timeout or number of relays"))
                 : CodedError(
                       absl::StatusCode::kInvalidArgument, codes::kEventInvalid,
                       absl::StrCat(
                           what, ": the name must have 1 to ", kSaidNameBytesMax,
                           " characters from [A-Za-z0-9._:/-] and begin with a letter or a digit"));
    case SayVerdict::kReserved:
      return CodedError(absl::StatusCode::kInvalidArgument, codes::kSaidNameReserved,
                        absl::StrCat(what, ": names that begin with ", std::string(kInternalPrefix),
                                     " are reserved for sotto"));
    case SayVerdict::kTooLarge:
      return CodedError(absl::StatusCode::kInvalidArgument,
                        kind == "answer" ? codes::kAnswerTooLarge : codes::kEventTooLarge,
                        absl::StrCat(what, " is too large: the payload limit on this node is ",
                                     result.payload_max, " bytes"));
    case SayVerdict::kRateLimited:
      return CodedError(absl::StatusCode::kResourceExhausted, codes::kEventRateLimited,
                        absl::StrCat(what, " exceeds the rate limit; try again in ",
                                     result.wait.millis() + 1, " ms"));
    case SayVerdict::kNotReady:
      return CodedError(absl::StatusCode::kFailedPrecondition, codes::kNodeNotReady,
                        absl::StrCat(what,
                                     " cannot be sent: this node has not announced itself to the "
                                     "cluster yet, or is leaving"));
    case SayVerdict::kTooMany:
      return CodedError(
          absl::StatusCode::kResourceExhausted, codes::kQueryLimit,
          absl::StrCat(kOpenQueriesMax,
                       " queries from this node are already in progress, which is the limit"));
    case SayVerdict::kUnknown:
      break;
  }
  return CodedError(absl::StatusCode::kNotFound, codes::kQueryUnknown,
                    "the query was already answered, has timed out, or never reached this node");
}

// An invalid name passes, so that the protocol reports it.
absl::Status CheckSenderRule(const Protocol& protocol, std::optional<Permission> needed,
                             std::string_view name) {
  if (!needed || !IsValidSaidName(name)) return absl::OkStatus();
  const std::string verb = needed == Permission::kAdminister ? "send " : "";
  return CheckGroupRule(protocol.rules(), protocol.own_group(), *needed, verb + std::string(name));
}

}  // namespace

absl::StatusOr<Say> PrepareAppEvent(Protocol& protocol, Instant now, std::string_view name,
                                    std::string_view payload, bool coalesce) {
  SOTTO_RETURN_IF_ERROR(CheckSenderRule(protocol, PermissionForEvent(name), name));
  Say say = protocol.PrepareEvent(now, name, payload, coalesce);
  if (!say.draft) return StatusOfVerdict(say.result, "event", name);
  return say;
}

absl::StatusOr<Say> PrepareAppQuery(Protocol& protocol, Instant now, const QueryParams& params) {
  if (params.timeout.count() < 0 || params.timeout.count() > kQueryTimeoutMsMax) {
    return StatusOfVerdict({SayVerdict::kInvalid, {}, 0}, "query", params.name);
  }
  SOTTO_RETURN_IF_ERROR(CheckSenderRule(protocol, PermissionForQuery(params.name), params.name));
  const QueryRequest request{params.name,   params.payload,
                             params.filter, Duration::Millis(params.timeout.count()),
                             params.acks,   params.relays};
  Say say = protocol.PrepareQuery(now, request);
  if (!say.draft) return StatusOfVerdict(say.result, "query", params.name);
  return say;
}

absl::StatusOr<Say> PrepareAppAnswer(Protocol& protocol, Instant now, const QueryId& query,
                                     std::optional<std::string_view> payload) {
  Say say = protocol.PrepareAnswer(now, query, payload);
  if (say.result.verdict != SayVerdict::kOk) return StatusOfVerdict(say.result, "answer", {});
  return say;
}

absl::Status AppEvents::SendEvent(std::string_view name, std::string_view payload, bool coalesce) {
  if (context_.stopped()) return StatusOfVerdict({SayVerdict::kNotReady, {}, 0}, "event", name);
  SOTTO_ASSIGN_OR_RETURN(
      const Say say, PrepareAppEvent(context_.protocol(), SteadyNow(), name, payload, coalesce));
  SOTTO_ASSIGN_OR_RETURN(const StatementRef statement, signer_.Sign(*say.draft));
  context_.protocol().HandleSigned(SteadyNow(), statement);
  context_.RunActions();
  return absl::OkStatus();
}

absl::StatusOr<QueryId> AppEvents::Query(const QueryParams& params, QueryReplyCallback on_reply,
                                         QueryEndCallback on_end) {
  if (context_.stopped()) {
    return StatusOfVerdict({SayVerdict::kNotReady, {}, 0}, "query", params.name);
  }
  SOTTO_ASSIGN_OR_RETURN(const Say say, PrepareAppQuery(context_.protocol(), SteadyNow(), params));
  SOTTO_ASSIGN_OR_RETURN(const StatementRef statement, signer_.Sign(*say.draft));
  queries_.Add(statement->hash, std::move(on_reply), std::move(on_end));
  context_.protocol().HandleSigned(SteadyNow(), statement);
  context_.RunActions();
  return statement->hash;
}

absl::Status AppEvents::Answer(const QueryId& query, std::optional<std::string_view> payload) {
  if (context_.stopped()) return StatusOfVerdict({SayVerdict::kUnknown, {}, 0}, "answer", {});
  SOTTO_ASSIGN_OR_RETURN(const Say say,
                         PrepareAppAnswer(context_.protocol(), SteadyNow(), query, payload));
  if (say.draft) {
    SOTTO_ASSIGN_OR_RETURN(const StatementRef statement, signer_.Sign(*say.draft));
    context_.protocol().HandleSigned(SteadyNow(), statement);
  }
  context_.RunActions();
  return absl::OkStatus();
}

void AppEvents::Perform(const QueryReplied& action) { queries_.Post(action, *context_.runner()); }
void AppEvents::Perform(const QueryEnded& action) { queries_.Post(action, *context_.runner()); }

void OpenQueries::Add(const QueryId& query, QueryReplyCallback on_reply, QueryEndCallback on_end) {
  Callbacks open;
  if (on_reply) open.on_reply = std::make_shared<const QueryReplyCallback>(std::move(on_reply));
  open.on_end = std::move(on_end);
  queries_.insert_or_assign(query, std::move(open));
}

void OpenQueries::Post(const QueryReplied& action, CallbackRunner& runner) {
  const auto it = queries_.find(action.query);
  if (it == queries_.end() || !it->second.on_reply) return;
  runner.PostCall([on_reply = it->second.on_reply, reply = action.reply] { (*on_reply)(reply); });
}

void OpenQueries::Post(const QueryEnded& action, CallbackRunner& runner) {
  auto node = queries_.extract(action.query);
  if (node.empty() || !node.mapped().on_end) return;
  runner.PostCall(
      [on_end = std::move(node.mapped().on_end), summary = action.summary] { on_end(summary); });
}

}  // namespace sotto
