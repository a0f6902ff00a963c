// Tests the comparison of clocks, in virtual time.
#include "gossip/node/clock_sampler.h"

#include <gmock/gmock.h>

#include <string>
#include <vector>

namespace sotto {
namespace {

class ClockSamplerTest : public ::testing::Test {
 protected:
  using Offsets = std::vector<int64_t>;

  // Each member pings the next one every second. Returns the skew that each one reports.
  Offsets Run(const Offsets& offsets, int seconds) {
    const size_t count = offsets.size();
    samplers_.resize(count);
    std::vector<MemberInfo> members(count);
    for (size_t i = 0; i < count; ++i) members[i].name = std::to_string(i);
    const auto now = [&](size_t i) {
      return ClockSampler::Now{Instant() + Duration::Seconds(time_s_),
                               static_cast<uint32_t>(1'800'000'000 + time_s_ + offsets[i])};
    };
    const auto send = [&](size_t from, size_t to, const Packet& packet) {
      const uint32_t clock = samplers_[from].ClockFor(now(from), members[to].name, packet);
      if (clock == 0) return;
      ++clocks_sent_;
      samplers_[to].Learn(now(to), members[from].name, packet, clock);
    };
    for (; seconds > 0; --seconds, ++time_s_) {
      for (size_t i = 0; i < count; ++i) {
        const size_t target = (i + 1 + static_cast<size_t>(time_s_) % (count - 1)) % count;
        send(i, target, {{Ping{}}, {}});
        send(target, i, {{Ack{}}, {}});
      }
    }
    Offsets skews;
    for (size_t i = 0; i < count; ++i) skews.push_back(samplers_[i].SkewS(now(i), members));
    return skews;
  }

  std::vector<ClockSampler> samplers_;
  int64_t time_s_ = 0;
  int clocks_sent_ = 0;
};

TEST_F(ClockSamplerTest, OnlyTheHostWithTheWrongClockReportsIt) {
  EXPECT_EQ(Run({0, 0, 300}, 1), Offsets(3));
  EXPECT_EQ(Run({0, 0, 300}, 5), (Offsets{0, 0, 300}));
  EXPECT_EQ(Run({0, 0, 0}, 5), Offsets(3));
  EXPECT_EQ(Run({-90'000'000, 0, 0}, 5), (Offsets{-90'000'000, 0, 0}));
  EXPECT_EQ(Run({900, 900, 920}, 5), Offsets(3));
  EXPECT_EQ(Run({5000, 5000, 5000}, 0), Offsets(3));
}

TEST_F(ClockSamplerTest, AStepIsNoticedAfterAllSamplesAgreed) {
  Offsets offsets(9);
  Run(offsets, 10);
  offsets[4] = 300;
  EXPECT_EQ(Run(offsets, 10), offsets);
}

TEST_F(ClockSamplerTest, BothOfTwoHostsReportIt) { EXPECT_EQ(Run({0, 60}, 2), (Offsets{-60, 60})); }

TEST_F(ClockSamplerTest, ClocksThatAgreeAreRarelySent) {
  Run(Offsets(9), 10);
  clocks_sent_ = 0;
  Run(Offsets(9), 1200);
  EXPECT_LE(clocks_sent_, 9 * 2 * 10);
}

}  // namespace
}  // namespace sotto
