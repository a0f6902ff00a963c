// Contacts with a host name. Real nodes, with a fake resolver.
#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <memory>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "tests/gossip/base/fake_resolver.h"
#include "tests/gossip/node_fixture.h"

namespace sotto {
namespace {

class ContactNamesTest : public NodeTest {
 protected:
  // All nodes have one port, because a contact has only one.
  std::unique_ptr<Node> StartAt(const std::string& ip, NodeOptions options) {
    options.bind = {absl::StrCat(ip, ":", port_)};
    std::unique_ptr<Node> node = Start(std::move(options));
    port_ = node->View()->bound.front().port;
    return node;
  }
  std::string Contact(const std::string& name) const { return absl::StrCat(name, ":", port_); }

  FakeResolver& resolver_ = FakeResolver::Get();
  uint16_t port_ = 0;
};

TEST_F(ContactNamesTest, EveryAddressOfANameIsTried) {
  const auto a = StartAt("127.0.53.1", Options("a"));
  const auto b = StartAt("127.0.53.2", Options("b"));
  const auto c = StartAt("127.0.53.3", Options("c"));
  const auto other_key = StartAt("127.0.53.4", Options("other-key", 16));
  const std::string closed = "127.0.53.5";
  resolver_.Set("peers.test", {"127.0.53.1", closed, "127.0.53.4", "127.0.53.2", "127.0.53.3"});
  EXPECT_EQ(a->Join({Contact("peers.test")}, seconds(60)).value_or(0), 1);
  EXPECT_TRUE(Eventually([&] { return Alive(*a) == 3 && Alive(*b) == 3 && Alive(*c) == 3; }));
}

TEST_F(ContactNamesTest, ANameThatLeadsOnlyToThisNodeIsResolvedAgain) {
  const auto a = StartAt("127.0.53.1", Options("a"));
  const auto b = StartAt("127.0.53.2", Options("b"));
  resolver_.Set("peers.test", {"127.0.53.1"});
  EXPECT_FALSE(a->Join({Contact("peers.test")}, seconds(60)).ok());
  EXPECT_TRUE(a->View()->contacts.at(0).is_self);
  resolver_.Set("peers.test", {"127.0.53.1", "127.0.53.2"});
  EXPECT_TRUE(Eventually([&] { return Alive(*b) == 2 && !a->View()->contacts.at(0).is_self; }));
}

TEST_F(ContactNamesTest, ASilentNameDelaysNeitherAnotherNameNorTheStop) {
  const auto a = StartAt("127.0.53.1", Options("a"));
  resolver_.Hold("silent.test");
  resolver_.Set("a.test", {"127.0.53.1"});
  NodeOptions options = Options("b");
  options.join = {Contact("silent.test"), Contact("a.test")};
  const auto b = StartAt("127.0.53.2", std::move(options));
  resolver_.AwaitCall("silent.test");
  EXPECT_TRUE(Eventually([&] { return Alive(*a) == 2; }));
}

TEST_F(ContactNamesTest, APendingLookUpDoesNotKeepTheProgramsLoopRunning) {
  resolver_.Hold("pending.test");
  {
    boost::asio::io_context io;
    NodeOptions options = Options("a");
    options.io = &io;
    options.join = {"pending.test:1"};
    std::unique_ptr<Node> node = Start(std::move(options));
    const std::jthread loop([&io] { io.run(); });
    resolver_.AwaitCall("pending.test");
    node.reset();
  }
  resolver_.Release("pending.test");  // the answer must not reach the destroyed loop
  EXPECT_EQ(resolver_.Calls("pending.test"), 1);
}

}  // namespace
}  // namespace sotto
