// A service instance that this node offers, as `[[service]]` or the admin API defines it.
//
//   [[service]]
//   name  = "web"
//   port  = 8080
//   check = { http = "/healthz", interval = "2s", fall = 2, rise = 2 }
//
// Threads: plain values. Errors: INVALID_ARGUMENT SERVICE_INVALID, which names the wrong field.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_SERVICES_SERVICE_CONFIG_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_SERVICES_SERVICE_CONFIG_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "sotto/service.h"
#include "sotto/time.h"

namespace sotto {

enum class CheckKind : uint8_t { kNone, kHttp, kTcp, kRun, kTtl };

// "none", "http", "tcp", "run" or "ttl".
std::string_view ToString(CheckKind kind);

// The check as it was written: a field without a value has its default.
struct ServiceCheck {
  std::optional<std::string> http;  // the path
  bool tcp = false;
  std::vector<std::string> run;  // the program's path, then its arguments
  std::optional<Duration> ttl;
  std::string address;  // an IP address; empty: the service's address
  std::optional<int64_t> port;
  std::optional<Duration> interval;
  std::optional<Duration> timeout;
  std::optional<int64_t> rise;  // successes in a row that make a failing instance pass
  std::optional<int64_t> fall;  // failures in a row that make a passing instance fail
  // For HTTP checks.
  std::map<std::string, std::string> headers{};
  std::vector<int64_t> statuses{};         // those that pass; empty: 200 to 299
  bool tls = false;                        // for HTTP and TCP checks
  std::optional<Duration> remove_after{};  // counted from the expiry of the TTL
  std::string tls_ca{};                    // the path of a PEM file; empty: the host's CA bundle
  std::string tls_server_name{};           // empty: the Host header, or else the checked IP address
  bool tls_skip_verify = false;

  CheckKind Kind() const;
  bool Connects() const { return http.has_value() || tcp; }
  Duration Interval() const { return interval.value_or(Duration::Seconds(2)); }
  Duration Timeout() const { return timeout.value_or(Interval()); }
  int64_t Rise() const { return rise.value_or(ttl ? 1 : 2); }
  int64_t Fall() const { return fall.value_or(ttl ? 1 : 2); }
  friend bool operator==(const ServiceCheck&, const ServiceCheck&) = default;
};

struct ServiceConfig {
  std::string name;
  std::string id;       // unique on this node; the readers fill in the name as its default
  std::string address;  // an IP address; empty: this node's advertised address
  int64_t port = 0;
  int64_t weight = 1;
  std::map<std::string, std::string> labels;
  std::optional<ServiceCheck> check;  // nothing: the instance always passes
  std::string origin;                 // as ConfigFinding::where; empty: added through the API
  std::vector<std::string> tags{};

  CheckKind KindOfCheck() const { return check ? check->Kind() : CheckKind::kNone; }
  bool RunsCommand() const { return KindOfCheck() == CheckKind::kRun; }
};

// The record for the other members, with the status "passing".
Service RecordOf(const ServiceConfig& service);

// Checks everything that does not depend on the host.
absl::Status CheckServiceConfig(const ServiceConfig& service);

// All services as one TOML value, for `config show` and for comparison.
std::string ToToml(const std::vector<ServiceConfig>& services);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_SERVICES_SERVICE_CONFIG_H_
