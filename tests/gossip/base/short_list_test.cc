// Lists in messages.
#include "gossip/base/short_list.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace sotto {
namespace {

TEST(ShortListTest, CountsOnlyTheItemsThatDoNotFit) {
  const std::vector<std::string> items = {"a", "b", "c"};
  EXPECT_EQ(ShortList({}, 2), "");
  EXPECT_EQ(ShortList(items, 3), "a, b, c");
  EXPECT_EQ(ShortList(items, 2), "a, b and 1 more");
  EXPECT_EQ(ShortList(items, 1, ", and "), "a, and 2 more");
}

}  // namespace
}  // namespace sotto
