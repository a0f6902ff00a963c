// The daemon's handlers for the routes of gossip/server/api/routes.h. The server owns sockets and
// HTTP.
//
// Threads: any; a handler blocks as long as the backend does. Errors: problem+json responses.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_ADMIN_ROUTES_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_ADMIN_ROUTES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/server/admin/admin_backend.h"
#include "gossip/server/advice.h"
#include "gossip/server/api/request_parser.h"
#include "gossip/server/event_ring.h"
#include "gossip/server/http/http_handler.h"

namespace sotto {

struct ApiRequest {
  api::Target target;
  std::string body;
  int64_t peer_uid = -1;
  int64_t peer_pid = -1;
  bool is_application = false;  // it came through admin.app_socket
};

using ApiReply = HttpResponse;

// Answers a request; bad ones get problem+json. Blocks as long as the backend's command does.
// `own`: this node's values for the advice in it, to which those that the request names are added.
ApiReply AnswerRequest(const ApiRequest& request, AdminBackend& backend, const EventRing& events,
                       const RealValues& own = {});

// For a successful undrain: writes the present status of its instances into `reply`. Returns false
// while one of them waits for its recheck. It does not wait for the disk.
bool RefreshUndrainReply(const ApiRequest& request, const StateAdmin& state, ApiReply& reply);

// A status as an answer.
ApiReply Problem(const absl::Status& status, const RealValues& values = {});
ApiReply Problem(int http_status, std::string_view code, std::string_view message);

// For api::kGetStream: the first event to send, or nothing for "from now on".
absl::StatusOr<std::optional<uint64_t>> StreamStartOf(const ApiRequest& request,
                                                      std::string_view last_event_id);
// For api::kPostQuery.
absl::StatusOr<QueryParams> QueryParamsOf(const ApiRequest& request);

// The pieces of an answer to a query, as server-sent events.
std::string QueryReplyEvent(const QueryReply& reply);
std::string QueryEndEvent(const AdminBackend& backend, const QueryParams& params,
                          const QuerySummary& outcome);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_ADMIN_ROUTES_H_
