// The two sockets on which all simulated members listen, and the timers of their event loop.
//
// The sockets have a wildcard address, but are bound to the loopback device. The destination
// address of a datagram or a connection selects the member.
// Threads: one. Errors: Asio's exceptions.
#ifndef SOTTO_TOOLS_BENCH_CROWD_SOCKETS_H_
#define SOTTO_TOOLS_BENCH_CROWD_SOCKETS_H_

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>

#include "sotto/member.h"
#include "sotto/time.h"

namespace sotto::crowd {

struct Sockets {
  // The kernel chooses the port.
  Sockets();

  // Returns the size of a waiting datagram, or 0 if there is none.
  size_t Receive(std::span<uint8_t> buffer, Endpoint* destination);
  void After(Duration delay, std::function<void()> action);

  boost::asio::io_context io{1};
  boost::asio::ip::udp::socket udp{io};
  boost::asio::ip::tcp::acceptor tcp{io};
};

}  // namespace sotto::crowd

#endif  // SOTTO_TOOLS_BENCH_CROWD_SOCKETS_H_
