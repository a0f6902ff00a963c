// Profiles of NodeOptions, and what can be told of them without touching the system.
#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/contacts.h"
#include "gossip/wire/statement_codec.h"
#include "sotto/coded_error.h"
#include "sotto/node.h"

namespace sotto {
namespace {

absl::Status Invalid(std::string_view code, const std::string& field, const std::string& message) {
  return CodedError(absl::StatusCode::kInvalidArgument, code, absl::StrCat(field, ": ", message));
}

NodeOptions With(ProtocolOptions protocol) {
  NodeOptions options;
  options.protocol = std::move(protocol);
  return options;
}

absl::Status ValidateEndpoints(const std::string& field, const std::vector<std::string>& texts) {
  for (const std::string& text : texts) {
    const auto endpoint = ParseEndpoint(text);
    if (!endpoint.ok()) return WithContext(endpoint.status(), field);
  }
  return absl::OkStatus();
}

absl::Status ValidateAddresses(const NodeOptions& options) {
  if (options.bind.empty()) return Invalid(codes::kAddressInvalid, "bind", "no address to bind");
  SOTTO_RETURN_IF_ERROR(ValidateEndpoints("bind", options.bind));
  SOTTO_RETURN_IF_ERROR(ValidateEndpoints("advertise", options.advertise));
  if (options.join.size() > kContactsMax) {
    return Invalid(codes::kOptionsInvalid, "join",
                   absl::StrCat("must have at most ", kContactsMax, " addresses"));
  }
  for (const std::string& contact : options.join) {
    const auto parts = SplitHostPort(contact);
    if (!parts.ok()) return WithContext(parts.status(), "join");
  }
  if (options.hints.size() > kHintsMax) {
    return Invalid(codes::kOptionsInvalid, "hints",
                   absl::StrCat("the number of entries must be at most ", kHintsMax));
  }
  for (const std::string& hint : options.hints) {
    const auto parts = SplitHostPort(hint);
    if (!parts.ok()) return WithContext(parts.status(), "hints");
  }
  return absl::OkStatus();
}

absl::Status ValidateState(const NodeOptions& options) {
  const absl::StatusOr<StateEntries> keys = ApplyStateUpdate({}, {.set = options.state});
  if (!keys.ok()) return WithContext(keys.status(), "state");
  const absl::Status all = ApplyStateUpdate(*keys, {.offer = options.services}).status();
  return all.ok() ? all : WithContext(all, "services");
}

absl::Status ValidateSecrets(const NodeOptions& options) {
  const std::pair<const char*, const std::string*> texts[] = {
      {"tls.ca_pem", &options.tls.ca_pem},
      {"tls.cert_pem", &options.tls.cert_pem},
      {"tls.key_pem", &options.tls.key_pem},
  };
  for (const auto& [field, text] : texts) {
    if (!text->empty()) continue;
    return WithDetail(Invalid(codes::kOptionsInvalid, field, "must not be empty"),
                      ErrorDetail::kTlsSetting, field);
  }
  if (options.keys.empty()) {
    return Invalid(codes::kKeyMissing, "keys", "a node cannot start without a key");
  }
  std::set<KeyId> ids;
  for (const ClusterKeyRef& key : options.keys) {
    if (!key) return Invalid(codes::kKeyMissing, "keys", "must not contain a null key");
    if (!ids.insert(key->id()).second) {
      return Invalid(codes::kOptionsInvalid, "keys", "must not contain the same key twice");
    }
  }
  return absl::OkStatus();
}

}  // namespace

NodeOptions NodeOptions::Lan() { return With(ProtocolOptions::Lan()); }
NodeOptions NodeOptions::Local() { return With(ProtocolOptions::Local()); }
NodeOptions NodeOptions::Wan() { return With(ProtocolOptions::Wan()); }

absl::Status NodeOptions::Validate() const {
  if (!IsValidClusterName(cluster)) {
    return Invalid(codes::kClusterNameInvalid, "cluster",
                   "must have 1 to 40 characters from [A-Za-z0-9._-]");
  }
  if (!IsValidMemberName(name)) {
    return Invalid(codes::kMemberNameInvalid, "name",
                   "must have 1 to 128 characters from [A-Za-z0-9._-]");
  }
  if (const auto error = protocol.Validate()) {
    return Invalid(codes::kOptionsInvalid, absl::StrCat("protocol.", error->field), error->message);
  }
  SOTTO_RETURN_IF_ERROR(ValidateAddresses(*this));
  std::vector<Tag> sorted = tags;
  std::sort(sorted.begin(), sorted.end());
  if (!AreValidTags(sorted)) {
    return Invalid(codes::kTagsInvalid, "tags",
                   "must have distinct keys and at most 512 bytes in total");
  }
  SOTTO_RETURN_IF_ERROR(ValidateState(*this));
  SOTTO_RETURN_IF_ERROR(ValidateSecrets(*this));
  if (boot_number == 0) return Invalid(codes::kOptionsInvalid, "boot_number", "must be at least 1");
  return absl::OkStatus();
}

}  // namespace sotto
