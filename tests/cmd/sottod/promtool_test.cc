// Checks the Prometheus metrics with promtool, which is in Debian's prometheus package.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <fstream>
#include <string>

#include "gossip/server/admin/metrics.h"
#include "tests/gossip/server/fake_backend.h"
#include "tests/gossip/server/matched_names.h"
#include "tests/support/find_program.h"
#include "tests/support/read_file.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using ::testing::HasSubstr;

// Returns the output of `command`, followed by its exit code.
std::string OutputOf(const std::string& command) {
  FILE* const pipe = popen((command + " 2>&1; echo exit $?").c_str(), "r");
  std::string out;
  std::array<char, 4096> buffer{};
  while (const size_t n = fread(buffer.data(), 1, buffer.size(), pipe))
    out.append(buffer.data(), n);
  pclose(pipe);
  return out;
}

void NeedPromtool() {
  ASSERT_TRUE(HasProgram("promtool")) << "this test needs Debian's package prometheus";
}

TEST(Metrics, PassPromtoolCheck) {
  NeedPromtool();
  const TempDir folder;
  std::ofstream(folder.File("metrics")) << MetricsText(MakeSnapshot());
  EXPECT_EQ(OutputOf("promtool check metrics <" + folder.File("metrics")), "exit 0\n");
}

TEST(Monitoring, EachAlertHasAFiringTestAndANonFiringTest) {
  NeedPromtool();
  const std::string folder = "cmd/sottod/monitoring/";
  const std::string told = OutputOf("cd " + folder + " && promtool test rules alerts_test.yml");
  EXPECT_THAT(told, HasSubstr("SUCCESS"));
  EXPECT_THAT(told, HasSubstr("exit 0")) << told;
  const std::string tests = ReadFile(folder + "alerts_test.yml");
  const auto alerts = MatchedNames(ReadFile(folder + "alerts.yml"), "alert: (\\w+)");
  EXPECT_GE(alerts.size(), 11u);
  EXPECT_EQ(alerts, MatchedNames(tests, "alertname: (\\w+)\n\\s+exp_alerts:\n"));
  EXPECT_EQ(alerts, MatchedNames(tests, "alertname: (\\w+), exp_alerts: \\[\\]"));
}

}  // namespace
}  // namespace sotto
