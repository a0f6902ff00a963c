#include "gossip/server/admin/metric_family.h"

#include <gtest/gtest.h>

#include <limits>

namespace sotto {
namespace {

TEST(MetricFamily, WritesSamplesAndEscapesLabelValues) {
  MetricFamily family = MetricFamily::Declare("m", "Some help", "histogram");
  family.AddSample("_count", {}, 3);
  family.AddSample("_bucket", {{"x", "a\"b\\c\nd"}, {"y", ""}}, 0.5);
  EXPECT_EQ(family.text, R"(# HELP m Some help
# TYPE m histogram
m_count 3
m_bucket{x="a\"b\\c\nd",y=""} 0.5
)");
}

// A bucket's bound is a label, so a different spelling would start a new series.
TEST(MetricFamily, SpellsNumbersAsEarlierReleasesDid) {
  EXPECT_EQ(MetricNumber(0), "0");
  EXPECT_EQ(MetricNumber(0.1), "0.1");
  EXPECT_EQ(MetricNumber(0.00025), "0.00025");
  EXPECT_EQ(MetricNumber(0.000001), "1e-06");
  EXPECT_EQ(MetricNumber(1766742000), "1766742000");
  EXPECT_EQ(MetricNumber(1766742079.123456789), "1766742079.123457");
  EXPECT_EQ(MetricNumber(1e16), "1e+16");
  EXPECT_EQ(MetricNumber(std::numeric_limits<double>::infinity()), "+Inf");
}

}  // namespace
}  // namespace sotto
