// Routes each incoming query to the application, or to the part that answers that internal query.
//
// Ownership: refers to the parts that it is given. Threads: the node's strand.
// Errors: an answer that cannot be sent is logged.
#ifndef SOTTO_GOSSIP_NODE_QUERY_RESPONDER_H_
#define SOTTO_GOSSIP_NODE_QUERY_RESPONDER_H_

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "gossip/node/node_internals.h"
#include "gossip/protocol/action.h"
#include "sotto/node.h"
#include "sotto/said.h"

namespace sotto {

class AppEvents;
class KeyExchange;
class NodeContext;
class TrustManager;
class ViewPublisher;

class QueryResponder {
 public:
  using AgentHandler = std::function<std::string(const ReceivedQuery&)>;

  QueryResponder(NodeContext& context, AppEvents& events, KeyExchange& keys, TrustManager& trust,
                 ViewPublisher& views, const InternalNodeOptions& options)
      : context_(context),
        events_(events),
        keys_(keys),
        trust_(trust),
        views_(views),
        on_agent_query_(options.on_agent_query),
        uses_disk_(options.agent_query_uses_disk) {}

  void Perform(const DeliverQuery& action);

 private:
  // The answer to an internal query. Nothing if it follows later.
  std::optional<std::string> AnswerOf(const ReceivedQuery& query);
  std::optional<std::string> AnswerAgentQuery(const ReceivedQuery& query);

  NodeContext& context_;
  AppEvents& events_;
  KeyExchange& keys_;
  TrustManager& trust_;
  ViewPublisher& views_;
  const AgentHandler on_agent_query_;                          // may be null
  const std::function<bool(const ReceivedQuery&)> uses_disk_;  // may be null
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_QUERY_RESPONDER_H_
