// Tests how soon a fault is detected in virtual time, and that no live member is declared dead. The
// `detect` program prints the full tables.
#include "tests/sim/detection.h"

#include <gtest/gtest.h>

#include <string>

namespace sotto::sim {
namespace {

struct Mark {
  const char* name;
  DetectionCase what;
  Duration median, worst;
};

DetectionCase Case(Fault fault, uint32_t nodes, uint64_t seeds, uint32_t loss_percent = 0) {
  DetectionCase what;
  what.fault = fault;
  what.nodes = nodes;
  what.seeds = seeds;
  what.loss_percent = loss_percent;
  return what;
}

DetectionCase Restarted(Duration away) {
  DetectionCase what = Case(Fault::kRestarted, 5, 40);
  what.away = away;
  return what;
}

DetectionCase MinorityCutOff(uint32_t minority, uint32_t nodes, uint64_t seeds) {
  DetectionCase what = Case(Fault::kMinorityCutOff, nodes, seeds);
  what.minority = minority;
  return what;
}

DetectionCase WithBrokenLink(DetectionCase what) {
  what.fault = Fault::kMinorityWithBrokenLink;
  return what;
}

DetectionCase OnTheLargeSide(DetectionCase what) {
  what.awaits_minority = false;
  return what;
}

DetectionCase AfterAHeal(Duration rest, DetectionCase what) {
  what.after_heal = rest;
  return what;
}

class DetectionTest : public ::testing::TestWithParam<Mark> {};

TEST_P(DetectionTest, AllMembersDetectTheFaultInTime) {
  const Mark& mark = GetParam();
  const DetectionResult result = MeasureDetection(mark.what);
  EXPECT_EQ(result.broken, 0u) << result.report;
  EXPECT_EQ(result.missed, 0u);
  EXPECT_EQ(result.false_deaths, 0u);
  EXPECT_LE(result.Percentile(50).millis(), mark.median.millis());
  EXPECT_LE(result.Percentile(100).millis(), mark.worst.millis());
}

const Mark kMarks[] = {
    {"ProcessKilled", Case(Fault::kProcessKilled, 5, 40), Duration::Millis(3'200),
     Duration::Millis(4'500)},
    {"ProcessKilledOf32", Case(Fault::kProcessKilled, 32, 10), Duration::Millis(3'500),
     Duration::Millis(5'000)},
    {"ProcessKilledOf150", Case(Fault::kProcessKilled, 150, 2), Duration::Seconds(4),
     Duration::Seconds(5)},
    {"HostGoneOf150", Case(Fault::kHostGone, 150, 2), Duration::Seconds(5), Duration::Seconds(6)},
    {"HostGone", Case(Fault::kHostGone, 5, 40), Duration::Seconds(4), Duration::Millis(5'500)},
    {"HostGoneAtTenPercentLoss", Case(Fault::kHostGone, 5, 40, 10), Duration::Seconds(4),
     Duration::Seconds(9)},
    {"KilledAfterAHealedCut", Case(Fault::kKillAfterHeal, 5, 20), Duration::Millis(3'500),
     Duration::Millis(5'000)},
    {"InboundDropped", Case(Fault::kInboundDropped, 20, 10), Duration::Seconds(4),
     Duration::Millis(4'500)},
    {"InboundRejected", Case(Fault::kInboundRejected, 20, 10), Duration::Millis(3'500),
     Duration::Seconds(4)},
    {"SplitInHalvesOf6", Case(Fault::kSplitInHalves, 6, 20), Duration::Millis(4'500),
     Duration::Seconds(6)},
    {"SplitInHalvesOf32", Case(Fault::kSplitInHalves, 32, 10), Duration::Millis(4'700),
     Duration::Millis(5'500)},
    {"ThreeOf8CutOff", MinorityCutOff(3, 8, 20), Duration::Millis(4'700), Duration::Seconds(6)},
    {"TwoOf8CutOff", MinorityCutOff(2, 8, 20), Duration::Millis(4'700), Duration::Seconds(6)},
    {"TwoOf32CutOff", MinorityCutOff(2, 32, 10), Duration::Seconds(7), Duration::Seconds(10)},
    {"ThreeOf32CutOff", MinorityCutOff(3, 32, 10), Duration::Seconds(7), Duration::Seconds(10)},
    {"SplitInThirdsOf8", Case(Fault::kSplitInThirds, 8, 20), Duration::Seconds(5),
     Duration::Seconds(6)},
    {"SplitInThirdsOf8SoonAfterAHeal",
     AfterAHeal(Duration::Seconds(5), Case(Fault::kSplitInThirds, 8, 20)), Duration::Seconds(5),
     Duration::Millis(6'500)},
    {"SplitInThirdsOf8RightAfterAHeal", AfterAHeal({}, Case(Fault::kSplitInThirds, 8, 20)),
     Duration::Seconds(8), Duration::Seconds(25)},
    {"SplitInThirdsOf32RightAfterAHeal", AfterAHeal({}, Case(Fault::kSplitInThirds, 32, 3)),
     Duration::Seconds(7), Duration::Seconds(10)},
    {"FiveOf32CutOff", MinorityCutOff(5, 32, 10), Duration::Seconds(7), Duration::Seconds(10)},
    {"FiveOf32CutOffOnTheLargeSide", OnTheLargeSide(MinorityCutOff(5, 32, 5)),
     Duration::Millis(4'700), Duration::Seconds(6)},
    {"ThreeOf32CutOffWithABrokenLink", WithBrokenLink(MinorityCutOff(3, 32, 20)),
     Duration::Seconds(7), Duration::Seconds(10)},
    // These faults must cause no deaths.
    {"UdpSendsRefusedWithSlowStreams", Case(Fault::kUdpSendsRefused, 6, 10), {}, {}},
    {"OutboundUdpDroppedWithSlowStreams", Case(Fault::kUdpOutboundDropped, 6, 10), {}, {}},
    {"InboundUdpDroppedWithSlowStreams", Case(Fault::kUdpInboundDropped, 6, 10), {}, {}},
    {"AllUdpDroppedWithSlowStreams", Case(Fault::kUdpDropped, 6, 10), {}, {}},
    {"OneInboundLink", Case(Fault::kOneInboundLink, 6, 10), {}, {}},
    {"ProcessStoppedForFourSeconds", Case(Fault::kProcessStopped, 5, 40), {}, {}},
    {"ProcessBackAfterTwoSeconds", Restarted(Duration::Seconds(2)), {}, {}},
    {"RefusedThoughItRuns", Case(Fault::kRefusedThoughItRuns, 5, 40, 10), {}, {}},
};
INSTANTIATE_TEST_SUITE_P(Faults, DetectionTest, ::testing::ValuesIn(kMarks),
                         [](const auto& test) { return std::string(test.param.name); });

TEST(Detection, ALoneNodeWaitsForTheLongestTimeout) {
  const DetectionResult result = MeasureDetection(MinorityCutOff(1, 8, 5));
  EXPECT_EQ(result.broken, 0U) << result.report;
  ASSERT_EQ(result.times.size(), 5U);
  EXPECT_GE(result.times.front().millis(), 24'000);
}

}  // namespace
}  // namespace sotto::sim
