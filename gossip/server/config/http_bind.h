// Parses http.bind. A port without an address means loopback.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_HTTP_BIND_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_HTTP_BIND_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/member.h"

namespace sotto {

// "7951", ":7951" and "localhost:7951" mean 127.0.0.1:7951. "10.0.3.11:7951" and "[::1]:7951" are
// used as given. Errors: ADDRESS_INVALID.
absl::StatusOr<Endpoint> ParseHttpBind(std::string_view text);

// Checks an entry of http.hosts, such as "gw-1.internal" or "*.internal". Errors: ADDRESS_INVALID.
absl::Status CheckHttpHost(std::string_view name);

// Returns the domains of the host names in `contacts` ("gw-2.internal:7950"). Skips IP addresses.
std::vector<std::string> DomainsOf(const std::vector<std::string>& contacts);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_HTTP_BIND_H_
