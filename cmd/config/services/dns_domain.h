// The value of dns.domain. Threads: any.
#ifndef SOTTO_CMD_CONFIG_SERVICES_DNS_DOMAIN_H_
#define SOTTO_CMD_CONFIG_SERVICES_DNS_DOMAIN_H_

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace sotto {

// Leaves room for a service's labels within the 253 characters of a DNS name.
inline constexpr size_t kDnsDomainBytesMax = 128;

// `text` in lower case and without a final dot. Returns nothing if it is not a domain name.
std::optional<std::string> NormalizeDnsDomain(std::string_view text);

}  // namespace sotto

#endif  // SOTTO_CMD_CONFIG_SERVICES_DNS_DOMAIN_H_
