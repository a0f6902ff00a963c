// Answers of the calls that talk to the cluster, as JSON texts in the shapes of
// docs/reference/api.md.
#ifndef SOTTO_CMD_SERVER_ADMIN_API_TALK_JSON_H_
#define SOTTO_CMD_SERVER_ADMIN_API_TALK_JSON_H_

#include <string>
#include <string_view>

#include "cmd/server/admin/admin_backend.h"
#include "cmd/server/admin/json_parts.h"

namespace sotto {

// Pieces of the stream that answers a query, without an envelope.
std::string QueryReplyJson(const QueryReply& reply);
// The last piece, in an envelope; not complete where somebody was silent.
std::string QueryEndJson(const Observer& observer, const QueryParams& params,
                         const QuerySummary& outcome);
std::string PingJson(const Observer& observer, std::string_view member, const PingResult& outcome);
std::string ReachJson(const DaemonSnapshot& snapshot, const ReachReport& report);

}  // namespace sotto

#endif  // SOTTO_CMD_SERVER_ADMIN_API_TALK_JSON_H_
