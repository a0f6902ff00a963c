// Chooses the address for the HTTP and TCP checks of services that name none.
//
// Threads: any. Errors: none.
#ifndef SOTTO_CMD_SOTTOD_SERVICES_CHECK_ADDRESS_H_
#define SOTTO_CMD_SOTTOD_SERVICES_CHECK_ADDRESS_H_

#include <vector>

#include "cmd/config/services/service_findings.h"
#include "gossip/base/endpoint_text.h"
#include "gossip/base/member.h"

namespace sotto {

// The address that clients use, if this host has it. Behind NAT, a bound address or else loopback.
inline Endpoint DefaultCheckAddress(const std::vector<Endpoint>& advertised,
                                    const std::vector<Endpoint>& bound) {
  if (!advertised.empty() && CheckIsThisHost(advertised.front()).ok()) return advertised.front();
  if (!bound.empty() && !IsWildcard(bound.front())) return bound.front();
  return ParseIp(advertised.empty() || IsV4(advertised.front()) ? "127.0.0.1" : "::1")
      .value_or(Endpoint());
}

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_SERVICES_CHECK_ADDRESS_H_
