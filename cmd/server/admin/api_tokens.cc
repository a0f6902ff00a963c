#include "cmd/server/admin/api_tokens.h"

#include "absl/strings/str_cat.h"
#include "cmd/agent/enroll/token.h"
#include "cmd/api/request_parser.h"
#include "cmd/server/text.h"

namespace sotto {

absl::StatusOr<InviteParams> InviteParamsOf(const api::InviteRequest& request) {
  InviteParams params;
  params.name = request.name;
  params.group = request.group;
  const bool is_group = !params.group.empty();
  if (is_group && request.uses) return api::BadRequest("a group token has no \"uses\"");
  params.uses = static_cast<uint32_t>(request.uses.value_or(is_group ? 0 : 1));
  params.valid_s = request.valid_s.value_or(params.valid_s);
  // The limit of a group token is checked where the token is created.
  if (!is_group && params.valid_s > api::kTokenNumberMax) {
    return api::BadRequest(
        absl::StrCat("\"valid_s\" must be an integer from 1 to ", api::kTokenNumberMax));
  }
  params.ephemeral_s = request.ephemeral_s.value_or(0);
  params.addresses = request.addresses;
  if (request.allow == "") return api::BadRequest("\"allow\" is empty; \"none\" allows nothing");
  params.allow = request.allow.value_or("");
  return params;
}

absl::Status CheckTokenId(std::string_view id) {
  if (id.size() == kTokenIdDigits && id.find_first_not_of("0123456789abcdef") == id.npos)
    return absl::OkStatus();
  return api::BadRequest(absl::StrCat("\"id\" must have ", kTokenIdDigits, " hexadecimal digits"));
}

std::string InviteJson(const Observer& observer, const InviteParams& params, std::string_view token,
                       const api::Warnings& warnings) {
  api::Invitation out{.token = std::string(token),
                      .uses = params.uses,
                      .valid_s = params.valid_s,
                      .name = params.name,
                      .group = params.group,
                      .ephemeral_s = params.ephemeral_s,
                      .allow = params.allow,
                      .warnings = warnings};
  if (const absl::StatusOr<InviteToken> parsed = ParseToken(token); parsed.ok())
    out.id = TokenIdOf(*parsed);
  return Respond(api::kPostInvite, observer, out);
}

std::string TokensJson(const Observer& observer, const std::vector<TokenInfo>& tokens) {
  std::vector<api::Token> rows;
  for (const TokenInfo& token : tokens) {
    rows.push_back({.id = token.id,
                    .state = token.state,
                    .group = token.group,
                    .name = token.name,
                    .hosts = token.hosts,
                    .address = token.address,
                    .created_by = token.group.empty() ? observer.node : token.created_by,
                    .created = UtcSeconds(token.created_unix_s),
                    .expires = UtcSeconds(token.expires_unix_s)});
    if (token.uses != 0) rows.back().uses = token.uses;
    if (token.ephemeral_s != 0) rows.back().ephemeral_s = token.ephemeral_s;
  }
  return Respond(api::kGetTokens, observer, rows);
}

std::string GroupsJson(const Observer& observer, const std::vector<GroupEntry>& entries) {
  std::vector<api::Group> rows;
  rows.reserve(entries.size());
  for (const GroupEntry& entry : entries) {
    rows.push_back({entry.group, entry.allow, entry.changed_by, UtcSeconds(entry.changed_unix_s)});
  }
  return Respond(api::kGetGroups, observer, rows);
}

}  // namespace sotto
