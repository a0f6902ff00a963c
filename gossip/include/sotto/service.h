// A service instance that a member offers, and its record: a reserved key of the member's document.
//
// Every receiver validates a record, so names and labels are safe in DNS and configuration files.
// Tags are free text, so they are not safe there.
// Ownership: values. Threads: pure functions. Errors: INVALID_ARGUMENT SERVICE_INVALID.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_SERVICE_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_SERVICE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"

namespace sotto {

inline constexpr size_t kServicesMax = 64;  // instances per member
inline constexpr size_t kServiceLabelsMax = 16;
inline constexpr size_t kServiceTagsMax = 64;
inline constexpr size_t kServiceTagBytesMax = 1024;
inline constexpr size_t kServiceAllTagsBytesMax = 8192;
inline constexpr uint32_t kServiceWeightMax = 256;
inline constexpr std::string_view kServiceKeyPrefix = "_sotto/service/";  // followed by the id

enum class ServiceStatus : uint8_t { kPassing, kFailing, kDraining };

// Why an instance is failing. The output of a check is never gossiped.
enum class ServiceReason : uint8_t {
  kNone,
  kStarting,
  kRefused,
  kTimeout,
  kHttpStatus,
  kExitStatus,
  kTtlExpired,
  kReported,
  kError,  // also any reason of a later release
};

// "passing", "failing", "draining".
std::string_view ToString(ServiceStatus status);
// "" for kNone, then "starting", "refused", "timeout", "http_status", and so on.
std::string_view ToString(ServiceReason reason);
std::optional<ServiceStatus> ParseServiceStatus(std::string_view text);
std::optional<ServiceReason> ParseServiceReason(std::string_view text);

// How other nodes can test an instance once gossip has lost its member. All members can read it.
struct SharedCheck {
  enum class Kind : uint8_t {
    kPrivate,  // only the owner can tell whether the instance is healthy
    kConnect,  // a TCP connection is enough
    kHttp,     // a GET request without TLS or extra headers
    kUnknown,  // the record omits the check, as in a full state; it counts as kPrivate
  };
  Kind kind = Kind::kPrivate;
  uint16_t port = 0;  // 0: the instance's port
  // The rest applies only to kHttp.
  std::string path{};             // without a query string
  std::set<uint16_t> statuses{};  // those that pass; empty: 200 to 299
  uint32_t timeout_ms = 2000;
  uint32_t interval_ms = 2000;  // other nodes wait at least 2 s
  uint32_t rise = 2;            // successes in a row that make a failing instance pass
  uint32_t fall = 2;            // failures in a row that make a passing instance fail

  friend bool operator==(const SharedCheck&, const SharedCheck&) = default;
};

struct Service {
  std::string name{};
  std::string id{};       // unique on its member; empty: the name
  std::string address{};  // an IP address; empty: the member's first advertised address
  uint16_t port = 0;
  uint32_t weight = 1;  // 1 to kServiceWeightMax
  std::map<std::string, std::string> labels{};
  ServiceStatus status = ServiceStatus::kPassing;
  ServiceReason reason = ServiceReason::kNone;
  std::vector<std::string> tags{};  // free text, in the owner's order
  SharedCheck check{};

  bool HasTag(std::string_view tag) const;
  friend bool operator==(const Service&, const Service&) = default;
};

// A DNS label of 1 to 62 bytes of [A-Za-z0-9_-], the first and the last a letter or a digit.
absl::Status ValidateServiceName(std::string_view name);
// 1 to 64 bytes of [A-Za-z0-9._:-], the first a letter or a digit.
absl::Status ValidateServiceId(std::string_view id);
// The key has 1 to 63 bytes of [A-Za-z0-9._-], the first a letter or a digit. The value has at most
// 128 bytes of [A-Za-z0-9._:/@+=-].
absl::Status ValidateServiceLabel(std::string_view key, std::string_view value);
// 1 to kServiceTagBytesMax bytes of UTF-8 without ASCII control characters.
absl::Status ValidateServiceTag(std::string_view tag);
absl::Status ValidateService(const Service& service);

std::string ServiceKey(std::string_view id);
// `service` must be valid. The length depends on neither the status nor the reason, so a change of
// health always fits in the document.
std::string EncodeServiceRecord(const Service& service);
// Returns nothing for an invalid record. Unknown fields are skipped.
std::optional<Service> DecodeServiceRecord(std::string_view id, std::string_view record);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_SERVICE_H_
