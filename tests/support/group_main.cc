// The main function of a test group (test_group.bzl). `--source=FILE` runs only that file's tests.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <iostream>
#include <string>
#include <string_view>

namespace {

// Excludes the tests of all other files from the filter. Returns whether `source` has a test.
bool SelectTestsOf(std::string_view source) {
  std::string filter = GTEST_FLAG_GET(filter);
  if (filter.find('-') == std::string::npos) filter += '-';
  bool has_test = false;
  const testing::UnitTest& all = *testing::UnitTest::GetInstance();
  for (int i = 0; i < all.total_test_suite_count(); ++i) {
    const testing::TestSuite& suite = *all.GetTestSuite(i);
    const std::string prefix = std::string(":") + suite.name() + ".";
    std::string others;
    bool is_selected = false;
    for (int j = 0; j < suite.total_test_count(); ++j) {
      const testing::TestInfo& test = *suite.GetTestInfo(j);
      if (test.file() == source) {
        is_selected = true;
      } else {
        others += prefix + test.name();
      }
    }
    filter += is_selected ? others : prefix + "*";
    has_test = has_test || is_selected;
  }
  GTEST_FLAG_SET(filter, filter);
  return has_test;
}

}  // namespace

int main(int argc, char** argv) {
  testing::InitGoogleMock(&argc, argv);
  constexpr std::string_view kFlag = "--source=";
  const std::string_view argument = argc > 1 ? argv[1] : "";
  if (argument.starts_with(kFlag) && !SelectTestsOf(argument.substr(kFlag.size()))) {
    std::cerr << argument << ": the file has no test in this program\n";
    return 1;
  }
  const int result = RUN_ALL_TESTS();
  // A shard can be empty although the filter matches.
  if (testing::UnitTest::GetInstance()->test_to_run_count() == 0 &&
      std::getenv("GTEST_TOTAL_SHARDS") == nullptr) {
    std::cerr << "no test matches the filter; use Suite.Name or '*Name*'\n";
    return 1;
  }
  return result;
}
