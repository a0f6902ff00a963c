// Tests conversions between Duration, Instant and the types of std::chrono.
#include "sotto/time.h"

#include <chrono>
#include <cstdint>
#include <limits>
#include <optional>
#include <type_traits>

#include "gtest/gtest.h"
#include "sotto/options.h"

namespace sotto {
namespace {

using namespace std::chrono_literals;  // NOLINT
using std::chrono::system_clock;

TEST(DurationTest, OptionsAcceptEveryChronoUnit) {
  ProtocolOptions options;
  options.probe_interval = 1500ms;
  EXPECT_EQ(Duration::Millis(1500), options.probe_interval);
  options.sync_interval = 10min;
  EXPECT_EQ(Duration::Minutes(10), options.sync_interval);
  options.probe_timeout = 0.25s;
  EXPECT_EQ(Duration::Millis(250), options.probe_timeout);
  EXPECT_FALSE(options.Validate());
  const std::optional<Duration> maybe = 7ns;
  EXPECT_EQ(Duration::Nanos(7), maybe);
  EXPECT_LT(Duration::Seconds(1), 1001ms);
  EXPECT_EQ(Duration::Hours(48), std::chrono::days(2));
}

TEST(DurationTest, ChronoValuesOutsideTheNanosecondRangeSaturate) {
  EXPECT_EQ(Duration::Max(), std::chrono::hours::max());
  EXPECT_EQ(Duration::Nanos(-Duration::Max().nanos()), std::chrono::hours::min());
  EXPECT_EQ(Duration::Max(), std::chrono::duration<double>(1e300));
  EXPECT_EQ(Duration::Nanos(-Duration::Max().nanos()), std::chrono::duration<double>(-1e300));
  // NaN is not a valid duration for an option.
  ProtocolOptions options;
  options.probe_interval = std::chrono::duration<double>(std::numeric_limits<double>::quiet_NaN());
  EXPECT_TRUE(options.Validate());
}

TEST(DurationTest, ConvertsImplicitlyOnlyIfLossless) {
  const Duration rtt = Duration::Micros(2'500);
  const std::chrono::nanoseconds exact = rtt;
  EXPECT_EQ(2'500us, exact);
  const std::chrono::duration<double, std::milli> real = rtt;
  EXPECT_DOUBLE_EQ(2.5, real.count());
  static_assert(!std::is_convertible_v<Duration, std::chrono::milliseconds>);
  EXPECT_EQ(2ms, std::chrono::milliseconds(rtt));
  EXPECT_EQ(2ms, static_cast<std::chrono::milliseconds>(rtt));
}

TEST(InstantTest, ConvertsOnlyToTheSteadyClock) {
  const std::chrono::steady_clock::time_point at = Instant::FromNanos(5'000'000);
  EXPECT_EQ(5ms, at.time_since_epoch());
  static_assert(!std::is_convertible_v<Instant, system_clock::time_point>);
  static_assert(!std::is_constructible_v<system_clock::time_point, Instant>);
}

}  // namespace
}  // namespace sotto
