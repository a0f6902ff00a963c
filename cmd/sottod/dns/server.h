// The DNS server: UDP and TCP on one address. Responder decides the replies.
//
// Threads: one of its own, so queries never delay the protocol. The zone source runs on it.
// Ownership: the destructor stops the thread. What the zone source uses must outlive the server.
// Errors: Open returns the address errors of UdpTransport::Open.
#ifndef SOTTO_CMD_SOTTOD_DNS_SERVER_H_
#define SOTTO_CMD_SOTTOD_DNS_SERVER_H_

#include <chrono>
#include <cstddef>
#include <memory>

#include "absl/status/statusor.h"
#include "cmd/sottod/dns/responder.h"
#include "sotto/member.h"

namespace sotto::dns {

struct ServerLimits {
  // A further TCP connection replaces the one that has waited longest for a query.
  size_t connections_max = 64;
  // For a TCP client to send a query and read the reply.
  std::chrono::milliseconds deadline = std::chrono::seconds(10);
};

class Server {
 public:
  // Binds the sockets. Queries wait in them until Start.
  static absl::StatusOr<std::unique_ptr<Server>> Open(const Endpoint& endpoint,
                                                      const ServerLimits& limits = {});
  virtual ~Server() = default;

  // Call it once.
  virtual void Start(Responder responder) = 0;
  virtual Endpoint bound() const = 0;
};

}  // namespace sotto::dns

#endif  // SOTTO_CMD_SOTTOD_DNS_SERVER_H_
