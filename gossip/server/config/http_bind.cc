#include "gossip/server/config/http_bind.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "gossip/server/config/address.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

absl::Status InvalidBind(std::string_view text, std::string_view why) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kAddressInvalid,
                    absl::StrCat("\"", std::string(text), "\": ", std::string(why)));
}

}  // namespace

absl::StatusOr<Endpoint> ParseHttpBind(std::string_view text) {
  std::string full(text);
  const bool is_port = !text.empty() && text.find_first_not_of("0123456789") == text.npos;
  if (is_port) full = absl::StrCat("127.0.0.1:", full);
  if (text.starts_with(':') && !text.starts_with("::")) full = absl::StrCat("127.0.0.1", full);
  const absl::StatusOr<ConfigAddress> address = ParseConfigAddress(full, 0);
  if (!address.ok()) return address.status();
  if (address->port == 0) return InvalidBind(text, "expected a port from 1 to 65535");
  const std::string host = address->host == "localhost" ? "127.0.0.1" : address->host;
  std::optional<Endpoint> endpoint = ParseIp(host);
  if (!endpoint.has_value()) {
    return InvalidBind(text, "expected IP:PORT, or a port alone to listen on loopback");
  }
  endpoint->port = address->port;
  return *endpoint;
}

absl::Status CheckHttpHost(std::string_view name) {
  const std::string_view host = name.starts_with("*.") ? name.substr(2) : name;
  const absl::StatusOr<ConfigAddress> address = ParseConfigAddress(host, 0);
  if (!address.ok()) return address.status();
  if (address->is_ip)
    return InvalidBind(name, "expected a host name; IP addresses are always accepted");
  if (host.find(':') != host.npos) return InvalidBind(name, "expected a host name without a port");
  return absl::OkStatus();
}

std::vector<std::string> DomainsOf(const std::vector<std::string>& contacts) {
  std::vector<std::string> out;
  for (const std::string& contact : contacts) {
    const absl::StatusOr<ConfigAddress> address = ParseConfigAddress(contact, 0);
    if (!address.ok() || address->is_ip) continue;
    const size_t dot = address->host.find('.');
    if (dot == std::string::npos) continue;
    std::string domain = address->host.substr(dot + 1);
    if (std::find(out.begin(), out.end(), domain) == out.end()) out.push_back(std::move(domain));
  }
  return out;
}

}  // namespace sotto
