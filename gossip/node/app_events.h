// Sends a node's user events, queries and answers, and routes replies to the queries' callbacks.
//
// Ownership: refers to the context and the signer. Threads: the node's strand.
// Errors: see the methods of the same names in node.h.
#ifndef SOTTO_GOSSIP_NODE_APP_EVENTS_H_
#define SOTTO_GOSSIP_NODE_APP_EVENTS_H_

#include <map>
#include <memory>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/node.h"
#include "gossip/protocol/action.h"

namespace sotto {

class NodeContext;
class StatementSigner;

class AppEvents {
 public:
  AppEvents(NodeContext& context, StatementSigner& signer) : context_(context), signer_(signer) {}

  absl::Status SendEvent(std::string_view name, std::string_view payload, bool coalesce);
  absl::StatusOr<QueryId> Query(QueryParams params, QueryReplyCallback on_reply,
                                QueryEndCallback on_end);
  absl::Status Answer(const QueryId& query, std::string_view payload);

  void Perform(const QueryReplied& action);
  void Perform(const QueryEnded& action);

 private:
  struct OpenQuery {
    std::shared_ptr<const QueryReplyCallback> on_reply;
    QueryEndCallback on_end;
  };

  NodeContext& context_;
  StatementSigner& signer_;
  std::map<QueryId, OpenQuery> queries_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_APP_EVENTS_H_
