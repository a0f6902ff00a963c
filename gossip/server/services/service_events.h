// Turns changes of all members' service instances into entries of the event history.
//
// Ownership: the history outlives the watcher. Threads: one call at a time. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_EVENTS_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_EVENTS_H_

#include "gossip/server/event_ring.h"
#include "sotto/state_watch.h"

namespace sotto {

// The first ready snapshot causes no event. Neither does a member's death, which has its own.
StateWatcher RecordServiceEvents(EventRing& history);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_EVENTS_H_
