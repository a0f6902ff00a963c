#include "gossip/server/leases/local_subnet.h"

#include <gtest/gtest.h>

#include <array>

#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

TEST(LocalSubnet, FollowsTheNetmask) {
  const auto devices = [](const char* text) {
    return DevicesInSubnetOf(std::array{*ParseEndpoint(text)});
  };
  EXPECT_EQ(devices("127.255.0.9:7950"), std::set<std::string>{"lo"});
  EXPECT_TRUE(devices("126.0.0.1:7950").empty());
  EXPECT_TRUE(devices("[100::ffff:7f00:1]:7950").empty());
}

}  // namespace
}  // namespace sotto
