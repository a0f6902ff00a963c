// The TCP address that an HTTP server listens on.
#ifndef SOTTO_GOSSIP_SERVER_HTTP_HTTP_LISTENER_H_
#define SOTTO_GOSSIP_SERVER_HTTP_HTTP_LISTENER_H_

#include "absl/status/statusor.h"
#include "sotto/member.h"

namespace sotto {

// Returns a listening, close-on-exec socket. Pass it to HttpServer::Listen, or close it if you only
// tested the address. Connections queue until then. The errors are the same as for a node's
// sockets: ADDRESS_IN_USE, ADDRESS_NOT_LOCAL, ADDRESS_NOT_PERMITTED.
absl::StatusOr<int> OpenHttpListener(const Endpoint& endpoint);
// The same, but [::] also serves IPv4, even on a kernel without IPv6.
absl::StatusOr<int> OpenDualStackListener(const Endpoint& endpoint);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HTTP_HTTP_LISTENER_H_
