#include "store/tables/server_watch.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace sotto {
namespace {

using ::testing::UnorderedElementsAre;

TEST(ServerWatchTest, ANameKeepsItsAddressesOnlyWhileItDoesNotResolve) {
  const ServerPlace first{"db1", "10.0.0.1", 5432};
  const ServerPlace second{"db2", "10.0.0.2", 5432};
  const ServerPlace moved{"db2", "10.0.0.3", 5432};
  EXPECT_THAT(WithUnresolvedPlaces({first}, {first, second}), UnorderedElementsAre(first, second));
  EXPECT_THAT(WithUnresolvedPlaces({first, moved}, {first, second}),
              UnorderedElementsAre(first, moved));
}

}  // namespace
}  // namespace sotto
