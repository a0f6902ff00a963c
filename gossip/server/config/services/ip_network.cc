#include "gossip/server/config/services/ip_network.h"

#include <string>

#include "absl/strings/numbers.h"
#include "sotto/endpoint_text.h"

namespace sotto {

std::optional<IpNetwork> IpNetwork::Parse(std::string_view text) {
  const size_t slash = text.find('/');
  const std::optional<Endpoint> base = ParseIp(text.substr(0, slash));
  size_t length = 0;
  if (!base || slash == text.npos ||
      !absl::SimpleAtoi(std::string(text.substr(slash + 1)), &length)) {
    return std::nullopt;
  }
  const size_t offset = IsV4(*base) ? 96 : 0;
  if (length > 128 - offset) return std::nullopt;
  return IpNetwork{*base, offset + length};
}

bool IpNetwork::Contains(const Endpoint& address) const {
  for (size_t bit = 0; bit < bits; ++bit) {
    if (((address.ip[bit / 8] ^ base.ip[bit / 8]) & (0x80 >> bit % 8)) != 0) return false;
  }
  return IsV4(address) == IsV4(base);
}

}  // namespace sotto
