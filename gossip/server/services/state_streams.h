// The server-sent events of /v1/state/stream and /v1/services/stream.
//
// A stream compares the newest snapshot with the last one that it sent. A slow client therefore
// skips intermediate values, and nothing queues up for it.
// Ownership: the node outlives the stream. Threads: open it on any, then read it on one.
// Errors: API_BAD_REQUEST, SERVICE_INVALID, STATE_NOT_READY, and those of `access`.
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_STATE_STREAMS_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_STATE_STREAMS_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "gossip/server/api/request_parser.h"
#include "gossip/server/http/http_handler.h"
#include "gossip/server/services/state_access.h"
#include "sotto/node.h"

namespace sotto {

// `target.route` must be one of the two routes. The stream ends when `access` fails.
absl::StatusOr<std::shared_ptr<HttpStream>> OpenStateStream(const api::Target& target,
                                                            const Node& node, std::string self,
                                                            const StateAccess& access);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_STATE_STREAMS_H_
