// The library's lease interface, through the test kit for embedders.
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "sotto/coded_error.h"
#include "sotto/sim_cluster.h"

namespace sotto {
namespace {

using namespace std::chrono_literals;

class SimClusterLeaseTest : public ::testing::Test {
 protected:
  void SetUp() override {
    cluster_.StartAll();
    ASSERT_TRUE(cluster_.RunUntil([&] { return cluster_.Agreed(); }, 30s));
  }

  std::string SetVoters(const std::vector<std::string>& voters, std::optional<uint64_t> floor = {},
                        const std::vector<std::string>& gone = {}) {
    std::optional<absl::Status> result;
    cluster_.leases(0).SetVoters({voters, floor, gone},
                                 [&](const absl::Status& status) { result = status; });
    EXPECT_TRUE(cluster_.RunUntil([&] { return result.has_value(); }, 60s));
    return ErrorCode(result.value());
  }

  std::unique_ptr<Lease> Request(uint32_t node) {
    const std::string name = cluster_.Name(node);
    auto lease = cluster_.leases(node).Request(
        "job",
        {2s,
         [this, name](uint64_t token) { log_.push_back(name + " has " + std::to_string(token)); },
         [this, name] { log_.push_back(name + " lost"); }});
    cluster_.RunFor(1s);
    return std::move(lease).value();
  }

  testing::SimCluster cluster_{4, 7};
  std::vector<std::string> log_;
};

TEST_F(SimClusterLeaseTest, APartitionMovesTheLeaseAndAReleaseMovesItBack) {
  ASSERT_EQ(SetVoters({"n0", "n1", "n2"}), "");
  const auto first = Request(0);
  auto second = Request(3);
  EXPECT_EQ(first->Token(), 1U);
  EXPECT_GT(first->Remaining(), 1s);
  EXPECT_EQ(ErrorCode(second->LastFailure()), "LOCK_HELD");
  cluster_.Partition({{0}, {1, 2, 3}});
  cluster_.RunFor(30s);
  EXPECT_FALSE(first->Token());
  EXPECT_EQ(ErrorCode(first->LastFailure()), "LOCK_NO_MAJORITY");
  cluster_.Heal();
  ASSERT_TRUE(cluster_.RunUntil([&] { return cluster_.Agreed(); }, 60s));
  second.reset();
  cluster_.RunFor(2s);
  EXPECT_EQ(log_, (std::vector<std::string>{"n0 has 1", "n0 lost", "n3 has 2", "n0 has 3"}));
}

TEST_F(SimClusterLeaseTest, APausedHolderSeesItsLossBeforeAnyCallback) {
  ASSERT_EQ(SetVoters({"n1"}), "");
  const auto lease = Request(0);
  cluster_.Pause(0);
  cluster_.RunFor(2s);
  EXPECT_FALSE(lease->Token());
  EXPECT_EQ(log_, std::vector<std::string>{"n0 has 1"});
}

TEST_F(SimClusterLeaseTest, TokensRiseAcrossACrashOfTheOnlyVoter) {
  ASSERT_EQ(SetVoters({"n0"}), "");
  const auto before = Request(0);
  cluster_.Restart(0);
  const auto after = Request(0);
  EXPECT_FALSE(before->Token());
  EXPECT_FALSE(after->Token());
  cluster_.RunFor(2s);
  EXPECT_EQ(after->Token(), 2U);
}

TEST_F(SimClusterLeaseTest, AResetDoesNotSkipASuspectVoter) {
  ASSERT_EQ(SetVoters({"n0", "n1", "n2"}), "");
  cluster_.Crash(2);
  ASSERT_TRUE(
      cluster_.RunUntil([&] { return cluster_.StateAt(0, "n2") == MemberState::kSuspect; }, 30s));
  EXPECT_EQ(SetVoters({"n0"}, 5, {"n2"}), "LOCK_INVALID");
}

TEST_F(SimClusterLeaseTest, AFarVoterLengthensNoWaitWhileItIsDead) {
  ASSERT_EQ(SetVoters({"n0", "n1", "n2"}), "");
  const auto round_trip_once = [&](MemberState state) {
    EXPECT_TRUE(cluster_.RunUntil([&] { return cluster_.StateAt(0, "n2") == state; }, 120s));
    return cluster_.View(0)->members[2].round_trip.millis();
  };
  for (const auto round_trip : {800ms, 1800ms}) {
    for (const uint32_t near : {0U, 1U, 3U}) cluster_.SetRoundTrip(near, 2, round_trip);
    cluster_.RunFor(40s);
  }
  cluster_.Partition({{2}, {0, 1, 3}});
  EXPECT_GE(round_trip_once(MemberState::kSuspect), 1800);
  EXPECT_EQ(round_trip_once(MemberState::kDead), 0);
  cluster_.RunFor(20s);

  cluster_.SetRoundTrip(0, 1, 10ms);  // each rival gets its own vote first
  const auto first = cluster_.leases(0).Request("job", {}).value();
  const auto second = cluster_.leases(1).Request("job", {}).value();
  EXPECT_TRUE(cluster_.RunUntil([&] { return first->Token() || second->Token(); }, 2s));

  cluster_.Heal();
  EXPECT_GE(round_trip_once(MemberState::kAlive), 1800);
}

TEST_F(SimClusterLeaseTest, InvalidRequestsAreRefused) {
  EXPECT_EQ(ErrorCode(Request(0)->LastFailure()), "LOCK_NO_VOTERS");
  EXPECT_EQ(SetVoters({"n0", "n1"}), "LOCK_INVALID");
  EXPECT_EQ(SetVoters({"n0", "n1", "n1"}), "LOCK_INVALID");
  EXPECT_EQ(SetVoters({"nobody"}), "MEMBER_UNKNOWN");
  EXPECT_EQ(ErrorCode(cluster_.leases(0).Request("a b", {}).status()), "LOCK_INVALID");
  EXPECT_EQ(ErrorCode(cluster_.leases(0).Request("job", {1s}).status()), "LOCK_INVALID");
  EXPECT_EQ(SetVoters({"n0"}, 5, {"n1"}), "LOCK_INVALID");
  EXPECT_EQ(SetVoters({"n0"}, std::nullopt, {"old"}), "LOCK_INVALID");
  cluster_.Crash(3);
  EXPECT_EQ(SetVoters({"n0"}), "LOCK_MEMBER_UNREACHABLE");
}

TEST_F(SimClusterLeaseTest, AWaitingRequestKnowsTheHolder) {
  ASSERT_EQ(SetVoters({"n0", "n1", "n2"}), "");
  auto first = Request(3);
  const auto second = Request(0);
  EXPECT_EQ(first->Holder(), "n3");
  EXPECT_EQ(second->Holder(), "n3");
  first.reset();
  cluster_.RunFor(2s);
  EXPECT_EQ(second->Holder(), "n0");
  cluster_.Partition({{0}, {1, 2, 3}});
  cluster_.RunFor(5s);
  EXPECT_EQ(second->Holder(), std::nullopt);
}

}  // namespace
}  // namespace sotto
