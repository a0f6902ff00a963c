#include "store/sql/connect_check.h"

#include <sys/socket.h>

#include <cerrno>

#include "gossip/base/descriptor.h"
#include "gossip/base/socket_address.h"

namespace sotto {
namespace {

Descriptor OpenCheckSocket(const Endpoint& server, int type) { return OpenSocketFor(server, type); }

Descriptor OpenCheckSocket(const std::string& /*path*/, int type) {
  return Descriptor(socket(AF_UNIX, type | SOCK_CLOEXEC, 0));
}

// A socket that cannot be opened is not closed twice either.
template <typename Address>
int ErrorOfConnect(const Address& address, int type) {
  const Descriptor fd = OpenCheckSocket(address, type | SOCK_NONBLOCK);
  if (!fd.ok() || ConnectSocket(fd.get(), address) == 0) return 0;
  return errno == EINPROGRESS || errno == EAGAIN ? 0 : errno;
}

// A datagram socket finds the route or the listener, and sends nothing. A listening Unix socket
// only refuses its type. A policy can treat datagrams differently, so a stream confirms a failure.
template <typename Address>
int PredictConnectError(const Address& address) {
  const int error = ErrorOfConnect(address, SOCK_DGRAM);
  return error == 0 || error == EPROTOTYPE ? 0 : ErrorOfConnect(address, SOCK_STREAM);
}

}  // namespace

int ImmediateConnectError(const Endpoint& server) { return PredictConnectError(server); }

int ImmediateConnectError(const std::string& socket_path) {
  return PredictConnectError(socket_path);
}

}  // namespace sotto
