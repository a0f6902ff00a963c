// Events of the node as the log and the API tell them.
#ifndef SOTTO_GOSSIP_SERVER_LOG_EVENT_LOG_H_
#define SOTTO_GOSSIP_SERVER_LOG_EVENT_LOG_H_

#include <cstdint>
#include <string>
#include <vector>

#include "gossip/server/event_ring.h"
#include "sotto/event.h"
#include "sotto/log.h"
#include "sotto/node.h"
#include "sotto/said.h"

namespace sotto {

RingEvent ToRingEvent(const Event& event, int64_t unix_ms);
RingEvent ToRingEvent(const UserEvent& event, int64_t unix_ms);
RingEvent ToRingEvent(const ReceivedQuery& query, int64_t unix_ms);

// `member_joined`, or `node_isolated` for this node. The log and the handlers use this name.
std::string FullEventName(EventKind kind);

// `member_joined member=gw-2 incarnation=3.1`; about this node, `node_isolated …`. What an operator
// should look at is a warning; what happens in every healthy cluster is not.
LogRecord ToLogRecord(const Event& event);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_LOG_EVENT_LOG_H_
