// The JSON of the admin API's calls below /v1/invite.
#ifndef SOTTO_CMD_SOTTOD_ADMIN_API_TOKENS_H_
#define SOTTO_CMD_SOTTOD_ADMIN_API_TOKENS_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/sottod/admin/json_parts.h"
#include "store/enroll/invitations.h"

namespace sotto {

// {"uses":8,"valid_s":3600,"name":"gw-4"} or {"group":"web","valid_s":86400,"ephemeral_s":600},
// either with "addresses":["seeds.example.com:7950"]. Each may be left out.
absl::StatusOr<InviteParams> ParseInviteBody(std::string_view text);
// {"id":"0123456789abcdef"}
absl::StatusOr<std::string> ParseTokenIdBody(std::string_view text);

std::string InviteJson(const Observer& observer, const InviteParams& params,
                       std::string_view token);
std::string TokensJson(const Observer& observer, const std::vector<TokenInfo>& tokens);
std::string TokenRevokedJson(const Observer& observer, std::string_view id,
                             const UnconfirmedIssuers& unconfirmed);

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_ADMIN_API_TOKENS_H_
