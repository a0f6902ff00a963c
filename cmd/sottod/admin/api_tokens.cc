#include "cmd/sottod/admin/api_tokens.h"

#include <limits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/sottod/admin/api_request.h"
#include "cmd/sottod/text.h"
#include "gossip/base/status_macros.h"
#include "store/enroll/token.h"

namespace sotto {
namespace {

namespace json = boost::json;

// For a token of one issuer. The limits of a group token are checked where it is created.
constexpr int64_t kNumberMax = 366 * 86'400LL;

absl::StatusOr<int64_t> NumberIn(const json::object& body, const char* key, int64_t fallback,
                                 int64_t max) {
  const json::value* value = body.if_contains(key);
  if (value == nullptr) return fallback;
  const int64_t* given = value->if_int64();
  if (given != nullptr && *given >= 1 && *given <= max) return *given;
  return BadRequest(absl::StrCat("\"", key, "\" must be an integer from 1 to ", max));
}

absl::StatusOr<std::string> TextIn(const json::object& body, const char* key) {
  const json::value* value = body.if_contains(key);
  if (value == nullptr) return "";
  const json::string* text = value->if_string();
  if (text != nullptr && text->size() <= kMemberNameBytesMax) {
    return std::string(text->data(), text->size());
  }
  return BadRequest(
      absl::StrCat("\"", key, "\" must be a string of at most ", kMemberNameBytesMax, " bytes"));
}

json::value NullIfZero(int64_t number) { return number == 0 ? json::value() : json::value(number); }

}  // namespace

absl::StatusOr<InviteParams> ParseInviteBody(std::string_view text) {
  SOTTO_ASSIGN_OR_RETURN(
      const json::object body,
      JsonBody(text, {"uses", "valid_s", "name", "group", "ephemeral_s", "addresses"}));
  InviteParams params;
  SOTTO_ASSIGN_OR_RETURN(params.name, TextIn(body, "name"));
  SOTTO_ASSIGN_OR_RETURN(params.group, TextIn(body, "group"));
  const bool is_group = !params.group.empty();
  if (is_group && body.contains("uses")) return BadRequest("a group token has no \"uses\"");
  SOTTO_ASSIGN_OR_RETURN(const int64_t uses, NumberIn(body, "uses", is_group ? 0 : 1, kNumberMax));
  params.uses = static_cast<uint32_t>(uses);
  SOTTO_ASSIGN_OR_RETURN(params.valid_s,
                         NumberIn(body, "valid_s", params.valid_s,
                                  is_group ? std::numeric_limits<int64_t>::max() : kNumberMax));
  SOTTO_ASSIGN_OR_RETURN(params.ephemeral_s, NumberIn(body, "ephemeral_s", 0, kNumberMax));
  SOTTO_ASSIGN_OR_RETURN(params.addresses,
                         JsonTexts(body, "addresses", kTokenAddressesMax, kContactBytesMax));
  return params;
}

absl::StatusOr<std::string> ParseTokenIdBody(std::string_view text) {
  SOTTO_ASSIGN_OR_RETURN(const json::object body, JsonBody(text, {"id"}));
  SOTTO_ASSIGN_OR_RETURN(std::string id, TextIn(body, "id"));
  if (id.size() == kTokenIdDigits && id.find_first_not_of("0123456789abcdef") == id.npos) return id;
  return BadRequest(absl::StrCat("\"id\" must have ", kTokenIdDigits, " hexadecimal digits"));
}

std::string InviteJson(const Observer& observer, const InviteParams& params,
                       std::string_view token) {
  json::object data{{"token", Text(token)},
                    {"uses", params.uses},
                    {"valid_s", params.valid_s},
                    {"name", Text(params.name)},
                    {"group", NullIfEmpty(params.group)},
                    {"ephemeral_s", NullIfZero(params.ephemeral_s)}};
  if (const absl::StatusOr<InviteToken> parsed = ParseToken(token); parsed.ok()) {
    data["id"] = TokenIdOf(*parsed);
  }
  return Serialize(Envelope("sotto.invite/1", observer, std::move(data)));
}

std::string TokensJson(const Observer& observer, const std::vector<TokenInfo>& tokens) {
  json::array rows;
  for (const TokenInfo& token : tokens) {
    rows.push_back(
        json::object{{"id", token.id},
                     {"state", token.state},
                     {"group", NullIfEmpty(token.group)},
                     {"name", NullIfEmpty(token.name)},
                     {"hosts", token.hosts},
                     {"uses", NullIfZero(token.uses)},
                     {"ephemeral_s", NullIfZero(token.ephemeral_s)},
                     {"address", NullIfEmpty(token.address)},
                     {"created_by", Text(token.group.empty() ? observer.node : token.created_by)},
                     {"created", UtcSeconds(token.created_unix_s)},
                     {"expires", UtcSeconds(token.expires_unix_s)}});
  }
  return Serialize(Envelope("sotto.tokens/1", observer, std::move(rows)));
}

std::string TokenRevokedJson(const Observer& observer, std::string_view id,
                             const UnconfirmedIssuers& unconfirmed) {
  return Serialize(Envelope("sotto.token_revoked/1", observer,
                            json::object{{"id", Text(id)}, {"unconfirmed", Texts(unconfirmed)}},
                            unconfirmed.empty()));
}

}  // namespace sotto
