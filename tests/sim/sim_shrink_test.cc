// FindFailingSeed and CheckSeeds: shrinking, replay, and what counts as a failure.
#include <gmock/gmock.h>
#include <gtest/gtest-spi.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

#include "sotto/testing.h"

namespace sotto::testing {
namespace {

using namespace std::chrono_literals;
using ::testing::AllOf;
using ::testing::ContainsRegex;
using ::testing::HasSubstr;
using ::testing::Not;

// An application that only remembers how often its node has started.
struct Starts {
  int count = 0;
};
using StartsStep = std::function<void(SimCluster&, Chaos<Starts>&, Starts&)>;

void RunStarts(uint64_t seed, const StartsStep& step, const ChaosOptions& options = {}) {
  std::map<std::string, int> starts;
  SimCluster sim(3, seed);
  const auto create = [&](Cluster& node) {
    return std::make_unique<Starts>(Starts{++starts[node.name()]});
  };
  Chaos<Starts> chaos(sim, create, options);
  static_cast<void>(chaos.Run([&](Starts& app, uint32_t) { step(sim, chaos, app); }));
}

void FailAtTheThirdStart(uint64_t seed) {
  RunStarts(seed, [](SimCluster& sim, Chaos<Starts>& chaos, Starts& app) {
    if (app.count < 3) return;
    sim.Note("my note");
    chaos.Fail("a third start at " + std::to_string(sim.Now().count()));
  });
}

std::string FindWithVariable(const std::string& value, const std::function<void(uint64_t)>& body) {
  setenv("SOTTO_SIM_SEED", value.c_str(), 1);
  std::string report = FindFailingSeed(5, body);
  unsetenv("SOTTO_SIM_SEED");
  return report;
}

std::vector<std::string> LinesWith(const std::string& report, const std::string& word) {
  std::vector<std::string> lines;
  std::istringstream stream(report);
  for (std::string line; std::getline(stream, line);) {
    if (line.find(word) != std::string::npos) lines.push_back(line);
  }
  return lines;
}

TEST(ShrinkTest, RunsEachSeedOnceIfAllPass) {
  std::vector<uint64_t> seeds;
  CheckSeeds(3, [&](uint64_t /*seed*/) { seeds.push_back(SimCluster(1).seed()); });
  EXPECT_THAT(seeds, ::testing::ElementsAre(1, 2, 3));
  EXPECT_THAT(FindFailingSeed(0, [](uint64_t) {}), HasSubstr("did not run"));
}

TEST(ShrinkTest, KeepsOnlyTheNeededFaultsAndReplaysThemInOneRun) {
  const std::string report = FindFailingSeed(20, FailAtTheThirdStart);
  ASSERT_THAT(report, ContainsRegex("with 2 random faults:\n.*my note\n.*FAILED: a third start"));
  EXPECT_EQ(LinesWith(report, "FAULT").size(), 2U);
  const size_t value = report.rfind('=') + 1;
  int runs = 0;
  const auto counted = [&](uint64_t seed) {
    ++runs;
    FailAtTheThirdStart(seed);
  };
  EXPECT_EQ(FindWithVariable(report.substr(value, report.size() - value - 1), counted), report);
  EXPECT_EQ(runs, 1);
}

TEST(ShrinkTest, DroppingFaultsDoesNotChangeTheOthers) {
  const auto body = [](uint64_t seed) {
    RunStarts(seed, [](auto&...) {},
              {.duration = 30s, .fault_interval = 1s, .fault_duration_max = 3s});
    throw std::runtime_error("the end");
  };
  for (const std::string seed : {"1", "2", "3"}) {
    const auto all = LinesWith(FindWithVariable(seed + ":1,2,3,4,5,6,7,8", body), "FAULT");
    const auto some = LinesWith(FindWithVariable(seed + ":3,6,8", body), "FAULT");
    EXPECT_GE(some.size(), 3U);
    EXPECT_THAT(some, ::testing::IsSubsetOf(all));
    EXPECT_THAT(FindWithVariable(seed + ":none", body), Not(HasSubstr("FAULT")));
  }
}

TEST(ShrinkTest, DoesNotSwitchToAnotherFailure) {
  const std::string report = FindFailingSeed(1, [](uint64_t seed) {
    RunStarts(seed, [](SimCluster&, Chaos<Starts>& chaos, Starts& app) {
      if (app.count > 1) chaos.Fail("a second start");
    });
    throw std::runtime_error("another failure");
  });
  EXPECT_THAT(report, AllOf(HasSubstr("with 1 random fault:"), HasSubstr("a second start")));
}

TEST(ShrinkTest, StopsAtItsLimitOfReruns) {
  int runs = 0;
  size_t resets_max = 0;
  const std::string report = FindFailingSeed(1, [&](uint64_t seed) {
    ++runs;
    SimCluster sim(1, seed);
    const ChaosOptions options{.duration = 4s,
                               .step_interval = 50ms,
                               .fault_interval = 1ms,
                               .loss = false,
                               .pauses = false,
                               .crashes = false,
                               .leaves = false,
                               .restarts = false};
    Chaos<Starts> chaos(sim, [](Cluster&) { return std::make_unique<Starts>(); }, options);
    ASSERT_TRUE(chaos.Run([](Starts&, uint32_t) {}));
    const size_t resets = LinesWith(sim.Report(), "break the streams").size();
    if (runs == 1) resets_max = resets;
    if (resets == resets_max) chaos.Fail("every fault is needed");
  });
  EXPECT_THAT(report, HasSubstr("limit of reruns"));
  EXPECT_EQ(runs, 102);
}

TEST(ShrinkTest, SaysWhenTheTestIsNotDeterministic) {
  int runs = 0;
  const std::string report = FindFailingSeed(5, [&](uint64_t) {
    if (++runs == 2) throw std::runtime_error("only once");
  });
  EXPECT_THAT(report, ContainsRegex("Seed 2 .*only once.*not deterministic.*real clock"));
}

TEST(ShrinkTest, AFailureAfterTheLastRunCounts) {
  const auto find = [](const std::function<void(SimCluster&, Chaos<Starts>&)>& finish) {
    return FindFailingSeed(1, [&](uint64_t seed) {
      SimCluster sim(1, seed);
      Chaos<Starts> chaos(sim, [](Cluster&) { return std::make_unique<Starts>(); });
      ASSERT_TRUE(chaos.Run([](Starts&, uint32_t) {}));
      finish(sim, chaos);
    });
  };
  EXPECT_THAT(find([](SimCluster&, Chaos<Starts>& chaos) { chaos.Fail("too late"); }),
              ContainsRegex("FAILED: too late\n.*SOTTO_SIM_SEED=1:none\n"));
  const auto throw_in_callback = [](SimCluster& sim, Chaos<Starts>&) {
    sim.topics(0).WhenRoom("t", [] { throw std::runtime_error("oops"); });
    sim.RunFor(1s);
  };
  EXPECT_THAT(find(throw_in_callback), HasSubstr("FAILED: a callback threw an exception: oops"));
}

TEST(ShrinkTest, AnExceptionInACallbackCountsWithoutChaos) {
  const std::string report = FindFailingSeed(1, [](uint64_t seed) {
    SimCluster sim(1, seed);
    sim.StartAll();
    sim.topics(0).WhenRoom("t", [] { throw std::runtime_error("oops"); });
    sim.RunFor(1s);
  });
  EXPECT_THAT(report, HasSubstr("FAILED: a callback threw an exception: oops"));
}

TEST(ShrinkTest, AFailedAssertionIsReportedOnceWithItsSeed) {
  ::testing::TestPartResultArray results;
  {
    const ::testing::ScopedFakeTestPartResultReporter reporter(&results);
    CheckSeeds(5, [](uint64_t seed) {
      RunStarts(seed, [](SimCluster&, Chaos<Starts>&, Starts& app) { EXPECT_EQ(app.count, 1); });
    });
  }
  ASSERT_EQ(results.size(), 1);
  const std::string report = results.GetTestPartResult(0).message();
  EXPECT_THAT(report, ContainsRegex("Seed 1 fails with 1 random fault:.*FAILED: .*app.count"));
  EXPECT_EQ(LinesWith(report, "FAILED").size(), 1U);
}

TEST(ShrinkDeathTest, TheVariableIsCheckedAndAnnouncedOnce) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");  // a new process has announced nothing yet
  const auto run_twice = [](const char* value) {
    setenv("SOTTO_SIM_SEED", value, 1);
    for (const uint64_t seed : {1, 2}) SimCluster(1, seed).StartAll();
    std::_Exit(0);
  };
  EXPECT_EXIT(run_twice("7:2,5"), ::testing::ExitedWithCode(0),
              "^SimCluster: SOTTO_SIM_SEED is set to 7:2,5[^\n]*\n$");
  for (const char* bad : {"x", "7:", "7:2,", "7,2"}) EXPECT_DEATH(run_twice(bad), "be a number");
}

}  // namespace
}  // namespace sotto::testing
