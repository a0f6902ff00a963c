#include "cmd/web/peer_user.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstdint>
#include <cstring>
#include <fstream>
#include <limits>
#include <optional>

#include "gossip/base/descriptor.h"
#include "gossip/base/socket_address.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

constexpr uid_t kOverflowUser = 65534;

template <typename Body>
struct NetlinkMessage {
  nlmsghdr header;
  Body body;
};

void CopyAddress(const Endpoint& endpoint, __be32* out) {
  if (IsV4(endpoint)) {
    *out = ToSockaddrV4(endpoint).sin_addr.s_addr;
  } else {
    const in6_addr address = ToSockaddrV6(endpoint).sin6_addr;
    std::memcpy(out, &address, sizeof address);
  }
}

NetlinkMessage<inet_diag_req_v2> SocketQuery(const Endpoint& client, const Endpoint& server) {
  NetlinkMessage<inet_diag_req_v2> query{};
  query.header.nlmsg_len = sizeof query;
  query.header.nlmsg_type = SOCK_DIAG_BY_FAMILY;
  query.header.nlmsg_flags = NLM_F_REQUEST;
  query.body.sdiag_family = IsV4(client) ? AF_INET : AF_INET6;
  query.body.sdiag_protocol = IPPROTO_TCP;
  inet_diag_sockid& id = query.body.id;
  id.idiag_sport = htons(client.port);
  id.idiag_dport = htons(server.port);
  CopyAddress(client, id.idiag_src);
  CopyAddress(server, id.idiag_dst);
  id.idiag_cookie[0] = id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
  return query;
}

// In a user namespace, as in a rootless container, all users outside it have the same id.
bool StandsForUnmappedUsers(uid_t user) {
  if (user != kOverflowUser) return false;
  uint32_t inside = 0, outside = 0, count = 0;
  std::ifstream("/proc/self/uid_map") >> inside >> outside >> count;
  return count != std::numeric_limits<uint32_t>::max();
}

}  // namespace

absl::StatusOr<uid_t> PeerUser(int connection) {
  const Descriptor kernel(socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_SOCK_DIAG));
  if (!kernel.ok() && errno == EAFNOSUPPORT) {
    return absl::FailedPreconditionError("its systemd unit does not allow AF_NETLINK");
  }
  if (!kernel.ok()) return absl::ErrnoToStatus(errno, "it cannot open a netlink socket");
  const std::optional<Endpoint> client = PeerEndpoint(connection);
  const std::optional<Endpoint> server = LocalEndpoint(connection);
  if (!client || !server) return absl::NotFoundError("the connection is closed");
  const NetlinkMessage<inet_diag_req_v2> query = SocketQuery(*client, *server);
  NetlinkMessage<inet_diag_msg> reply{};
  // The kernel has replied when send() returns. recv() drops the attributes, which do not fit.
  const bool has_reply = send(kernel.get(), &query, sizeof query, 0) == sizeof query &&
                         recv(kernel.get(), &reply, sizeof reply, MSG_DONTWAIT) == sizeof reply &&
                         reply.header.nlmsg_type == SOCK_DIAG_BY_FAMILY;
  // A closed socket has no inode, and is reported as root's. If the client's socket is gone, the
  // kernel can report a listener on its port, which has no destination.
  if (!has_reply || reply.body.idiag_inode == 0 ||
      reply.body.id.idiag_dport != query.body.id.idiag_dport) {
    return absl::NotFoundError("the kernel reports no local owner of the connection");
  }
  if (StandsForUnmappedUsers(reply.body.idiag_uid)) {
    return absl::NotFoundError("the client runs outside this container's user namespace");
  }
  return reply.body.idiag_uid;
}

}  // namespace sotto
