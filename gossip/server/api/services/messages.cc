#include "gossip/server/api/services/messages.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "gossip/base/escape.h"
#include "gossip/server/api/describe_internal.h"

namespace sotto::api {
namespace {

// The node and the service registry check the lengths and alphabets, with their own error codes.
constexpr Rules kPort{.minimum = 1, .maximum = 65'535};
constexpr Rules kCheckCount{.minimum = 1, .maximum = 100};
constexpr Rules kCheckSeconds{.minimum = 0,
                              .maximum = 86'400,
                              .complaint = "must be a number of seconds above 0, at most 86400"};
constexpr Rules kOwnerCount{.minimum = 1, .maximum = 65'535};
constexpr Rules kInstanceStatus{.values = "passing failing draining"};

}  // namespace

SOTTO_MESSAGE(StateRequest, "", SOTTO_FIELD(prefix, kOmitIfEmpty),
              SOTTO_FIELD(member, kOmitIfEmpty), SOTTO_FIELD(all, kOmitIfEmpty));

SOTTO_MESSAGE(StateStreamRequest, "", SOTTO_FIELD(prefix, kOmitIfEmpty),
              SOTTO_FIELD(member, kOmitIfEmpty));

SOTTO_MESSAGE(StateUpdateRequest, "", SOTTO_FIELD(set, kOmitIfEmpty),
              SOTTO_FIELD(set_base64, kOmitIfEmpty), SOTTO_FIELD(unset, kOmitIfEmpty),
              SOTTO_FIELD(if_version, kOmitIfEmpty,
                          {.minimum = 0, .complaint = "must be a whole number"}));

SOTTO_MESSAGE(MemberDocument, "document", SOTTO_FIELD(member), SOTTO_FIELD(self),
              SOTTO_FIELD(version), SOTTO_FIELD(values), SOTTO_FIELD(values_base64));

SOTTO_MESSAGE(DocumentChange, "document_change", SOTTO_FIELD(member), SOTTO_FIELD(set),
              SOTTO_FIELD(set_base64), SOTTO_FIELD(unset));

SOTTO_MESSAGE(StateUpdated, "", SOTTO_FIELD(version), SOTTO_FIELD(changed, kOptional),
              SOTTO_FIELD(taken_over, kOmitIfEmpty));

SOTTO_MESSAGE(ServicesRequest, "", SOTTO_FIELD(name, kOmitIfEmpty), SOTTO_FIELD(all, kOmitIfEmpty),
              SOTTO_FIELD(tag, kOmitIfEmpty), SOTTO_FIELD(names, kOmitIfEmpty));

SOTTO_MESSAGE(Instance, "instance", SOTTO_FIELD(service), SOTTO_FIELD(id), SOTTO_FIELD(member),
              SOTTO_FIELD(member_state), SOTTO_FIELD(address), SOTTO_FIELD(port),
              SOTTO_FIELD(weight), SOTTO_FIELD(labels), SOTTO_FIELD(status, 0, kInstanceStatus),
              SOTTO_FIELD(reason, kNullIfEmpty), SOTTO_FIELD(served), SOTTO_FIELD(tags, kOptional),
              SOTTO_FIELD(fallback, kOmitIfEmpty), SOTTO_FIELD(unchecked, kOmitIfEmpty));

SOTTO_MESSAGE(CheckRequest, "", SOTTO_FIELD(http, kOmitIfEmpty), SOTTO_FIELD(tcp, kOmitIfEmpty),
              SOTTO_FIELD(ttl_s, kOmitIfEmpty | kAboveMinimum, kCheckSeconds),
              SOTTO_FIELD(address, kOmitIfEmpty), SOTTO_FIELD(port, kOmitIfEmpty, kPort),
              SOTTO_FIELD(interval_s, kOmitIfEmpty | kAboveMinimum, kCheckSeconds),
              SOTTO_FIELD(timeout_s, kOmitIfEmpty | kAboveMinimum, kCheckSeconds),
              SOTTO_FIELD(rise, kOmitIfEmpty, kCheckCount),
              SOTTO_FIELD(fall, kOmitIfEmpty, kCheckCount), SOTTO_FIELD(tls, kOmitIfEmpty),
              SOTTO_FIELD(headers, kOmitIfEmpty),
              SOTTO_FIELD(statuses, kOmitIfEmpty,
                          {.minimum = 200, .maximum = 599, .items_max = 400}),
              SOTTO_FIELD(remove_after_s, kOmitIfEmpty | kAboveMinimum, kCheckSeconds),
              SOTTO_FIELD(tls_ca, kOmitIfEmpty), SOTTO_FIELD(tls_server_name, kOmitIfEmpty),
              SOTTO_FIELD(tls_skip_verify, kOmitIfEmpty));

SOTTO_MESSAGE(AddServiceRequest, "", SOTTO_FIELD(name), SOTTO_FIELD(id, kOmitIfEmpty),
              SOTTO_FIELD(address, kOmitIfEmpty), SOTTO_FIELD(port, 0, kPort),
              SOTTO_FIELD(weight, kOmitIfEmpty, {.minimum = 1, .maximum = 256}),
              SOTTO_FIELD(labels, kOmitIfEmpty), SOTTO_FIELD(check, kOmitIfEmpty),
              SOTTO_FIELD(tags, kOmitIfEmpty));

SOTTO_MESSAGE(ServiceIdRequest, "", SOTTO_FIELD(id));

SOTTO_MESSAGE(LocalInstance, "local_instance", SOTTO_FIELD(service), SOTTO_FIELD(id),
              SOTTO_FIELD(source, 0, {.values = "config api program"}),
              SOTTO_FIELD(address, kNullIfEmpty), SOTTO_FIELD(port), SOTTO_FIELD(weight),
              SOTTO_FIELD(labels), SOTTO_FIELD(status, 0, kInstanceStatus),
              SOTTO_FIELD(reason, kNullIfEmpty),
              SOTTO_FIELD(check, 0, {.values = "none http tcp run ttl"}),
              SOTTO_FIELD(detail, kNullIfEmpty), SOTTO_FIELD(tags, kOptional),
              SOTTO_FIELD(changed, kOmitIfEmpty), SOTTO_FIELD(owner_uid, kOmitIfEmpty),
              SOTTO_FIELD(target, kOmitIfEmpty));

SOTTO_MESSAGE(RenderReport, "", SOTTO_FIELD(file, 0, {.bytes_max = 4096}),
              SOTTO_FIELD(problem, kOptional, {.bytes_max = 512}),
              SOTTO_FIELD(ttl_s, kOmitIfEmpty | kAboveMinimum, kCheckSeconds));

SOTTO_MESSAGE(EvictedMembers, "", SOTTO_FIELD(members), SOTTO_FIELD(replaced, kOptional),
              SOTTO_FIELD(forgotten, kOmitIfEmpty));

SOTTO_MESSAGE(OwnerRequest, "", SOTTO_FIELD(service), SOTTO_FIELD(key),
              SOTTO_FIELD(n, kOmitIfEmpty, kOwnerCount),
              SOTTO_FIELD(min, kOmitIfEmpty, kOwnerCount), SOTTO_FIELD(tag, kOmitIfEmpty));

SOTTO_MESSAGE(KeyOwners, "", SOTTO_FIELD(service), SOTTO_FIELD(key), SOTTO_FIELD(owners),
              SOTTO_FIELD(candidates), SOTTO_FIELD(candidates_hash));

void AddStateValue(const std::string& key, const std::string& bytes, Map<std::string>* text,
                   Map<std::string>* base64) {
  if (ValidUtf8(bytes) == bytes) {
    text->emplace_back(key, bytes);
  } else {
    base64->emplace_back(key, absl::Base64Escape(bytes));
  }
}

std::optional<Map<std::string>> DecodeStateValues(const Map<std::string>& text,
                                                  const Map<std::string>& base64) {
  Map<std::string> values = text;
  for (const auto& [key, encoded] : base64) {
    std::string bytes;
    if (!absl::Base64Unescape(encoded, &bytes)) return std::nullopt;
    values.emplace_back(key, std::move(bytes));
  }
  std::sort(values.begin(), values.end());
  return values;
}

}  // namespace sotto::api
