// Runs the production Forum through random and scripted faults, in virtual time.
#include "forum.h"

#include <gtest/gtest.h>
#include <sotto/testing.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace {

using namespace std::chrono_literals;

constexpr uint32_t kNodes = 4;

std::string UserOf(uint64_t number) { return "user " + std::to_string(number); }

void RunForumThroughChaos(uint64_t seed) {
  constexpr uint64_t kUsers = 50;
  std::string page = "0";
  int64_t version = 0;
  sotto::testing::SimCluster sim(kNodes, seed);
  sotto::testing::Chaos<Forum> chaos(sim, [&](sotto::Cluster& cluster) {
    return Forum::Start(cluster, [&](const std::string&) { return page; });
  });
  std::chrono::nanoseconds led_at = -1s;
  ASSERT_TRUE(chaos.Run([&](Forum& forum, uint32_t /*node*/) {
    const std::string text = std::to_string(++version);
    const uint64_t dice = chaos.Random(10);
    if (dice == 0) page = text;
    if (dice == 0) forum.pages.Invalidate("home");
    if (dice == 1) forum.bans.Set(UserOf(chaos.Random(kUsers)), text, version).IgnoreError();
    if (dice == 2) forum.CountVisits([](const Forum::Visits&) {});
    forum.Visit("home");
    if (forum.leader.Token() && std::exchange(led_at, sim.Now()) == sim.Now()) {
      chaos.Fail("two nodes lead");
    }
  }));

  ASSERT_TRUE(chaos.RunUntilAll([&](Forum& forum) {
    for (uint64_t user = 0; user < kUsers; ++user) {
      if (forum.bans.Get(UserOf(user)) != chaos.app(0)->bans.Get(UserOf(user))) return false;
    }
    const std::optional<std::string> leader = forum.leader.Name();
    return forum.Visit("home") == page && leader && leader == chaos.app(0)->leader.Name();
  }));
  bool has_all = false;
  ASSERT_TRUE(chaos.RunUntilAll([&](Forum& forum) {
    forum.CountVisits([&](const Forum::Visits& visits) { has_all = visits.missing.empty(); });
    return has_all;
  }));
}

// FORUM_SEEDS=1000 runs more seeds.
TEST(ForumTest, AllReplicasAgreeAfterRandomFaults) {
  const char* seeds = std::getenv("FORUM_SEEDS");
  sotto::testing::CheckSeeds(seeds != nullptr ? std::stoul(seeds) : 20, RunForumThroughChaos);
}

struct ForumsTest : testing::Test {
  void StartAll(const std::vector<std::string>& voters) {
    sim.StartAll();
    sim.RunFor(5s);
    sim.leases(0).SetVoters({.voters = voters}, nullptr);
    for (uint32_t node = 0; node < kNodes; ++node) Start(node);
  }
  void Start(uint32_t node) {
    forums[node] = Forum::Start(sim.cluster(node), [](const std::string&) { return ""; }).value();
    sim.RunFor(3s);
  }

  sotto::testing::SimCluster sim{kNodes};
  std::map<uint32_t, std::unique_ptr<Forum>> forums;
};

TEST_F(ForumsTest, AnEntryOutlivesEveryReplicaThatHadIt) {
  StartAll({"n0"});
  ASSERT_TRUE(forums[0]->bans.Set("eve", "spam", 1).ok());
  EXPECT_FALSE(forums[0]->bans.Set("eve", std::string(300'000, 'x'), 2).ok());
  sim.RunFor(1s);
  for (uint32_t node = 0; node < kNodes; ++node) {
    sim.Restart(node);
    Start(node);
  }
  for (const auto& [node, forum] : forums) EXPECT_EQ(forum->bans.Get("eve"), "spam");
}

TEST_F(ForumsTest, ALimitedMembersCopyIsIgnored) {
  sotto::GroupRules rules;
  rules.Set("guests", sotto::GroupRule());
  sim.SetGroup(3, {"guests"});
  for (uint32_t node = 0; node < 3; ++node) sim.SetRules(node, rules);  // n3 ignores its limit
  StartAll({"n0"});
  ASSERT_TRUE(forums[3]->bans.Set("alice", "forged", 1).ok());
  sim.Restart(1);
  Start(1);
  sim.RunFor(10s);
  EXPECT_EQ(forums[1]->bans.Get("alice"), std::nullopt);
}

// As the only voter, n0 can always renew its lock, like a replica that reaches the database.
TEST_F(ForumsTest, ALeaderThatIsCutOffStepsAsideOnce) {
  StartAll({"n0"});
  const auto leads = [&] { return forums[0]->leader.Token().has_value(); };
  ASSERT_TRUE(leads());
  EXPECT_EQ(forums[2]->leader.Name(), "n0");
  sim.Partition({{0}, {1, 2, 3}});
  ASSERT_TRUE(sim.RunUntil([&] { return !leads(); }, 30s));
  EXPECT_FALSE(sim.RunUntil(leads, 19s));
  ASSERT_TRUE(sim.RunUntil(leads, 5s));
  EXPECT_FALSE(sim.RunUntil([&] { return !leads(); }, 120s));
}

TEST_F(ForumsTest, AReplicaThatGetsTheLockWhileItIsCutOffStepsAside) {
  StartAll({"n1"});
  const auto leads = [&] { return forums[1]->leader.Token().has_value(); };
  sim.Partition({{1}, {0, 2, 3}});
  ASSERT_TRUE(sim.RunUntil(leads, 30s));
  EXPECT_TRUE(sim.RunUntil([&] { return !leads(); }, 2s));
}

TEST_F(ForumsTest, ACallToAllNamesTheMembersWithoutANumber) {
  StartAll({"n0"});
  for (const uint32_t node : {0U, 1U, 1U}) forums[node]->Visit("home");
  forums.erase(3);
  Forum::Visits visits;
  forums[0]->CountVisits([&](const Forum::Visits& result) { visits = result; });
  sim.RunFor(1s);
  EXPECT_EQ(visits.total, 3);
  EXPECT_EQ(visits.missing, std::vector<std::string>{"n3"});
}

}  // namespace
