#include "sotto/service.h"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "gossip/base/escape.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "gossip/state/error_text_internal.h"
#include "gossip/state/shared_check.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

constexpr size_t kServiceNameBytesMax = 62;  // an SRV name adds an underscore
constexpr size_t kServiceIdBytesMax = 64;
constexpr size_t kLabelKeyBytesMax = 63;
constexpr size_t kLabelValueBytesMax = 128;
constexpr size_t kHttpPathBytesMax = 1024;
constexpr size_t kHealthBytes = 20;  // the longest status and the longest reason fit
constexpr std::string_view kLabelField = "label.";
// For the keys that IsOriginalLabelKey rejects. Stored and signed records have both fields.
constexpr std::string_view kWideLabelField = "meta.";

constexpr std::string_view kStatusWords[] = {"passing", "failing", "draining"};
constexpr std::string_view kReasonWords[] = {
    "",         "starting", "refused", "timeout", "http_status", "exit_status", "ttl_expired",
    "reported", "error"};

template <typename Enum>
std::optional<Enum> FindWord(std::span<const std::string_view> words, std::string_view text) {
  const auto found = std::ranges::find(words, text);
  if (found == words.end()) return std::nullopt;
  return static_cast<Enum>(found - words.begin());
}

template <typename... Parts>
absl::Status InvalidService(const Parts&... parts) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kServiceInvalid,
                    absl::StrCat(parts...));
}

bool IsServiceWord(std::string_view text, size_t bytes_max, std::string_view others) {
  return !text.empty() && text.size() <= bytes_max && IsAlphanumericOr(text.substr(0, 1), "") &&
         IsAlphanumericOr(text, others);
}

bool IsOriginalLabelKey(std::string_view key) {
  return IsAlphanumericOr(key, "_") && absl::ascii_isalpha(static_cast<unsigned char>(key.front()));
}

absl::Status ValidateServiceTags(const std::vector<std::string>& tags) {
  size_t bytes = 0;
  for (const std::string& tag : tags) {
    SOTTO_RETURN_IF_ERROR(ValidateServiceTag(tag));
    bytes += tag.size();
  }
  if (tags.size() <= kServiceTagsMax && bytes <= kServiceAllTagsBytesMax) return absl::OkStatus();
  return InvalidService("an instance can have at most ", kServiceTagsMax, " tags with ",
                        kServiceAllTagsBytesMax, " bytes in total");
}

bool IsServiceAddress(const std::string& address, uint16_t port) {
  // ParseIp would ignore a scope, and anything after a zero byte.
  if (!IsAlphanumericOr(address, ".:")) return false;
  std::optional<Endpoint> endpoint = ParseIp(address);
  if (!endpoint) return false;
  endpoint->port = port;
  return !IsUnroutable(*endpoint);
}

absl::Status ValidateSharedCheck(const SharedCheck& check) {
  if (check.kind > SharedCheck::Kind::kUnknown) {
    return InvalidService("check.kind is not a value of its enum");
  }
  if (check.kind != SharedCheck::Kind::kHttp) return absl::OkStatus();
  SOTTO_RETURN_IF_ERROR(CheckHttpPath(check.path));
  if (check.path.find('?') != std::string::npos) {
    return InvalidService("a check that other members repeat cannot have a query string");
  }
  const auto is_final = [](uint16_t status) { return status >= 200 && status <= 599; };
  if (std::ranges::all_of(check.statuses, is_final)) return absl::OkStatus();
  return InvalidService("the statuses of a check must be from 200 to 599");
}

// "tcp PORT", or "http PORT TIMEOUT_MS PATH" and the statuses.
std::optional<SharedCheck> ParseSharedCheck(std::string_view text) {
  const std::vector<std::string> words = absl::StrSplit(std::string(text), ' ');
  SharedCheck check{.kind = SharedCheck::Kind::kConnect};
  if (words.size() < 2 || !ParseDecimal(words[1], &check.port)) return std::nullopt;
  if (words[0] == "tcp" && words.size() == 2) return check;
  if (words[0] != "http" || words.size() < 4 || !ParseDecimal(words[2], &check.timeout_ms)) {
    return std::nullopt;
  }
  check.kind = SharedCheck::Kind::kHttp;
  check.path = words[3];
  for (const std::string& word : std::span(words).subspan(4)) {
    uint16_t status = 0;
    if (!ParseDecimal(word, &status)) return std::nullopt;
    check.statuses.insert(status);
  }
  return check;
}

// These have their own fields after `check`, because 0.10.0 rejects a check with further words.
constexpr std::array<std::pair<std::string_view, uint32_t SharedCheck::*>, 3> kCheckPaceFields = {
    {{"check.interval_ms", &SharedCheck::interval_ms},
     {"check.rise", &SharedCheck::rise},
     {"check.fall", &SharedCheck::fall}}};

void EncodeCheckPace(const SharedCheck& check, std::string* record) {
  if (check.kind != SharedCheck::Kind::kHttp) return;
  const SharedCheck defaults;
  for (const auto& [field, member] : kCheckPaceFields) {
    if (check.*member == defaults.*member) continue;
    absl::StrAppend(record, std::string(field), "=", check.*member, "\n");
  }
}

// An invalid value leaves the default.
void DecodeCheckPace(std::string_view field, std::string_view value, SharedCheck* check) {
  if (check->kind != SharedCheck::Kind::kHttp) return;
  for (const auto& [name, member] : kCheckPaceFields) {
    uint32_t number = 0;
    if (field == name && ParseDecimal(value, &number)) check->*member = number;
  }
}

bool DecodeRecordField(std::string_view field, std::string_view value, Service* service) {
  if (field == "port") return ParseDecimal(value, &service->port);
  if (field == "weight") return ParseDecimal(value, &service->weight);
  if (field.starts_with(kLabelField) || field.starts_with(kWideLabelField)) {
    return service->labels.size() < kServiceLabelsMax &&
           service->labels.emplace(field.substr(field.find('.') + 1), value).second;
  }
  if (field == "tag") {
    service->tags.emplace_back(value);
    return service->tags.size() <= kServiceTagsMax;
  }
  if (field == "name") service->name = value;
  if (field == "address") service->address = value;
  if (field == "check") service->check = DecodeSharedCheck(value);
  DecodeCheckPace(field, value, &service->check);
  if (field == "status") {
    service->status = ParseServiceStatus(value).value_or(ServiceStatus::kFailing);
  }
  if (field == "reason") {
    service->reason = ParseServiceReason(value).value_or(ServiceReason::kError);
  }
  return true;
}

}  // namespace

std::string_view ToString(ServiceStatus status) {
  return kStatusWords[static_cast<size_t>(status)];
}

std::string_view ToString(ServiceReason reason) {
  return kReasonWords[static_cast<size_t>(reason)];
}

std::optional<ServiceStatus> ParseServiceStatus(std::string_view text) {
  return FindWord<ServiceStatus>(kStatusWords, text);
}

std::optional<ServiceReason> ParseServiceReason(std::string_view text) {
  return FindWord<ServiceReason>(kReasonWords, text);
}

bool Service::HasTag(std::string_view tag) const {
  return std::ranges::find(tags, tag) != tags.end();
}

absl::Status ValidateServiceName(std::string_view name) {
  if (IsServiceWord(name, kServiceNameBytesMax, "_-") &&
      IsAlphanumericOr(name.substr(name.size() - 1), "")) {
    return absl::OkStatus();
  }
  return InvalidService("the service name ", internal::QuotedExcerpt(name), " must have 1 to ",
                        kServiceNameBytesMax,
                        " characters from [A-Za-z0-9_-] and must start and end with a letter or a "
                        "digit");
}

absl::Status ValidateServiceId(std::string_view id) {
  if (IsServiceWord(id, kServiceIdBytesMax, "._:-")) return absl::OkStatus();
  return InvalidService("the instance id ", internal::QuotedExcerpt(id), " must have 1 to ",
                        kServiceIdBytesMax,
                        " characters from [A-Za-z0-9._:-] and must start with a letter or a digit");
}

absl::Status ValidateServiceTag(std::string_view tag) {
  const auto is_control = [](char c) { return absl::ascii_iscntrl(static_cast<unsigned char>(c)); };
  if (!tag.empty() && tag.size() <= kServiceTagBytesMax && std::ranges::none_of(tag, is_control) &&
      ValidUtf8(tag) == tag) {
    return absl::OkStatus();
  }
  return InvalidService("the tag ", internal::QuotedExcerpt(tag), " must have 1 to ",
                        kServiceTagBytesMax, " bytes of UTF-8 without control characters");
}

absl::Status ValidateServiceLabel(std::string_view key, std::string_view value) {
  if (!IsServiceWord(key, kLabelKeyBytesMax, "._-")) {
    return InvalidService(
        "the label name ", internal::QuotedExcerpt(key), " must have 1 to ", kLabelKeyBytesMax,
        " characters from [A-Za-z0-9._-] and must start with a letter or a digit");
  }
  if (value.size() > kLabelValueBytesMax || !IsAlphanumericOr(value, "._:/@+=-")) {
    return InvalidService("the value of the label ", internal::QuotedExcerpt(key),
                          " must have at most ", kLabelValueBytesMax,
                          " characters from [A-Za-z0-9._:/@+=-]; use a tag for other text");
  }
  return absl::OkStatus();
}

absl::Status CheckHttpPath(std::string_view path) {
  if (!path.starts_with('/')) {
    return InvalidService(
        "check.http must be a path such as \"/healthz\", not a URL; the check connects to the "
        "service's own address and port. For HTTPS, also set check.tls");
  }
  const auto is_visible = [](char c) { return c > ' ' && c <= '~'; };
  if (path.size() <= kHttpPathBytesMax && std::ranges::all_of(path, is_visible)) {
    return absl::OkStatus();
  }
  return InvalidService("check.http must have at most ", kHttpPathBytesMax,
                        " ASCII characters and no spaces; percent-encode the others");
}

absl::Status ValidateService(const Service& service) {
  SOTTO_RETURN_IF_ERROR(ValidateServiceName(service.name));
  if (!service.id.empty()) SOTTO_RETURN_IF_ERROR(ValidateServiceId(service.id));
  if (service.port == 0) return InvalidService("the port must be from 1 to 65535");
  if (!service.address.empty() && !IsServiceAddress(service.address, service.port)) {
    return InvalidService("the address ", internal::QuotedExcerpt(service.address),
                          " must be a unicast IP address without a port or a scope");
  }
  if (service.weight == 0 || service.weight > kServiceWeightMax) {
    return InvalidService("the weight must be from 1 to ", kServiceWeightMax);
  }
  if (service.status > ServiceStatus::kDraining || service.reason > ServiceReason::kError) {
    return InvalidService("the status or the reason is not a value of its enum");
  }
  if (service.labels.size() > kServiceLabelsMax) {
    return InvalidService("an instance can have at most ", kServiceLabelsMax, " labels");
  }
  for (const auto& [key, value] : service.labels) {
    SOTTO_RETURN_IF_ERROR(ValidateServiceLabel(key, value));
  }
  SOTTO_RETURN_IF_ERROR(ValidateSharedCheck(service.check));
  return ValidateServiceTags(service.tags);
}

std::string EncodeSharedCheck(const SharedCheck& check) {
  switch (check.kind) {
    case SharedCheck::Kind::kPrivate:
      return "private";
    case SharedCheck::Kind::kConnect:
      return absl::StrCat("tcp ", check.port);
    case SharedCheck::Kind::kHttp:
      return absl::StrCat("http ", check.port, " ", check.timeout_ms, " ", check.path,
                          check.statuses.empty() ? "" : " ", absl::StrJoin(check.statuses, " "));
    case SharedCheck::Kind::kUnknown:
      break;
  }
  return "";
}

SharedCheck DecodeSharedCheck(std::string_view text) {
  if (text.empty()) return {.kind = SharedCheck::Kind::kUnknown};
  const std::optional<SharedCheck> check = ParseSharedCheck(text);
  return check && ValidateSharedCheck(*check).ok() ? *check : SharedCheck();
}

std::string ServiceKey(std::string_view id) { return std::string(kServiceKeyPrefix).append(id); }

std::string EncodeServiceRecord(const Service& service) {
  const std::string status(ToString(service.status));
  const std::string reason(ToString(service.reason));
  std::string record =
      absl::StrCat("name=", service.name, "\nport=", service.port, "\nweight=", service.weight,
                   "\nstatus=", status, "\nreason=", reason, "\n");
  if (!service.address.empty()) absl::StrAppend(&record, "address=", service.address, "\n");
  for (const auto& [key, value] : service.labels) {
    const std::string field(IsOriginalLabelKey(key) ? kLabelField : kWideLabelField);
    absl::StrAppend(&record, field, key, "=", value, "\n");
  }
  for (const std::string& tag : service.tags) absl::StrAppend(&record, "tag=", tag, "\n");
  const std::string check = EncodeSharedCheck(service.check);
  if (!check.empty()) absl::StrAppend(&record, "check=", check, "\n");
  EncodeCheckPace(service.check, &record);
  record.append(kHealthBytes - status.size() - reason.size(), '\n');
  return record;
}

std::optional<Service> DecodeServiceRecord(std::string_view id, std::string_view record) {
  Service service{
      .id = std::string(id), .status = ServiceStatus::kFailing, .check = DecodeSharedCheck("")};
  while (!record.empty()) {
    const std::string_view line = record.substr(0, record.find('\n'));
    record.remove_prefix(std::min(line.size() + 1, record.size()));
    if (line.empty()) continue;
    const size_t equals = line.find('=');
    if (equals == std::string_view::npos ||
        !DecodeRecordField(line.substr(0, equals), line.substr(equals + 1), &service)) {
      return std::nullopt;
    }
  }
  if (id.empty() || !ValidateService(service).ok()) return std::nullopt;
  return service;
}

}  // namespace sotto
