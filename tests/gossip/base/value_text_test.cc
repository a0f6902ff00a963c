// One grammar for times and numbers, whoever reads them.
#include <gtest/gtest.h>

#include <cstdint>
#include <limits>
#include <string>

#include "gossip/base/duration.h"
#include "gossip/base/number.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

using ::testing::Eq;
using ::testing::HasSubstr;

TEST(ParseDuration, TakesWhatFilesAndFlagsTake) {
  const std::pair<const char*, Duration> good[] = {
      {"500ms", Duration::Millis(500)},
      {"1.5s", Duration::Millis(1500)},
      {"1.5m", Duration::Seconds(90)},
      {"1m30s", Duration::Seconds(90)},
      {"1h30m", Duration::Minutes(90)},
      {"2min", Duration::Minutes(2)},
      {"7d", Duration::Hours(168)},
      {"1w", Duration::Hours(168)},
      {"0s", Duration()},
      {"0", Duration()},
      {"250us", Duration::Micros(250)},
      {".5s", Duration::Millis(500)},
      {"3d 4h", Duration::Hours(76)},  // as `sotto` prints it
  };
  for (const auto& [text, duration] : good) {
    EXPECT_THAT(ParseDuration(text), IsOkAndHolds(Eq(duration))) << text;
    EXPECT_THAT(ParseDuration(text, BareNumber::kSeconds), IsOkAndHolds(Eq(duration))) << text;
    EXPECT_THAT(ParseDuration(ToText(duration)), IsOkAndHolds(Eq(duration))) << text;
  }
}

TEST(ParseDuration, TakesNumbersWithoutUnitWhereTheyAreSeconds) {
  EXPECT_THAT(ParseDuration("5", BareNumber::kSeconds), IsOkAndHolds(Eq(Duration::Seconds(5))));
  EXPECT_THAT(ParseDuration("1.5", BareNumber::kSeconds), IsOkAndHolds(Eq(Duration::Millis(1500))));
  EXPECT_EQ(ParseDuration("5").status().message(),
            "expected a duration such as \"500ms\", \"10s\", \"1h30m\" or \"7d\" (the unit is "
            "required), got \"5\"");
}

TEST(ParseDuration, RefusesTheRestAndSaysWhatItGot) {
  for (const char* bad : {"",    "s",     "-1s",  "1 s",   "1S",      "1s ",       " 1s",  ".",
                          ".s",  "1e3s",  "inf",  "0x10",  "+5",      "5s5",       "1h30", "5x",
                          "nan", "1..5s", "1,5s", "10s\r", "1h  30m", "9h\x1b[31m"}) {
    for (const BareNumber bare : {BareNumber::kRefused, BareNumber::kSeconds}) {
      const absl::Status status = ParseDuration(bad, bare).status();
      EXPECT_THAT(std::string(status.message()), HasSubstr("expected a duration such as")) << bad;
    }
  }
  EXPECT_THAT(std::string(ParseDuration("10s\r").status().message()), HasSubstr("got \"10s\\r\""));
  for (const char* bad : {"99999999999d", "9223372036854775807s", "99999999999999999999ns"}) {
    EXPECT_THAT(std::string(ParseDuration(bad).status().message()), HasSubstr("292 years")) << bad;
  }
}

TEST(ParseWholeNumber, ReadsAsTomlDoes) {
  const std::pair<const char*, int64_t> good[] = {
      {"0", 0},
      {"42", 42},
      {"-1", -1},
      {"+7", 7},
      {"1_000_000", 1'000'000},
      {"010", 10},
      {"0x10", 16},
      {"0o17", 15},
      {"0b101", 5},
      {"-9223372036854775808", std::numeric_limits<int64_t>::min()},
  };
  for (const auto& [text, number] : good) EXPECT_EQ(ParseWholeNumber(text), number) << text;
  for (const char* bad : {"", "-", "+", "--1", "+-1", "1.0", "1e3", "0x", "_1", "1_", "1__0", " 1",
                          "1 ", "1\r", "9223372036854775808", "ten"}) {
    EXPECT_FALSE(ParseWholeNumber(bad).has_value()) << bad;
  }
}

}  // namespace
}  // namespace sotto
