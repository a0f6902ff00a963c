#include "gossip/server/http/http_listener.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <cerrno>

#include "gossip/base/socket_address.h"
#include "gossip/base/status_macros.h"
#include "gossip/network/system_limits.h"
#include "gossip/network/udp_transport.h"
#include "sotto/endpoint_text.h"

namespace sotto {

absl::StatusOr<int> OpenHttpListener(const Endpoint& endpoint) {
  return CatchSystemLimits([&]() -> absl::StatusOr<int> {
    boost::asio::io_context io;
    boost::asio::ip::tcp::acceptor acceptor(io);
    SOTTO_RETURN_IF_ERROR(BindTcp(acceptor, endpoint));
    return acceptor.release();
  });
}

absl::StatusOr<int> OpenDualStackListener(const Endpoint& endpoint) {
  if (IsV4(endpoint) || !IsWildcard(endpoint)) return OpenHttpListener(endpoint);
  const int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0 && errno == EAFNOSUPPORT) {
    return OpenHttpListener({ParseIp("0.0.0.0").value_or(Endpoint()).ip, endpoint.port});
  }
  const int on = 1, off = 0;
  if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
      setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off) == 0 &&
      BindSocket(fd, endpoint) == 0 && listen(fd, SOMAXCONN) == 0) {
    return fd;
  }
  // Another program may have the port for IPv4. Any other error occurs again, and gets its code.
  if (fd >= 0) close(fd);
  return OpenHttpListener(endpoint);
}

}  // namespace sotto
