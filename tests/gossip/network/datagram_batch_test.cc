// One batch reads many times, from sockets of both address families.
#include "gossip/network/datagram_batch.h"

#include <poll.h>

#include <string>

#include "gossip/base/socket_address.h"
#include "gtest/gtest.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

// Sends `count` datagrams of different lengths from `socket` to itself, and reads them.
void ExpectEchoes(DatagramBatch& batch, const Descriptor& socket, size_t count) {
  const Endpoint self = LocalEndpoint(socket.get()).value();
  ASSERT_EQ(ConnectSocket(socket.get(), self), 0);
  for (size_t i = 0; i < count; ++i) {
    const std::string text(i + 1, 'x');
    ASSERT_GT(send(socket.get(), text.data(), text.size(), 0), 0);
  }
  for (size_t seen = 0; seen < count;) {
    pollfd readable{socket.get(), POLLIN, 0};
    ASSERT_EQ(poll(&readable, 1, 10'000), 1);
    const size_t received = batch.Receive(socket.get());
    for (size_t i = 0; i < received; ++i) {
      EXPECT_EQ(batch.datagram(i).size(), ++seen);
      EXPECT_EQ(batch.sender(i), self);
    }
  }
  EXPECT_EQ(batch.Receive(socket.get()), 0U);
}

TEST(DatagramBatch, AShortSenderAddressDoesNotCutALaterLongOne) {
  const Endpoint v4 = *ParseIp("127.0.0.1");
  const Endpoint v6 = *ParseIp("::1");
  const Descriptor v4_socket = OpenSocketFor(v4, SOCK_DGRAM);
  const Descriptor v6_socket = OpenSocketFor(v6, SOCK_DGRAM);
  ASSERT_EQ(BindSocket(v4_socket.get(), v4), 0);
  if (BindSocket(v6_socket.get(), v6) != 0) GTEST_SKIP() << "this machine has no IPv6 loopback";
  DatagramBatch batch{};
  for (const size_t count : {size_t{1}, size_t{3}, DatagramBatch::kDatagramsMax + 2}) {
    ExpectEchoes(batch, v4_socket, count);
    ExpectEchoes(batch, v6_socket, count);
  }
}

}  // namespace
}  // namespace sotto
