// Parses the URL of a request to the Consul API. A parameter that could change the result is either
// honoured or refused, because ignoring it would send traffic to the wrong instances.
//
// Threads: any. Errors: UNIMPLEMENTED API_UNKNOWN_CALL, INVALID_ARGUMENT API_BAD_REQUEST.
#ifndef SOTTO_CMD_SOTTOD_CONSUL_QUERY_H_
#define SOTTO_CMD_SOTTOD_CONSUL_QUERY_H_

#include <chrono>
#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "sotto/member.h"

namespace sotto::consul {

enum class Route : uint8_t {
  kAgentSelf,
  kDatacenters,
  kServices,
  kService,
  kNodes,
  kNode,
  kHealthService,
  kHealthChecks,
  kHealthNode,
  kHealthState,
  kFabioKey,  // always absent; Fabio does not start without an answer
};

// Equal selections have equal replies.
struct Selection {
  Route route = Route::kAgentSelf;
  std::string name;  // the service (in lower case), node or state in the path
  bool passing = false;
  std::vector<std::string> tags;  // an instance needs all of them
  std::vector<Tag> node_meta;     // likewise its member

  friend auto operator<=>(const Selection&, const Selection&) = default;
};

struct Query {
  Selection selection;
  uint64_t index = 0;  // the request blocks while this is the current index
  std::chrono::milliseconds wait = std::chrono::minutes(5);
};

bool NamesService(Route route);

absl::StatusOr<Query> ParseQuery(std::string_view url, const std::string& datacenter);

}  // namespace sotto::consul

#endif  // SOTTO_CMD_SOTTOD_CONSUL_QUERY_H_
