#include "store/sql/connect_check.h"

#include <gtest/gtest.h>
#include <sys/socket.h>

#include <cerrno>
#include <string>

#include "gossip/base/descriptor.h"
#include "gossip/base/socket_address.h"
#include "sotto/endpoint_text.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

bool HasWaitingConnection(const Descriptor& listener) {
  return Descriptor(accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC)).ok();
}

TEST(ConnectCheckTest, FindsAMissingOrStaleUnixSocketAndDoesNotConnectToALiveOne) {
  const TempDir dir;
  const std::string path = dir.File("s");
  EXPECT_EQ(ImmediateConnectError(path), ENOENT);
  Descriptor listener(socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  ASSERT_EQ(BindSocket(listener.get(), path), 0);
  ASSERT_EQ(listen(listener.get(), 1), 0);
  EXPECT_EQ(ImmediateConnectError(path), 0);
  EXPECT_FALSE(HasWaitingConnection(listener));
  listener = Descriptor();
  EXPECT_EQ(ImmediateConnectError(path), ECONNREFUSED);
}

TEST(ConnectCheckTest, OpensNoTcpConnection) {
  const Endpoint any_port = *ParseIp("127.0.0.1");
  const Descriptor listener = OpenSocketFor(any_port, SOCK_STREAM | SOCK_NONBLOCK);
  ASSERT_EQ(BindSocket(listener.get(), any_port), 0);
  ASSERT_EQ(listen(listener.get(), 1), 0);
  EXPECT_EQ(ImmediateConnectError(*LocalEndpoint(listener.get())), 0);
  EXPECT_FALSE(HasWaitingConnection(listener));
}

}  // namespace
}  // namespace sotto
