// The messages with which a client answers queries.
//
// Ownership: plain values. Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_QUERIES_MESSAGES_H_
#define SOTTO_GOSSIP_SERVER_API_QUERIES_MESSAGES_H_

#include <string>

#include "gossip/server/api/requests.h"
#include "gossip/server/api/responses.h"
#include "gossip/server/api/type.h"

namespace sotto::api {

// In the request that opens a responder, and in its response.
struct Responder {
  Strings names;
  static const Type& Describe();
};

struct PendingQuery {
  std::string id;
  std::string from;
  std::string name;
  Payload content;
  std::string expires_at;
  static const Type& Describe();
};

struct AnswerQueryRequest {
  std::string id;
  RequestPayload content;
  static const Type& Describe();
};

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_QUERIES_MESSAGES_H_
