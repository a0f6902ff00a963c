// Parses a request to the admin API: finds its route, and reads its query or JSON body strictly.
// The daemon decides permissions on the result, so all spellings of a request are treated alike.
//
// Threads: any. Errors: INVALID_ARGUMENT API_BAD_REQUEST, with the name of the wrong field.
#ifndef SOTTO_GOSSIP_SERVER_API_REQUEST_PARSER_H_
#define SOTTO_GOSSIP_SERVER_API_REQUEST_PARSER_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/server/api/routes.h"

namespace sotto::api {

inline constexpr size_t kUrlBytesMax = 2048;

absl::Status BadRequest(std::string_view message);

// The method and the URL of a request, decoded.
struct Target {
  // Not OK if the URL is malformed. The other fields then hold the parts that could be decoded.
  absl::Status status;
  const Route* route = nullptr;  // null: no route has this method and path
  // The methods of this path, for the Allow header. Empty if the path is unknown or lacks its name.
  std::string allow;
  std::string path;
  std::map<std::string, std::string> query;  // a parameter without a value is "1"
};
Target ParseTarget(std::string_view method, std::string_view url);

// The permission that the request needs. The read-only socket refuses unknown routes.
Permission RequiredPermission(const Target& target);

// A decimal number of at most 18 digits. `name` is for the error message.
absl::StatusOr<uint64_t> ParseWholeNumber(std::string_view name, std::string_view text);

// Rejects a query parameter that the route does not have. `target.route` must not be null.
absl::Status CheckParameterNames(const Target& target);

// Fills `request`, which must be a default value of the route's request type. An empty body counts
// as an empty object. `target.route` must not be null.
absl::Status ParseRequest(const Target& target, std::string_view body, void* request);

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_REQUEST_PARSER_H_
