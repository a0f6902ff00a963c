// Chaos: its faults, the lifetimes of its objects, and its failures.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>

#include "sotto/testing.h"

namespace sotto::testing {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

struct Idle {
  explicit Idle(Cluster& own) : cluster(own) {}
  ~Idle() {
    if (on_destroy) on_destroy();
  }

  Cluster& cluster;
  std::function<void()> on_destroy;
};

std::unique_ptr<Idle> CreateIdle(Cluster& cluster) { return std::make_unique<Idle>(cluster); }
void DoNothing(Idle& /*app*/, uint32_t /*node*/) {}

// By the text that each kind adds to the report.
const std::map<std::string, bool ChaosOptions::*> kKinds = {
    {"  partition", &ChaosOptions::partitions}, {"  cut", &ChaosOptions::one_way_cuts},
    {"  loss [1-9]", &ChaosOptions::loss},      {"  pause", &ChaosOptions::pauses},
    {"  crash", &ChaosOptions::crashes},        {"  leave", &ChaosOptions::leaves},
    {"  restart", &ChaosOptions::restarts},     {"  break", &ChaosOptions::connection_resets}};

ChaosOptions Only(bool ChaosOptions::* wanted) {
  ChaosOptions options{.duration = 30s, .fault_duration_max = 5s};
  for (const auto& [text, kind] : kKinds) options.*kind = kind == wanted;
  return options;
}

TEST(ChaosTest, EachOptionControlsOneKindOfFault) {
  for (const auto& [text, kind] : kKinds) {
    for (const auto enabled : {kind, static_cast<bool ChaosOptions::*>(nullptr)}) {
      SimCluster sim(3);
      Chaos<Idle> chaos(sim, CreateIdle, Only(enabled));
      ASSERT_TRUE(chaos.Run(DoNothing)) << sim.Report();
      EXPECT_EQ(::testing::Value(sim.Report(), ::testing::ContainsRegex(text)), enabled == kind)
          << text;
    }
  }
}

TEST(ChaosTest, ASeedGivesTheSameRunWhateverTheTestDraws) {
  const auto report = [](uint64_t seed, bool draws) {
    SimCluster sim(3, seed);
    Chaos<Idle> chaos(sim, CreateIdle);
    EXPECT_TRUE(chaos.Run([&](Idle&, uint32_t) {
      if (draws) chaos.Random(10);
    }));
    return sim.Report().substr(sim.Report().find("Faults"));
  };
  EXPECT_EQ(report(1, false), report(1, true));
  EXPECT_NE(report(1, false), report(2, false));
}

TEST(ChaosTest, EachRunEndsWithAllObjectsAndServices) {
  for (const uint32_t size : {1, 2, 7}) {
    SimCluster sim(size, size);
    Chaos<Idle> chaos(sim, [](Cluster& cluster) {
      EXPECT_TRUE(cluster.Offer({.name = "web", .port = 80}).ok());
      return CreateIdle(cluster);
    });
    for (int run = 0; run < 2; ++run) {
      ASSERT_TRUE(chaos.Run(DoNothing)) << sim.Report();
      for (uint32_t node = 0; node < size; ++node) {
        EXPECT_EQ(chaos.app(node)->cluster.State()->Instances("web").value().size(), size);
      }
    }
  }
}

TEST(ChaosTest, OnlyALeaveDestroysTheObjectWhileItsProcessRuns) {
  for (const auto kind : {&ChaosOptions::crashes, &ChaosOptions::restarts, &ChaosOptions::leaves}) {
    std::set<bool> could_publish;
    SimCluster sim(3);
    const auto create = [&](Cluster& cluster) {
      auto app = CreateIdle(cluster);
      app->on_destroy = [&] { could_publish.insert(cluster.topics().Publish("t", "", {}).ok()); };
      return app;
    };
    Chaos<Idle> chaos(sim, create, Only(kind));
    ASSERT_TRUE(chaos.Run(DoNothing)) << sim.Report();
    EXPECT_EQ(could_publish, std::set{kind == &ChaosOptions::leaves});
  }
}

TEST(ChaosTest, APausedNodeGetsNoSteps) {
  SimCluster sim(1);
  Chaos<Idle> chaos(sim, CreateIdle, Only(&ChaosOptions::pauses));
  ASSERT_TRUE(chaos.Run([&](Idle&, uint32_t) { sim.Note("work"); }));
  EXPECT_THAT(sim.Report(), ::testing::ContainsRegex("resume n0\n[^\n]*work"));
  EXPECT_THAT(sim.Report(), ::testing::Not(::testing::ContainsRegex("pause n0\n[^\n]*work")));
}

// The report of a run that must fail.
std::string ReportOfFailure(const Chaos<Idle>::Factory& create,
                            const std::function<void(Idle&, uint32_t)>& step = DoNothing,
                            const ChaosOptions& options = {}) {
  SimCluster sim(3);
  Chaos<Idle> chaos(sim, create, options);
  EXPECT_FALSE(chaos.Run(step));
  EXPECT_FALSE(chaos.RunUntilAll([](Idle&) { return true; }));
  return sim.Report();
}

TEST(ChaosTest, AnExceptionFailsTheRun) {
  const auto raise = [](const auto&...) { throw std::runtime_error("oops"); };
  EXPECT_THAT(ReportOfFailure(CreateIdle, raise), HasSubstr("threw an exception: oops"));
  std::shared_ptr<void> handle;
  const auto watch = [&](Cluster& cluster) {
    handle = cluster.Watch(raise);
    return CreateIdle(cluster);
  };
  EXPECT_THAT(ReportOfFailure(watch), HasSubstr("FAILED: a callback threw an exception: oops"));
  const auto lock = [&](Cluster& cluster) {
    handle = cluster.leases().Request("job", {.on_acquired = raise}).value();
    return CreateIdle(cluster);
  };
  EXPECT_THAT(ReportOfFailure(lock), HasSubstr("FAILED: a callback threw an exception"));
}

TEST(ChaosTest, TheReportHasTheTextOfEveryKindOfCallbacksException) {
  const auto raise = [](const auto&...) { throw std::runtime_error("oops"); };
  std::shared_ptr<void> handle;
  const auto send = [](Cluster& c, std::function<void(absl::Status)> done) {
    EXPECT_TRUE(c.SendAsync("n1", "", 1s, std::move(done)).ok());
  };
  const std::function<void(SimCluster&, Cluster&)> uses[] = {
      [&](SimCluster&, Cluster& c) { handle = c.WatchState(raise); },
      [&](SimCluster&, Cluster& c) { handle = c.topics().Subscribe("t", raise).value(); },
      [&](SimCluster& sim, Cluster&) { sim.topics(0).WhenRoom("t", raise); },
      [&](SimCluster&, Cluster& c) { EXPECT_TRUE(c.Query({.name = "q"}, nullptr, raise).ok()); },
      [&](SimCluster&, Cluster& c) { send(c, raise); },
      [&](SimCluster& sim, Cluster& c) {
        handle = sim.cluster(1).WatchMessages(raise);
        send(c, nullptr);
      },
      [&](SimCluster& sim, Cluster& c) {
        sim.OnMessage(1, raise);
        send(c, nullptr);
      }};
  for (const auto& use : uses) {
    SimCluster sim(2);
    Chaos<Idle> chaos(sim, CreateIdle, {.duration = 0s});
    ASSERT_TRUE(chaos.Run(DoNothing));
    use(sim, sim.cluster(0));
    EXPECT_FALSE(chaos.RunUntilAll([](Idle&) { return false; }));
    EXPECT_THAT(sim.Report(), HasSubstr("FAILED: a callback threw an exception: oops\n"));
  }
}

TEST(ChaosTest, CallbacksThatTriggerEachOtherFailWithTheSeed) {
  SimCluster sim(1, 7);
  const std::function<void()> loop = [&] { sim.After(0s, loop); };
  Chaos<Idle> chaos(sim, CreateIdle);
  EXPECT_FALSE(chaos.Run([&](Idle&, uint32_t) { loop(); }));
  EXPECT_THAT(sim.Report(), ::testing::ContainsRegex("FAILED: callbacks trigger each .*seed 7"));
}

TEST(ChaosTest, ABurstPassesAndALoopThatBranchesThrows) {
  SimCluster sim(1);
  int calls = 0;
  for (int i = 0; i < 150'000; ++i) sim.After(0s, [&] { ++calls; });
  sim.RunFor(1s);
  EXPECT_EQ(calls, 150'000);
  const std::function<void()> branch = [&] {
    for (int i = 0; i < 2; ++i) sim.After(0s, std::cref(branch));
  };
  branch();
  EXPECT_THROW(sim.RunFor(1s), std::runtime_error);
}

TEST(ChaosDeathTest, AFailureThatNoRunReturnedAbortsUnlessTheStackUnwinds) {
  const auto fail_late = [](bool throws) {
    SimCluster sim(1, 7);
    Chaos<Idle> chaos(sim, CreateIdle, {.duration = 0s});
    ASSERT_TRUE(chaos.Run(DoNothing));
    chaos.Fail("too late");
    if (throws) throw std::runtime_error("another problem");
  };
  EXPECT_DEATH(fail_late(false), "SOTTO_SIM_SEED=7.*FAILED: too late");
  EXPECT_THROW(fail_late(true), std::runtime_error);
}

TEST(ChaosTest, TheReportShowsObjectsGapsAndLockHolders) {
  SimCluster sim(3);
  Chaos<Idle> chaos(sim, CreateIdle, {.duration = 0s, .start_delay_max = 0s});
  ASSERT_TRUE(chaos.Run(DoNothing));
  const auto called = sim.topics(0).Subscribe("a", [](const TopicItem&) {}).value();
  const auto polled = sim.topics(1).Subscribe("b", nullptr).value();
  const auto lease = sim.leases(2).Request("job", {}).value();
  sim.RunFor(20s);
  for (const char* topic : {"a", "b"}) ASSERT_TRUE(sim.topics(2).Publish(topic, "", {}).ok());
  sim.RunFor(1s);
  sim.Partition({{0, 1}, {2}});
  sim.RunFor(30s);
  ASSERT_TRUE(polled->Take(0s).ok());
  for (const char* line :
       {"object created on n0, n1, n2\n", "topic a is ready on n0\n",
        "topic a has a gap (sender_gone) on n0\n", "topic b has a gap (sender_gone) on n1\n",
        "lock job: n2 acquires it", "n2 loses it"}) {
    EXPECT_THAT(sim.Report(), HasSubstr(line));
  }
}

TEST(ChaosTest, ABadFactoryOrOptionFailsTheRun) {
  EXPECT_THAT(ReportOfFailure([](Cluster&) { return absl::InternalError("no disk"); }),
              HasSubstr("no disk"));
  EXPECT_THAT(ReportOfFailure([](Cluster&) { return std::unique_ptr<Idle>(); }),
              HasSubstr("it returned null"));
  EXPECT_THAT(ReportOfFailure(CreateIdle, DoNothing, {.step_interval = 0s}),
              HasSubstr("the intervals must be positive"));
}

TEST(ChaosTest, RunUntilAllNamesTheNodesThatAreNotDone) {
  SimCluster sim(3);
  Chaos<Idle> chaos(sim, CreateIdle, {.duration = 0s});
  ASSERT_TRUE(chaos.Run(DoNothing));
  EXPECT_FALSE(chaos.RunUntilAll([](Idle& app) { return app.cluster.name() == "n1"; }, 1s));
  EXPECT_THAT(sim.Report(), HasSubstr("FAILED: RunUntilAll timed out on n0 n2\n"));
}

}  // namespace
}  // namespace sotto::testing
