#include "gossip/bus/client_topics.h"

#include "sotto/node.h"

namespace sotto {

// A node's topics are always its BusDriver.
ClientTopics& ClientTopicsOf(Node& node) { return static_cast<ClientTopics&>(node.topics()); }

}  // namespace sotto
