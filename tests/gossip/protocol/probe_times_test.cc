// Each node assumes that the others, including older releases, wait for these times. A change can
// therefore cause false deaths in a mixed cluster, or reject a working configuration.
#include "gossip/protocol/probe_times.h"

#include <gtest/gtest.h>

#include <array>
#include <cstdint>
#include <optional>

namespace sotto {
namespace {

// The columns are the profiles local, lan and wan, and then the same with patience = "fast".
void ExpectMillis(Duration (*time)(const ProtocolOptions&), std::array<int64_t, 6> expected) {
  const std::array profiles = {ProtocolOptions::Local(), ProtocolOptions::Lan(),
                               ProtocolOptions::Wan()};
  for (size_t column = 0; column < expected.size(); ++column) {
    ProtocolOptions options = profiles[column % profiles.size()];
    options.hasty = column >= profiles.size();
    EXPECT_EQ(time(options), Duration::Millis(expected[column]))
        << "column " << column << " of " << ::testing::PrintToString(expected);
  }
}

template <int kRoundTripMillis>
Duration FirstTimeoutAt(const ProtocolOptions& options) {
  return FirstTimeout(options, Duration::Millis(kRoundTripMillis));
}

TEST(ProbeTimesTest, Paces) {
  ExpectMillis(WatchPace, {600, 1200, 6000, 375, 750, 3750});
  ExpectMillis(RandomProbePace, {3000, 6000, 30000, 3000, 6000, 30000});
}

TEST(ProbeTimesTest, WaitsWithinAProbe) {
  ExpectMillis(NackAfter, {160, 400, 1600, 160, 400, 1600});
  ExpectMillis(WaitAfterRefusal, {10, 25, 150, 10, 25, 150});
  ExpectMillis(FirstTimeoutAt<1>, {50, 125, 750, 50, 125, 750});
  ExpectMillis(FirstTimeoutAt<40>, {160, 160, 750, 160, 160, 750});
  ExpectMillis(FirstTimeoutAt<600>, {200, 500, 2400, 200, 500, 2400});
  ExpectMillis([](const ProtocolOptions& options) { return FirstTimeout(options, std::nullopt); },
               {200, 500, 3000, 200, 500, 3000});
}

TEST(ProbeTimesTest, LengthsOfASuspicion) {
  ExpectMillis(RefusedPatience, {2000, 2000, 11250, 150, 300, 2250});
  ExpectMillis(SilentPatience, {1000, 2000, 15000, 500, 1000, 7500});
  ExpectMillis(SuspicionFloor, {0, 0, 0, 0, 0, 0});
  ExpectMillis(
      [](const ProtocolOptions& profile) {
        ProtocolOptions options = profile;
        options.outage_tolerance = Duration::Seconds(10);
        return SuspicionFloor(options);
      },
      {11000, 12000, 20000, 11000, 12000, 20000});
}

}  // namespace
}  // namespace sotto
