#include "gossip/node/one_off_joins.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"

namespace sotto {
namespace {

constexpr Duration kSecond = Duration::Seconds(1);

TEST(OneOffJoins, AFailedAddressRestsEverLonger) {
  OneOffJoins list;
  Instant now;
  for (const int pause_s : {10, 20, 40, 80, 160, 320, 600, 600, 600}) {
    ASSERT_TRUE(list.Begin(now, "10.0.3.1:7950")) << pause_s;
    EXPECT_FALSE(list.Begin(now, "10.0.3.1:7950"));  // in flight
    list.End(now, "10.0.3.1:7950", false);
    EXPECT_FALSE(list.Begin(now + Duration::Seconds(pause_s) - Duration::Nanos(1), "10.0.3.1:7950"))
        << pause_s;
    now = now + Duration::Seconds(pause_s);
  }
}

TEST(OneOffJoins, WithoutBackoffThePauseStaysShort) {
  OneOffJoins list(/*backs_off=*/false);
  Instant now;
  for (int attempt = 0; attempt < 5; ++attempt) {
    ASSERT_TRUE(list.Begin(now, "a:1"));
    list.End(now, "a:1", false);
    EXPECT_FALSE(list.Begin(now + Duration::Seconds(9), "a:1"));
    now = now + Duration::Seconds(10);
  }
}

TEST(OneOffJoins, OneThatAnsweredRestsForAMoment) {
  OneOffJoins list;
  Instant now;
  ASSERT_TRUE(list.Begin(now, "a:1"));
  list.End(now, "a:1", false);
  now = now + OneOffJoins::kPauseMin;
  ASSERT_TRUE(list.Begin(now, "a:1"));
  list.End(now, "a:1", true);
  EXPECT_FALSE(list.Begin(now, "a:1"));
  now = now + OneOffJoins::kPauseAnswered;
  ASSERT_TRUE(list.Begin(now, "a:1"));
  list.End(now, "a:1", false);
  EXPECT_TRUE(list.Begin(now + OneOffJoins::kPauseMin, "a:1"));  // counted from the start again
}

TEST(OneOffJoins, FewAtOnce) {
  OneOffJoins list;
  const Instant now;
  for (size_t i = 0; i < OneOffJoins::kInFlightMax; ++i) {
    EXPECT_TRUE(list.Begin(now, absl::StrCat("a:", i)));
  }
  EXPECT_FALSE(list.Begin(now, "b:1"));
  list.End(now, "a:0", false);
  EXPECT_TRUE(list.Begin(now, "b:1"));
  EXPECT_EQ(list.in_flight(), OneOffJoins::kInFlightMax);
}

TEST(OneOffJoins, JunkIsBoundedInRateAndMemory) {
  OneOffJoins list;
  Instant now;
  int begun = 0;
  for (int i = 0; i < 100'000; ++i) {
    const std::string address = absl::StrCat("10.9.", i / 256 % 256, ".", i % 256, ":", 1 + i);
    if (list.Begin(now, address)) {
      ++begun;
      list.End(now, address, false);
    }
    now = now + Duration::Millis(10);
  }
  EXPECT_GE(begun, 1'000);
  EXPECT_LE(begun, 1'000 + OneOffJoins::kLimit.burst);
  EXPECT_EQ(list.size(), OneOffJoins::kRememberedMax);
  EXPECT_TRUE(list.Begin(now + kSecond, "gw-2:7950"));
}

}  // namespace
}  // namespace sotto
