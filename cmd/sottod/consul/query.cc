#include "cmd/sottod/consul/query.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/duration.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/url_text.h"
#include "gossip/server/api/request_parser.h"
#include "sotto/coded_error.h"

namespace sotto::consul {
namespace {

using TextPair = std::pair<std::string, std::string>;

constexpr std::chrono::milliseconds kWaitMax = std::chrono::minutes(10);

// A name follows each path that ends with a slash.
constexpr std::pair<std::string_view, Route> kPaths[] = {
    {"/v1/agent/self", Route::kAgentSelf},
    {"/v1/catalog/datacenters", Route::kDatacenters},
    {"/v1/catalog/services", Route::kServices},
    {"/v1/catalog/service/", Route::kService},
    {"/v1/catalog/nodes", Route::kNodes},
    {"/v1/catalog/node/", Route::kNode},
    {"/v1/health/service/", Route::kHealthService},
    {"/v1/health/checks/", Route::kHealthChecks},
    {"/v1/health/node/", Route::kHealthNode},
    {"/v1/health/state/", Route::kHealthState},
    {"/v1/kv/fabio/", Route::kFabioKey}};
constexpr std::string_view kWithoutEffect[] = {"stale", "max_stale", "consistent", "cached",
                                               "near",  "token",     "pretty",     "recurse"};
constexpr std::string_view kStates[] = {"any", "passing", "warning", "critical"};

absl::StatusOr<std::string> Decode(const std::string& text) {
  std::optional<std::string> decoded = PercentDecode(text);
  if (!decoded) return api::BadRequest("the URL has an invalid percent escape");
  return *std::move(decoded);
}

absl::Status ParsePath(const std::string& path, Selection* selection) {
  for (const auto& [prefix, route] : kPaths) {
    const bool has_name = prefix.ends_with('/');
    if (has_name ? !path.starts_with(prefix) : path != prefix) continue;
    selection->route = route;
    selection->name = path.substr(prefix.size());
    if (NamesService(route)) absl::AsciiStrToLower(&selection->name);
    if (has_name && selection->name.empty()) return api::BadRequest("the path needs a name");
    if (route == Route::kHealthState && std::ranges::count(kStates, selection->name) == 0) {
      return api::BadRequest("the state must be any, passing, warning or critical");
    }
    return absl::OkStatus();
  }
  return CodedError(absl::StatusCode::kUnimplemented, codes::kApiUnknownCall,
                    "sotto serves only Consul's catalog and health routes; see docs/consul.md");
}

absl::Status ParseWait(const std::string& value, Query* query) {
  const absl::StatusOr<Duration> wait = ParseDuration(value);
  if (!wait.ok()) return api::BadRequest("wait must be a duration, such as 30s");
  if (wait->nanos() > 0) {
    query->wait = std::min(std::chrono::milliseconds(wait->millis()), kWaitMax);
  }
  return absl::OkStatus();
}

absl::Status ParseParameter(const std::string& name, const std::string& value,
                            const std::string& datacenter, Query* query) {
  Selection& selection = query->selection;
  if (name == "passing") {
    selection.passing = true;
    if (value.empty() || absl::SimpleAtob(value, &selection.passing)) return absl::OkStatus();
    return api::BadRequest("passing must be true or false");
  }
  if (std::ranges::count(kWithoutEffect, name) > 0) return absl::OkStatus();
  if (name == "tag") {
    if (!value.empty()) selection.tags.push_back(value);
  } else if (name == "node-meta") {
    const TextPair meta = absl::StrSplit(value, absl::MaxSplits(':', 1));
    selection.node_meta.push_back({meta.first, meta.second});
  } else if (name == "index") {
    if (!value.empty() && !absl::SimpleAtoi(value, &query->index)) {
      return api::BadRequest("index must be a whole number");
    }
  } else if (name == "wait") {
    if (!value.empty()) return ParseWait(value, query);
  } else if (name == "dc") {
    if (!value.empty() && value != datacenter) {
      return api::BadRequest(absl::StrCat("this node serves only the datacenter ", datacenter,
                                          "; change the client or consul.datacenter"));
    }
  } else if (name == "ns" || name == "partition") {
    if (!value.empty() && value != "default") {
      return api::BadRequest("sotto has no namespaces or admin partitions");
    }
  } else if (name != "filter" || !value.empty()) {
    return api::BadRequest(absl::StrCat("sotto does not support the parameter ", name,
                                        "; select with tag, node-meta or passing"));
  }
  return absl::OkStatus();
}

}  // namespace

bool NamesService(Route route) {
  return route == Route::kService || route == Route::kHealthService ||
         route == Route::kHealthChecks;
}

absl::StatusOr<Query> ParseQuery(std::string_view url, const std::string& datacenter) {
  TextPair parts = absl::StrSplit(std::string(url), absl::MaxSplits('?', 1));
  Query query;
  SOTTO_ASSIGN_OR_RETURN(const std::string path, Decode(parts.first));
  SOTTO_RETURN_IF_ERROR(ParsePath(path, &query.selection));
  std::ranges::replace(parts.second, '+', ' ');
  for (const auto parameter : absl::StrSplit(parts.second, '&', absl::SkipEmpty())) {
    const TextPair raw = absl::StrSplit(parameter, absl::MaxSplits('=', 1));
    SOTTO_ASSIGN_OR_RETURN(const std::string name, Decode(raw.first));
    SOTTO_ASSIGN_OR_RETURN(const std::string value, Decode(raw.second));
    SOTTO_RETURN_IF_ERROR(ParseParameter(name, value, datacenter, &query));
  }
  return query;
}

}  // namespace sotto::consul
