// Sends a node's user events, queries and answers, and routes replies to the queries' callbacks.
//
// Ownership: refers to the context and the signer. Threads: the node's strand.
// Errors: see the methods of the same names in node.h.
#ifndef SOTTO_GOSSIP_NODE_APP_EVENTS_H_
#define SOTTO_GOSSIP_NODE_APP_EVENTS_H_

#include <map>
#include <memory>
#include <optional>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/protocol/action.h"
#include "gossip/protocol/protocol_values.h"
#include "sotto/node.h"

namespace sotto {

class CallbackRunner;
class NodeContext;
class Protocol;
class StatementSigner;

// These check an application's request, and return what to sign. The simulator uses them too.
// Only an answer can come without a draft.
absl::StatusOr<Say> PrepareAppEvent(Protocol& protocol, Instant now, std::string_view name,
                                    std::string_view payload, bool coalesce);
absl::StatusOr<Say> PrepareAppQuery(Protocol& protocol, Instant now, const QueryParams& params);
absl::StatusOr<Say> PrepareAppAnswer(Protocol& protocol, Instant now, const QueryId& query,
                                     std::optional<std::string_view> payload);

// The callbacks of a node's queries that have not ended.
class OpenQueries {
 public:
  void Add(const QueryId& query, QueryReplyCallback on_reply, QueryEndCallback on_end);
  void Post(const QueryReplied& action, CallbackRunner& runner);
  void Post(const QueryEnded& action, CallbackRunner& runner);

 private:
  struct Callbacks {
    std::shared_ptr<const QueryReplyCallback> on_reply;
    QueryEndCallback on_end;
  };

  std::map<QueryId, Callbacks> queries_;
};

class AppEvents {
 public:
  AppEvents(NodeContext& context, StatementSigner& signer) : context_(context), signer_(signer) {}

  absl::Status SendEvent(std::string_view name, std::string_view payload, bool coalesce);
  absl::StatusOr<QueryId> Query(const QueryParams& params, QueryReplyCallback on_reply,
                                QueryEndCallback on_end);
  // Without a payload, the reply is marked as unhandled.
  absl::Status Answer(const QueryId& query, std::optional<std::string_view> payload);

  void Perform(const QueryReplied& action);
  void Perform(const QueryEnded& action);

 private:
  NodeContext& context_;
  StatementSigner& signer_;
  OpenQueries queries_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_APP_EVENTS_H_
