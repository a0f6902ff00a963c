#include "cmd/sottod/leases/local_subnet.h"

#include <gtest/gtest.h>

#include "gossip/base/endpoint_text.h"

namespace sotto {
namespace {

TEST(LocalSubnet, FollowsTheNetmask) {
  EXPECT_TRUE(IsInLocalSubnet(*ParseEndpoint("127.255.0.9:7950")));
  EXPECT_FALSE(IsInLocalSubnet(*ParseEndpoint("126.0.0.1:7950")));
  EXPECT_FALSE(IsInLocalSubnet(*ParseEndpoint("[100::ffff:7f00:1]:7950")));
}

}  // namespace
}  // namespace sotto
