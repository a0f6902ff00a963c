#include "tools/bench/crowd/sockets.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <boost/asio/steady_timer.hpp>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <memory>
#include <system_error>
#include <utility>

#include "gossip/network/udp_transport.h"

namespace sotto::crowd {
namespace {

// One socket takes the traffic of all members. The kernel may grant less.
constexpr int kCrowdBufferBytes = 4 << 20;

void SetOption(int fd, int level, int name, const void* value, socklen_t size) {
  if (setsockopt(fd, level, name, value, size) == 0) return;
  throw std::system_error(errno, std::generic_category(), "cannot set a socket option");
}

}  // namespace

Sockets::Sockets() {
  namespace ip = boost::asio::ip;
  boost::system::error_code in_use;
  do {
    tcp = ip::tcp::acceptor(io, ip::tcp::v4());
    udp = ip::udp::socket(io, ip::udp::v4());
    for (const int fd : {tcp.native_handle(), udp.native_handle()}) {
      SetOption(fd, SOL_SOCKET, SO_BINDTODEVICE, "lo", sizeof("lo"));
    }
    tcp.bind({ip::tcp::v4(), 0});
    udp.bind({ip::udp::v4(), tcp.local_endpoint().port()}, in_use);
  } while (in_use == boost::asio::error::address_in_use);
  if (in_use) throw boost::system::system_error(in_use, "cannot bind the UDP socket");
  const int on = 1;
  SetOption(udp.native_handle(), IPPROTO_IP, IP_PKTINFO, &on, sizeof(on));
  udp.set_option(ip::udp::socket::receive_buffer_size(kCrowdBufferBytes));
  tcp.listen();
}

size_t Sockets::Receive(std::span<uint8_t> buffer, Endpoint* destination) {
  iovec data{buffer.data(), buffer.size()};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(in_pktinfo))] = {};
  msghdr message{};
  message.msg_iov = &data;
  message.msg_iovlen = 1;
  message.msg_control = control;
  message.msg_controllen = sizeof(control);
  const ssize_t size = recvmsg(udp.native_handle(), &message, MSG_DONTWAIT);
  if (size <= 0) return 0;
  in_pktinfo info{};
  std::memcpy(&info, control + CMSG_LEN(0), sizeof(info));
  *destination = FromAsio(boost::asio::ip::address_v4(ntohl(info.ipi_addr.s_addr)), 0);
  return static_cast<size_t>(size);
}

void Sockets::After(Duration delay, std::function<void()> action) {
  const auto timer =
      std::make_shared<boost::asio::steady_timer>(io, std::chrono::nanoseconds(delay.nanos()));
  timer->async_wait([timer, due = std::move(action)](const boost::system::error_code& cancelled) {
    if (!cancelled) due();
  });
}

}  // namespace sotto::crowd
