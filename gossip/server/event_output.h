// Passes the agent's events to the log, the API's event history, handlers and responders.
//
// Threads: the On methods are the agent's callbacks. Ownership: it must outlive the agent.
#ifndef SOTTO_GOSSIP_SERVER_EVENT_OUTPUT_H_
#define SOTTO_GOSSIP_SERVER_EVENT_OUTPUT_H_

#include "gossip/agent/agent_internals.h"
#include "gossip/node/node_internals.h"
#include "gossip/server/config/config.h"
#include "gossip/server/event_ring.h"
#include "gossip/server/handlers/api_responders.h"
#include "gossip/server/handlers/handler_runner.h"
#include "gossip/server/log/log.h"
#include "sotto/agent.h"

namespace sotto {

class EventOutput {
 public:
  EventOutput(const Config& config, DaemonLog* log);

  // Reads the handlers' state, and connects them to the node. Call it with the state directory
  // locked. User events then wait until handlers().HoldUserEvents(false).
  void LoadHandlers(const Config& config, InternalNodeOptions& node);

  void OnEvent(Agent& agent, const Event& event, const NodeView& view);
  // These two only add to the history, because the agent logs the change.
  void OnHolderChange(const lease::HolderChange& change);
  void OnClusterChange(const ClusterChange& change);
  void OnUserEvent(const UserEvent& event);
  // Responders get only a query that neither a handler nor the embedding program answers. If none
  // of them wants it, the node replies that it is unhandled.
  void OnQuery(Agent& agent, const ReceivedQuery& query, bool program_answers);

  EventRing& history() { return events_; }
  HandlerRunner& handlers() { return handlers_; }
  ApiResponders& responders() { return responders_; }

 private:
  DaemonLog* const log_;
  EventRing events_;
  HandlerRunner handlers_;
  ApiResponders responders_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_EVENT_OUTPUT_H_
