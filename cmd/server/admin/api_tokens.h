// The JSON of the admin API's calls below /v1/invite.
#ifndef SOTTO_CMD_SERVER_ADMIN_API_TOKENS_H_
#define SOTTO_CMD_SERVER_ADMIN_API_TOKENS_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/agent/enroll/invitations.h"
#include "cmd/server/admin/json_parts.h"
#include "crypto/pki/limited_groups.h"

namespace sotto {

// These checks go beyond the limits of each field. INVALID_ARGUMENT API_BAD_REQUEST.
absl::StatusOr<InviteParams> InviteParamsOf(const api::InviteRequest& request);
absl::Status CheckTokenId(std::string_view id);

std::string InviteJson(const Observer& observer, const InviteParams& params, std::string_view token,
                       const api::Warnings& warnings);
std::string TokensJson(const Observer& observer, const std::vector<TokenInfo>& tokens);
std::string GroupsJson(const Observer& observer, const std::vector<GroupEntry>& entries);

}  // namespace sotto

#endif  // SOTTO_CMD_SERVER_ADMIN_API_TOKENS_H_
