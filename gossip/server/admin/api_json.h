// The daemon's answers as JSON texts, in the shapes of docs/reference/api.md.
//
// Pure: a snapshot in, a text out. Every answer stands in the same envelope.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_API_JSON_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_API_JSON_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/agent/certs/ca_admin.h"
#include "gossip/server/admin/admin_backend.h"
#include "gossip/server/admin/json_parts.h"
#include "gossip/server/advice.h"
#include "gossip/server/event_ring.h"

namespace sotto {

std::string VersionJson(const Observer& observer, std::string_view version);
std::string StatusJson(const DaemonSnapshot& snapshot);
// Without `all`, only what is still shown: neither the forgotten nor those gone for long.
std::string MembersJson(const DaemonSnapshot& snapshot, bool all);
// NOT_FOUND MEMBER_UNKNOWN.
absl::StatusOr<std::string> MemberJson(const DaemonSnapshot& snapshot, std::string_view name,
                                       const std::vector<SuspicionCase>& cases);
std::string EventsJson(const Observer& observer, const EventRing::Page& page);
// One event without an envelope, as the stream sends it.
std::string EventJson(const RingEvent& event);
std::string EvictJson(const Observer& observer, std::string_view name, const EvictOutcome& outcome);
std::string TagsJson(const Observer& observer, const std::vector<Tag>& tags,
                     std::optional<bool> changed = std::nullopt);
std::string CertsJson(const DaemonSnapshot& snapshot);
std::string MemberCertsJson(const Observer& observer, const std::vector<MemberCertificate>& all);
std::string CaJson(const Observer& observer, const CaStatus& status);
std::string InviteJson(const Observer& observer, const InviteParams& params, std::string_view token,
                       const api::Warnings& warnings);
std::string TokensJson(const Observer& observer, const std::vector<TokenInfo>& tokens);
std::string GroupsJson(const Observer& observer, const std::vector<GroupEntry>& entries);
std::string PingJson(const Observer& observer, std::string_view member, const PingResult& outcome);
std::string ReachJson(const DaemonSnapshot& snapshot, const ReachReport& report);

// A problem+json text; `title` and `fix` come from the page of the status's code, with `values`
// where the page has examples.
std::string ProblemJson(int http_status, const absl::Status& status, const RealValues& values = {});

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_API_JSON_H_
