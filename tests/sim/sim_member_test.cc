// SimCluster::cluster() under faults. tests/gossip/agent/cluster_contract_test.cc has the other
// cases.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <variant>
#include <vector>

#include "sotto/sim_cluster.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;

class SimMemberTest : public ::testing::Test {
 protected:
  void SetUp() override {
    sim_->StartAll();
    sim_->RunFor(10s);
    ASSERT_TRUE(sim_->Agreed());
  }

  std::unique_ptr<testing::SimCluster> sim_ = std::make_unique<testing::SimCluster>(3, 7);
};

TEST_F(SimMemberTest, ARestartEndsTheCallbacksAndCallsOfTheOldProcess) {
  Cluster& old = sim_->cluster(0);
  int calls = 0;
  const auto count = [&](const auto&) { ++calls; };
  const auto watch = old.Watch(count);
  const auto state = old.WatchState(count);
  const auto messages = old.WatchMessages(count);
  const auto topic = old.topics().Subscribe("cache", count);
  SOTTO_ASSERT_OK(old.Query({.name = "usage"}, count, count));
  SOTTO_ASSERT_OK(old.SendAsync("n1", "hi", 1s, count));
  sim_->Restart(0);
  sim_->RunFor(10s);

  const auto late = old.Watch(count);
  const auto lease = old.leases().Request("job", {.on_acquired = count});
  absl::Status sent;
  SOTTO_ASSERT_OK(sim_->cluster(1).SendAsync("n0", "hi", 5s, [&](const auto& s) { sent = s; }));
  SOTTO_EXPECT_OK(sim_->cluster(0).SendEvent("deploy", ""));
  sim_->RunFor(10s);
  EXPECT_EQ(calls, 0);
  EXPECT_THAT(sent, HasCode("MESSAGE_REFUSED"));
  EXPECT_EQ(old.View()->members.size(), 3u);
  for (const absl::Status& status :
       {old.SetTags({}), old.Withdraw("web"), old.SendEvent("deploy", ""), old.Answer({}, ""),
        old.Query({.name = "usage"}, count, count).status(), old.SendAsync("n1", "", 1s, count),
        old.topics().Publish("cache", "", 1s), old.topics().Flush(1s)}) {
    EXPECT_THAT(status, HasKind(absl::StatusCode::kCancelled));
  }
}

TEST_F(SimMemberTest, ARestartKeepsKeysButNotTheApplicationsInstances) {
  SOTTO_ASSERT_OK(sim_->Offer(0, {.name = "configured", .port = 80}));
  SOTTO_ASSERT_OK(sim_->cluster(0).UpdateState(
      {.set = {{"load", "7"}}, .offer = {{.name = "web", .port = 81}}}));
  sim_->Restart(0);
  EXPECT_EQ(sim_->cluster(0).State()->StateOf("n0")->entries->at("load"), "7");
  sim_->RunFor(20s);
  for (const uint32_t node : {0, 1}) {
    const auto instances = sim_->cluster(node).State()->Instances("").value();
    ASSERT_EQ(instances.size(), 1u);
    EXPECT_EQ(instances[0].service.name, "configured");
  }
}

TEST_F(SimMemberTest, ARestartDuringAPartitionKeepsTheMinority) {
  const auto is_minority = [&](uint32_t node) {
    return sim_->cluster(node).View()->standing.minority;
  };
  sim_->Partition({{0, 1}, {2}});
  for (const uint32_t node : {0, 2}) sim_->Restart(node);
  EXPECT_TRUE(sim_->RunUntil([&] { return is_minority(2); }, 11s));
  sim_->RunFor(20s);
  EXPECT_FALSE(is_minority(0));
  sim_->Restart(2);
  EXPECT_TRUE(is_minority(2));

  std::vector<EventKind> kinds;
  const auto watch = sim_->cluster(2).Watch([&](const WatchItem& item) {
    if (const auto* event = std::get_if<Event>(&item.body)) kinds.push_back(event->kind);
  });
  sim_->Heal();
  EXPECT_TRUE(sim_->RunUntil([&] { return !is_minority(2); }, 120s));
  sim_->RunFor(1s);
  EXPECT_THAT(kinds, ::testing::Contains(EventKind::kReconnected));
}

TEST(SimRosterTest, HostsThatLeftWhileANodeWasDownDoNotCount) {
  testing::SimCluster sim(5, 7);
  sim.StartAll();
  sim.RunFor(10s);
  sim.Crash(0);
  for (const uint32_t node : {2, 3, 4}) {
    sim.Leave(node);
    sim.RunFor(5s);
    sim.Crash(node);
  }
  sim.Restart(0);
  EXPECT_FALSE(sim.RunUntil([&] { return sim.cluster(0).View()->standing.minority; }, 30s));
}

TEST_F(SimMemberTest, AQueryNamesTheMemberBehindAPartition) {
  sim_->Partition({{0, 1}, {2}});
  QuerySummary summary;
  SOTTO_ASSERT_OK(sim_->cluster(0).Query({.name = "usage", .timeout = 500ms}, nullptr,
                                         [&](const QuerySummary& end) { summary = end; }));
  sim_->RunFor(2s);
  EXPECT_TRUE(summary.timed_out);
  EXPECT_EQ(summary.answered, 2u);
  EXPECT_THAT(summary.silent, ElementsAre("n2"));
}

TEST_F(SimMemberTest, CallbacksWaitDuringAPause) {
  int calls = 0;
  const auto watch = sim_->cluster(0).Watch([&](const WatchItem&) { ++calls; });
  sim_->Pause(0);
  sim_->RunFor(1s);
  EXPECT_EQ(calls, 0);
  sim_->Resume(0);
  EXPECT_TRUE(sim_->RunUntil([&] { return calls > 0; }, 1s));
}

TEST_F(SimMemberTest, ACallbackMayRestartItsOwnNode) {
  int calls = 0;
  const auto restart = [&](const ReceivedMessage&) {
    sim_->Restart(0);
    ++calls;
  };
  const auto first = sim_->cluster(0).WatchMessages(restart);
  const auto second = sim_->cluster(0).WatchMessages(restart);
  absl::Status sent;
  SOTTO_ASSERT_OK(sim_->cluster(1).SendAsync("n0", "hi", 5s, [&](const auto& s) { sent = s; }));
  sim_->RunFor(10s);
  EXPECT_EQ(calls, 1);
  EXPECT_THAT(sent, HasCode("MESSAGE_UNCONFIRMED"));
}

TEST_F(SimMemberTest, TheReportCountsExceptionsAcrossARestart) {
  const auto fail = [](const WatchItem& item) { static_cast<void>(item.view->members.at(9)); };
  const auto watch = sim_->cluster(0).Watch(fail);
  sim_->RunFor(1ms);
  EXPECT_THAT(sim_->Report(), ::testing::HasSubstr("exceptions in its callbacks: 1\n"));
  sim_->Restart(0);
  EXPECT_THAT(sim_->Report(), ::testing::HasSubstr("exceptions in its callbacks: 1\n"));
}

TEST_F(SimMemberTest, APendingTimerMayOwnTheApplication) {
  absl::Status withdrawn;
  const auto destroy = [&](Cluster* cluster) { withdrawn = cluster->Withdraw("web"); };
  sim_->After(1h, [application = std::shared_ptr<Cluster>(&sim_->cluster(0), destroy)] {});
  sim_.reset();
  EXPECT_THAT(withdrawn, HasKind(absl::StatusCode::kCancelled));
}

TEST(SimMemberOfAGroup, RefusesWhatItsRuleForbids) {
  testing::SimCluster sim(2);
  GroupRules rules;
  rules.Set("workers", GroupRule::ParseKnownItems("service:own"));
  sim.SetGroup(0, {"workers", true});
  for (const uint32_t node : {0, 1}) sim.SetRules(node, rules);
  sim.StartAll();
  sim.RunFor(10s);
  Cluster& worker = sim.cluster(0);
  SOTTO_EXPECT_OK(worker.Offer({.name = "own", .port = 80}));
  for (const absl::Status& status :
       {worker.Offer({.name = "web", .port = 80}), worker.SendEvent("deploy", ""),
        worker.Query({.name = "usage"}, nullptr, nullptr).status(),
        worker.SendAsync("n1", "hi", 1s, nullptr)}) {
    EXPECT_THAT(status, HasCode("NOT_PERMITTED"));
  }
}

}  // namespace
}  // namespace sotto
