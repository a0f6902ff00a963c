// The requests and responses of the topic routes. frames.h has the formats of their bodies.
//
// Ownership: plain values. Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_TOPICS_MESSAGES_H_
#define SOTTO_GOSSIP_SERVER_API_TOPICS_MESSAGES_H_

#include <cstdint>
#include <string>

#include "gossip/server/api/type.h"

namespace sotto::api {

struct PublishRequest {
  std::string name;
  bool batch = false;  // the body has several messages
  static const Type& Describe();
};

struct Published {
  uint64_t published = 0;    // messages
  uint64_t subscribers = 0;  // members
  static const Type& Describe();
};

struct SubscribeRequest {
  std::string name;
  bool prefix = false;  // every topic that starts with `name`
  static const Type& Describe();
};

struct OpenPublisherRequest {
  std::string topic;  // empty: all topics
  static const Type& Describe();
};

// A watched publisher, in the response that opens it and in the request that closes it.
struct PublisherId {
  std::string id;
  static const Type& Describe();
};

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_TOPICS_MESSAGES_H_
