// Chooses and describes the target of a service's check.
//
// Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_CHECK_ADDRESS_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_CHECK_ADDRESS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "gossip/server/config/services/service_findings.h"
#include "sotto/endpoint_text.h"
#include "sotto/member.h"

namespace sotto {

// The address that clients use, if this host has it. Behind NAT, a bound address or else loopback.
inline Endpoint DefaultCheckAddress(const std::vector<Endpoint>& advertised,
                                    const std::vector<Endpoint>& bound) {
  if (!advertised.empty() && CheckIsThisHost(advertised.front()).ok()) return advertised.front();
  if (!bound.empty() && !IsWildcard(bound.front())) return bound.front();
  return ParseIp(advertised.empty() || IsV4(advertised.front()) ? "127.0.0.1" : "::1")
      .value_or(Endpoint());
}

inline Endpoint CheckedEndpoint(const ServiceConfig& service, const Endpoint& default_address) {
  Endpoint target = ConfiguredCheckAddress(service).value_or(default_address);
  target.port = static_cast<uint16_t>(service.check ? service.check->port.value_or(service.port)
                                                    : service.port);
  return target;
}

// A URL, an address or a command line. Empty for a TTL check, and without a check.
inline std::string DescribeCheckTarget(const ServiceConfig& service,
                                       const Endpoint& default_address) {
  if (!service.check) return "";
  const ServiceCheck& check = *service.check;
  if (check.Connects()) {
    const std::string address = ToString(CheckedEndpoint(service, default_address));
    return check.http ? (check.tls ? "https://" : "http://") + address + *check.http : address;
  }
  return absl::StrJoin(check.run, " ", [](std::string* out, const std::string& word) {
    const bool is_plain =
        !word.empty() && word.find_first_of(" \t\n'\"\\$`&|;<>()[]{}*?!#~") == std::string::npos;
    *out += is_plain ? word : "'" + absl::StrReplaceAll(word, {{"'", "'\\''"}}) + "'";
  });
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_CHECK_ADDRESS_H_
