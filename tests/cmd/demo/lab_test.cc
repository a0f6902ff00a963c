#include "cmd/demo/lab.h"

#include <gtest/gtest.h>

#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

TEST(Lab, TwoLabsGetDifferentAddressesBeforeEitherHasANode) {
  const TempDir first_dir, second_dir;
  LabOptions options;
  options.folder = first_dir.path();
  const auto first = Lab::Create(options);
  options.folder = second_dir.path();
  const auto second = Lab::Create(options);
  SOTTO_ASSERT_OK(first);
  SOTTO_ASSERT_OK(second);
  SOTTO_ASSERT_OK((*first)->AddNode({}));
  SOTTO_ASSERT_OK((*second)->AddNode({}));
  EXPECT_NE((*first)->bind(0), (*second)->bind(0));
}

}  // namespace
}  // namespace sotto
