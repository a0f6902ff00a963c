// Sockets that no child of this process inherits. Asio opens and accepts them without
// SOCK_CLOEXEC, so that a program which an embedder starts would hold a node's ports and streams
// after the node's end. The flag comes with the descriptor: a fork in between gets none.
//
// Threads: as the sockets. Errors: through `ec`, as Asio's own.
#ifndef SOTTO_GOSSIP_NETWORK_UNINHERITED_H_
#define SOTTO_GOSSIP_NETWORK_UNINHERITED_H_

#include <sys/socket.h>
#include <unistd.h>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/system/error_code.hpp>
#include <cerrno>

#include "gossip/base/fork_watch.h"

namespace sotto {

template <typename Socket>
void TakeDescriptor(Socket& socket, const typename Socket::protocol_type& protocol, int fd,
                    boost::system::error_code& ec) {
  if (fd < 0) {
    ec.assign(errno, boost::system::system_category());
    return;
  }
  socket.assign(protocol, fd, ec);
  if (ec) ::close(fd);
}

// In place of socket.open(protocol, ec).
template <typename Socket>
void OpenUninherited(Socket& socket, const typename Socket::protocol_type& protocol,
                     boost::system::error_code& ec) {
  TakeDescriptor(socket, protocol,
                 ::socket(protocol.family(), protocol.type() | SOCK_CLOEXEC, protocol.protocol()),
                 ec);
  if (!ec) MarkParentOnly(socket.native_handle());
}

// What waits in a non-blocking acceptor; would_block where nothing does.
inline boost::asio::ip::tcp::socket AcceptUninherited(boost::asio::ip::tcp::acceptor& acceptor,
                                                      const boost::asio::any_io_executor& executor,
                                                      boost::system::error_code& ec) {
  boost::asio::ip::tcp::socket socket(executor);
  const boost::asio::ip::tcp::endpoint local = acceptor.local_endpoint(ec);
  if (!ec) {
    TakeDescriptor(socket, local.protocol(),
                   ::accept4(acceptor.native_handle(), nullptr, nullptr, SOCK_CLOEXEC), ec);
  }
  if (!ec) MarkParentOnly(socket.native_handle());
  return socket;
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NETWORK_UNINHERITED_H_
