// Member state and services through <sotto/testing.h>.
#include <chrono>
#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "sotto/coded_error.h"
#include "sotto/sim_cluster.h"

namespace sotto::testing {
namespace {

constexpr std::chrono::seconds kSettle{5};

std::string MembersOf(const std::vector<ServiceInstance>& instances) {
  std::string text;
  for (const ServiceInstance& instance : instances) {
    text += instance.member + (instance.member_state == MemberState::kSuspect ? "?" : "");
  }
  return text;
}

TEST(SimClusterState, EachSideOfAPartitionServesWhatItCanReach) {
  SimCluster cluster(3);
  std::vector<std::string> seen;
  cluster.WatchState(0,
                     WatchService("web", [&](const auto& all) { seen.push_back(MembersOf(all)); }));
  for (uint32_t node = 0; node < 3; ++node) {
    ASSERT_TRUE(cluster.Offer(node, {.name = "web", .port = 80}).ok());
  }
  EXPECT_EQ(ErrorCode(cluster.State(0)->Instances("web").status()), "STATE_NOT_READY");
  cluster.StartAll();
  cluster.RunFor(kSettle * 3);
  ASSERT_TRUE(cluster.Offer(1, {.name = "db", .port = 5432}).ok());
  cluster.Partition({{0, 1}, {2}});
  cluster.RunFor(cluster.DetectionBound());
  EXPECT_EQ(MembersOf(cluster.State(2)->Owners("web", "key", 3)->owners), "n2");
  EXPECT_EQ(MembersOf(*cluster.State(0)->Instances("web", InstanceFilter::kAll)), "n0n1n2");
  ASSERT_TRUE(cluster.Withdraw(1, "web").ok());
  cluster.RunFor(kSettle);
  cluster.Heal();
  cluster.RunFor(cluster.HealBound());
  EXPECT_EQ(MembersOf(*cluster.State(2)->Instances("web")), "n0n2");
  cluster.Leave(2);
  cluster.RunFor(kSettle);
  EXPECT_EQ(seen, (std::vector<std::string>{"n0n1n2", "n0n1n2?", "n0n1", "n0", "n0n2", "n0"}))
      << cluster.Report();
}

TEST(SimClusterState, KeysSurviveARestartAndVersionsRise) {
  SimCluster cluster(2);
  cluster.StartAll();
  cluster.RunFor(kSettle);
  const absl::StatusOr<uint64_t> first =
      cluster.UpdateState(1, {.set = {{"k", "v"}}, .if_version = 0});
  ASSERT_TRUE(first.ok());
  cluster.Restart(1);
  EXPECT_FALSE(cluster.State(1)->ready());
  cluster.RunFor(kSettle);
  const ClusterStateRef state = cluster.State(0);
  ASSERT_NE(state->StateOf("n1"), nullptr);
  EXPECT_EQ(state->StateOf("n1")->entries->at("k"), "v");
  EXPECT_GT(state->StateOf("n1")->version, *first);
  EXPECT_EQ(ErrorCode(cluster.UpdateState(1, {.unset = {"k"}, .if_version = *first}).status()),
            "STATE_VERSION_CONFLICT");
}

}  // namespace
}  // namespace sotto::testing
