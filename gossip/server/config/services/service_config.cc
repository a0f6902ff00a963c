#include "gossip/server/config/services/service_config.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/base/duration.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "gossip/server/config/schema.h"
#include "gossip/state/shared_check.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/files/typed_path.h"

namespace sotto {
namespace {

constexpr size_t kHttpHeadersBytesMax = 2048;
constexpr Duration kCheckTimeMin = Duration::Millis(100);
constexpr Duration kCheckTimeMax = Duration::Hours(24);

absl::Status InvalidService(const std::string& message) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kServiceInvalid, message);
}

absl::Status CheckNumber(const char* field, std::optional<int64_t> number, int64_t max) {
  if (!number || (*number >= 1 && *number <= max)) return absl::OkStatus();
  return InvalidService(absl::StrCat(field, " is ", *number, "; expected 1 to ", max));
}

absl::Status CheckTime(const char* field, std::optional<Duration> time) {
  if (!time || (*time >= kCheckTimeMin && *time <= kCheckTimeMax)) return absl::OkStatus();
  return InvalidService(absl::StrCat(field, " is ", ToText(*time), "; expected ",
                                     ToText(kCheckTimeMin), " to ", ToText(kCheckTimeMax)));
}

absl::Status CheckHttpOptions(const ServiceCheck& check) {
  if (!check.http && !(check.headers.empty() && check.statuses.empty())) {
    return InvalidService("check.headers and check.statuses apply only to http checks");
  }
  for (const int64_t status : check.statuses) {
    if (status >= 200 && status <= 599) continue;
    return InvalidService(absl::StrCat("check.statuses has ", status, "; expected 200 to 599"));
  }
  const auto fits_value = [](char c) { return c >= ' ' && c <= '~'; };
  size_t bytes = 0;
  for (const auto& [name, value] : check.headers) {
    if (name.empty() || !IsAlphanumericOr(name, "-_") || !std::ranges::all_of(value, fits_value)) {
      return InvalidService(
          "check.headers needs names of letters, digits, - and _, and values of printable ASCII");
    }
    bytes += name.size() + value.size() + 4;
  }
  if (bytes <= kHttpHeadersBytesMax) return absl::OkStatus();
  return InvalidService(
      absl::StrCat("check.headers must have at most ", kHttpHeadersBytesMax, " bytes"));
}

absl::Status CheckTlsOptions(const ServiceCheck& check) {
  constexpr size_t kPathBytesMax = 1024;
  constexpr size_t kServerNameBytesMax = 253;
  const std::string& ca = check.tls_ca;
  const std::string& name = check.tls_server_name;
  if (!check.tls && (!ca.empty() || !name.empty() || check.tls_skip_verify)) {
    return InvalidService("check.tls_ca, tls_server_name and tls_skip_verify need check.tls");
  }
  if (!ca.empty() && check.tls_skip_verify) {
    return InvalidService("check.tls_ca has no effect with tls_skip_verify; remove one of them");
  }
  if (!ca.empty() &&
      (ca.front() != '/' || ca.size() > kPathBytesMax || ca.find('\0') != std::string::npos)) {
    return InvalidService("check.tls_ca must be the absolute path of a PEM file");
  }
  // OpenSSL would take a leading dot as a wildcard.
  if (name.size() > kServerNameBytesMax || name.starts_with('.') ||
      !IsAlphanumericOr(name, "-_.")) {
    return InvalidService("check.tls_server_name must be a host name, such as shop.example.com");
  }
  return absl::OkStatus();
}

absl::Status CheckCommand(const std::vector<std::string>& run) {
  for (const std::string& word : run) {
    if (word.find('\0') != std::string::npos) return InvalidService("check.run has a NUL byte");
  }
  if (LooksLikeSecret(run.front()))
    return InvalidService(std::string("check.run: ") + kSecretInValue);
  if (run.front().find('/') != std::string::npos) return absl::OkStatus();
  return InvalidService("check.run must start with a path that contains a /; PATH is not searched");
}

absl::Status CheckHealthCheck(const ServiceCheck& check) {
  const int kinds = int{check.http.has_value()} + int{check.tcp} + int{!check.run.empty()} +
                    int{check.ttl.has_value()};
  if (kinds != 1) return InvalidService("a check needs exactly one of http, tcp, run and ttl");
  if (!check.Connects() && (check.port || !check.address.empty() || check.tls)) {
    return InvalidService(
        "check.address, check.port and check.tls apply only to http and tcp checks");
  }
  if (check.remove_after && !check.ttl) {
    return InvalidService("check.remove_after applies only to ttl checks");
  }
  if (check.ttl && (check.interval || check.timeout || check.rise || check.fall)) {
    return InvalidService("a ttl check has no interval, timeout, rise or fall");
  }
  if (check.http) SOTTO_RETURN_IF_ERROR(CheckHttpPath(*check.http));
  SOTTO_RETURN_IF_ERROR(CheckHttpOptions(check));
  SOTTO_RETURN_IF_ERROR(CheckTlsOptions(check));
  if (!check.run.empty()) SOTTO_RETURN_IF_ERROR(CheckCommand(check.run));
  if (!check.address.empty() && !ParseIp(check.address)) {
    return InvalidService("check.address must be an IP address, such as 127.0.0.1");
  }
  SOTTO_RETURN_IF_ERROR(CheckNumber("check.port", check.port, 65'535));
  SOTTO_RETURN_IF_ERROR(CheckNumber("check.rise", check.rise, 100));
  SOTTO_RETURN_IF_ERROR(CheckNumber("check.fall", check.fall, 100));
  SOTTO_RETURN_IF_ERROR(CheckTime("check.ttl", check.ttl));
  SOTTO_RETURN_IF_ERROR(CheckTime("check.remove_after", check.remove_after));
  SOTTO_RETURN_IF_ERROR(CheckTime("check.interval", check.interval));
  return CheckTime("check.timeout", check.timeout);
}

// Headers and a query string can hold secrets, so such a check stays on this host.
SharedCheck SharedCheckOf(const ServiceConfig& service) {
  if (!service.check) return {.kind = SharedCheck::Kind::kConnect};
  const ServiceCheck& check = *service.check;
  const bool has_other_address = !check.address.empty() && check.address != service.address;
  if (!check.Connects() || check.tls || has_other_address || !check.headers.empty()) return {};
  const auto port = static_cast<uint16_t>(check.port == service.port ? 0 : check.port.value_or(0));
  if (!check.http) return {.kind = SharedCheck::Kind::kConnect, .port = port};
  if (check.http->find('?') != std::string::npos) return {};
  SharedCheck shared{.kind = SharedCheck::Kind::kHttp,
                     .port = port,
                     .path = *check.http,
                     .timeout_ms = static_cast<uint32_t>(check.Timeout().millis()),
                     .rise = static_cast<uint32_t>(check.Rise()),
                     .fall = static_cast<uint32_t>(check.Fall())};
  // The default is also the shortest interval at which a member repeats a check.
  shared.interval_ms =
      std::max(shared.interval_ms, static_cast<uint32_t>(check.Interval().millis()));
  for (const int64_t status : check.statuses) shared.statuses.insert(static_cast<uint16_t>(status));
  return shared;
}

// An inline TOML table.
class InlineTable {
 public:
  void AddRaw(const std::string& key, const std::string& toml) {
    fields_.push_back(absl::StrCat(key, " = ", toml));
  }
  template <typename T>
  void Add(const std::string& key, const T& value) {
    if (value != T()) AddRaw(key, ToToml(Value(value)));
  }
  template <typename T>
  void Add(const std::string& key, const std::optional<T>& value) {
    if (value) Add(key, *value);
  }
  std::string Text() const { return absl::StrCat("{ ", absl::StrJoin(fields_, ", "), " }"); }

 private:
  std::vector<std::string> fields_;
};

std::string CheckToml(const ServiceCheck& check) {
  InlineTable table;
  table.Add("http", check.http);
  table.Add("tcp", check.tcp);
  table.Add("tls", check.tls);
  table.Add("tls_ca", check.tls_ca);
  table.Add("tls_server_name", check.tls_server_name);
  table.Add("tls_skip_verify", check.tls_skip_verify);
  table.Add("run", check.run);
  table.Add("ttl", check.ttl);
  table.Add("address", check.address);
  table.Add("port", check.port);
  table.Add("interval", check.interval);
  table.Add("timeout", check.timeout);
  table.Add("rise", check.rise);
  table.Add("fall", check.fall);
  InlineTable headers;
  for (const auto& [name, value] : check.headers) headers.AddRaw(name, ToToml(Value(value)));
  if (!check.headers.empty()) table.AddRaw("headers", headers.Text());
  if (!check.statuses.empty()) {
    table.AddRaw("statuses", absl::StrCat("[", absl::StrJoin(check.statuses, ", "), "]"));
  }
  return table.Text();
}

}  // namespace

std::string_view ToString(CheckKind kind) {
  constexpr std::string_view kCheckKinds[] = {"none", "http", "tcp", "run", "ttl"};
  return kCheckKinds[static_cast<size_t>(kind)];
}

CheckKind ServiceCheck::Kind() const {
  if (http) return CheckKind::kHttp;
  if (tcp) return CheckKind::kTcp;
  if (!run.empty()) return CheckKind::kRun;
  return ttl ? CheckKind::kTtl : CheckKind::kNone;
}

Service RecordOf(const ServiceConfig& service) {
  return {.name = service.name,
          .id = service.id,
          .address = service.address,
          .port = static_cast<uint16_t>(service.port),
          .weight = static_cast<uint32_t>(service.weight),
          .labels = service.labels,
          .tags = service.tags,
          .check = SharedCheckOf(service)};
}

absl::Status CheckServiceConfig(const ServiceConfig& service) {
  SOTTO_RETURN_IF_ERROR(CheckNumber("port", service.port, 65'535));
  SOTTO_RETURN_IF_ERROR(CheckNumber("weight", service.weight, kServiceWeightMax));
  if (service.check) SOTTO_RETURN_IF_ERROR(CheckHealthCheck(*service.check));
  return ValidateService(RecordOf(service));
}

std::string ToToml(const std::vector<ServiceConfig>& services) {
  std::vector<std::string> tables;
  for (const ServiceConfig& service : services) {
    InlineTable table;
    table.Add("name", service.name);
    table.Add("id", service.id);
    table.Add("address", service.address);
    table.Add("port", service.port);
    table.Add("weight", service.weight);
    std::vector<Tag> labels;
    labels.reserve(service.labels.size());
    for (const auto& [key, value] : service.labels) labels.push_back({key, value});
    table.Add("labels", labels);
    table.Add("tags", service.tags);
    if (service.check) table.AddRaw("check", CheckToml(*service.check));
    tables.push_back(table.Text());
  }
  return absl::StrCat("[", absl::StrJoin(tables, ", "), "]");
}

}  // namespace sotto
