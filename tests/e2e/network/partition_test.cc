// Daemons behind a relay that cuts, flaps, loses and spoils. After each fault ends, one view again,
// and nobody who lives is called dead.
#include <functional>
#include <thread>

#include "tests/support/daemon_cluster.h"
#include "tests/support/side_by_side.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

class Partition : public DaemonTest {
 protected:
  void SetUp() override {
    if (!IsProcessOfCase()) return;
    MakeLab();
    StartNodes(5);
  }

  // The cases mostly wait, so those of one shard run at the same time. Shorter probe timers would
  // let a busy machine cause false deaths.
  static void RunCase(const std::function<void()>& body) { RunSideBySide(Seconds(180), body); }

  // Cuts, waits until each side has declared the other dead, heals; then one view, and no further
  // death.
  void CutAndHeal(const std::vector<int>& few, const std::vector<int>& many, RelayStreams streams) {
    const auto before = NextEvents();
    // Each side says of each on the other that it died; who is alone says nothing.
    const size_t deaths = few.size() * many.size() * (few.size() == 1 ? 1 : 2);
    lab_->relay()->Partition({few, many}, streams);
    ASSERT_TRUE(Eventually(
        [&] {
          return lab_->AllAgree(many, many) && (few.size() == 1 || lab_->AllAgree(few, few)) &&
                 Said("died", before).size() >= deaths;
        },
        Seconds(30)))
        << Views();
    const auto since = NextEvents();
    lab_->relay()->Heal();
    ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(15))) << Views();
    ExpectCalm(Seconds(3), since);
  }
};

TEST_F(Partition, TwoAndThree) {
  RunCase([this] { CutAndHeal({0, 1}, {2, 3, 4}, RelayStreams::kStall); });
}

TEST_F(Partition, TwoAndThreeWithResets) {
  RunCase([this] { CutAndHeal({3, 4}, {0, 1, 2}, RelayStreams::kClose); });
}

TEST_F(Partition, OneAndFour) {
  RunCase([this] {
    const auto since = NextEvents();
    CutAndHeal({2}, {0, 1, 3, 4}, RelayStreams::kStall);
    // The one that was alone accused nobody: it heard nobody, and knew that.
    for (const std::string& said : Said("died", since)) {
      EXPECT_FALSE(said.starts_with("n3:")) << said;
    }
  });
}

TEST_F(Partition, OneDirectionOfOnePairKillsNobody) {
  RunCase([this] {
    const auto since = NextEvents();
    lab_->relay()->CutOneWay(1, 3);
    EXPECT_TRUE(Holds(Seconds(8), [&] { return Said("died", since).empty(); }))
        << testing::PrintToString(Said("died", since));
    EXPECT_GT(lab_->relay()->Counters(1, 3).dropped, 0u);
    EXPECT_EQ(lab_->relay()->Counters(3, 1).dropped, 0u);
    lab_->relay()->Heal();
    EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(10))) << Views();
  });
}

TEST_F(Partition, OneThatHearsAndIsNotHeardComesBack) {
  RunCase([this] {
    const auto before = NextEvents();
    for (const int other : {0, 1, 2, 3}) lab_->relay()->CutOneWay(4, other);
    ASSERT_TRUE(WaitDead({0, 1, 2, 3}, 4, before, Seconds(30))) << Views();
    // It must not have taken the others with it.
    EXPECT_TRUE(lab_->AllAgree({0, 1, 2, 3}, {0, 1, 2, 3})) << Views();
    const auto since = NextEvents();
    lab_->relay()->Heal();
    ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(15))) << Views();
    EXPECT_EQ(Said("died", since), std::vector<std::string>());
  });
}

TEST_F(Partition, AFlappingLinkEndsInOneView) {
  RunCase([this] {
    for (int i = 0; i < 6; i++) {
      lab_->relay()->Partition({{0, 1}, {2, 3, 4}});
      std::this_thread::sleep_for(Millis(900));
      lab_->relay()->Heal();
      std::this_thread::sleep_for(Millis(600));
    }
    ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(15))) << Views();
    const auto since = NextEvents();
    ExpectCalm(Seconds(4), since);
  });
}

TEST_F(Partition, LossDelayDuplicatesReorderAndBitFlipsKillNobody) {
  RunCase([this] {
    const auto since = NextEvents();
    RelayFaults faults;
    faults.drop_percent = 15;
    faults.duplicate_percent = 10;
    faults.reorder_percent = 10;
    faults.corrupt_percent = 5;
    faults.delay_min = Millis(1);
    faults.delay_max = Millis(20);
    for (const int from : All()) {
      for (const int to : All()) lab_->relay()->SetFaults(from, to, faults);
    }
    EXPECT_TRUE(Holds(Seconds(12), [&] { return Said("died", since).empty(); }))
        << testing::PrintToString(Said("died", since));
    lab_->relay()->Heal();
    EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(10))) << Views();
    int64_t spoiled = 0, twice = 0;
    for (const int node : All()) {
      const auto status = lab_->Get(node, "/v1/status");
      ASSERT_TRUE(status.ok());
      const auto& dropped = status->at("data").at("frames").at("dropped").as_object();
      spoiled += dropped.at("bad_tag").to_number<int64_t>();
      twice += dropped.at("replay_duplicate").to_number<int64_t>();
    }
    EXPECT_GT(spoiled, 0) << "flipped bits must have been found";
    EXPECT_GT(twice, 0) << "doubled datagrams must have been found";
  });
}

}  // namespace
}  // namespace sotto
