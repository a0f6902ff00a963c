// Tests key rotation by command, by schedule and by a raw UPDATE when each host has its own file.
// The new key must reach every host, including hosts that were down or partitioned.
#include <fstream>
#include <iterator>
#include <string>
#include <vector>

#include "tests/e2e/own_files.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

TEST_P(OwnFiles, OneCommandChangesTheKeyEverywhere) {
  const std::string first = SealsWith(0);
  ASSERT_EQ(Keys(1, {"rotate"}), 0) << last_;
  EXPECT_NE(SealsWith(0), first);
  EXPECT_TRUE(HaveOneKey(All()));
  ASSERT_EQ(Keys(2, {"rotate"}), 0) << last_;
  EXPECT_TRUE(HaveOneKey(All()));
  ExpectNoKeyDrops(All());
  // Each host removes the old keys from its own file.
  for (const int node : All()) {
    EXPECT_TRUE(Eventually(
        [&] {
          return RawSqlite(FileOf(node))
                     .Run("SELECT COUNT(*) FROM ClusterKeys WHERE State <> 'REMOVED'") == "1";
        },
        Seconds(40)))
        << lab_->LogOf(node);
  }
  EXPECT_TRUE(lab_->AllAgree(All(), All())) << Views();
}

TEST_P(OwnFiles, ConcurrentRotationsConvergeOnOneKey) {
  const auto words = [&](int node) {
    return std::vector<std::string>{"--target", "unix:" + lab_->File(node, "admin.sock"), "keys",
                                    "rotate"};
  };
  Tool one(words(0), folder_.File("one.log"));
  Tool two(words(2), folder_.File("two.log"));
  EXPECT_EQ(one.Wait(Seconds(60)), 0) << one.Output();
  EXPECT_EQ(two.Wait(Seconds(60)), 0) << two.Output();
  EXPECT_TRUE(Eventually([&] { return HaveOneKey(All()); }, Seconds(20)));
  ExpectNoKeyDrops(All());
}

TEST_P(OwnFiles, AHostThatWasDownReceivesTheKeyWhenItReturns) {
  lab_->Kill(2);
  ASSERT_TRUE(lab_->WaitAgree({0, 1}, {0, 1}, Seconds(20))) << Views();
  for (int i = 0; i < 3; ++i) {
    const std::string before = ActiveIn(i % 2);
    ASSERT_EQ(Keys(i % 2, {"rotate"}), 0) << last_;
    EXPECT_NE(ActiveIn(i % 2), before) << last_;
  }
  EXPECT_NE(last_.find("n3 is down"), std::string::npos) << last_;
  // The key that n3 has is gone from both files.
  const std::string old = ActiveIn(2);
  ASSERT_TRUE(Eventually(
      [&] {
        return RawSqlite(FileOf(0)).Run("SELECT State FROM ClusterKeys WHERE KeyId = '" + old +
                                        "'") == "REMOVED";
      },
      Seconds(40)));
  ASSERT_TRUE(lab_->Start(2).ok());
  EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << Views();
  EXPECT_TRUE(Eventually([&] { return HaveOneKey(All()); }, Seconds(30))) << lab_->LogOf(2);
}

TEST_P(OwnFiles, RotationsOnBothSidesOfAPartitionConverge) {
  lab_->relay()->Partition({{0}, {1, 2}}, RelayStreams::kClose);
  ASSERT_TRUE(Eventually([&] { return lab_->AllAgree({0}, {0}) && lab_->AllAgree({1, 2}, {1, 2}); },
                         Seconds(30)))
      << Views();
  ASSERT_EQ(Keys(0, {"rotate"}), 0) << last_;
  ASSERT_EQ(Keys(0, {"rotate"}), 0) << last_;
  ASSERT_EQ(Keys(1, {"rotate"}), 0) << last_;
  ASSERT_NE(SealsWith(0), SealsWith(1));
  lab_->relay()->Heal();
  EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << Views();
  EXPECT_TRUE(Eventually([&] { return HaveOneKey(All()); }, Seconds(30)));
}

TEST_P(OwnFiles, AfterALeakEveryHostDestroysTheOldKey) {
  const std::string old = SealsWith(0);
  const auto keeps_secret = [&](int node) {
    std::ifstream file(lab_->File(node, "state/known-keys"));
    const std::string text{std::istreambuf_iterator<char>(file), {}};
    EXPECT_NE(text.find("sotto-known-keys"), std::string::npos);
    return text.find(old) != std::string::npos;
  };
  ASSERT_EQ(Keys(0, {"rotate", "--now"}), 0) << last_;
  EXPECT_TRUE(Eventually([&] { return !keeps_secret(0) && !keeps_secret(1) && !keeps_secret(2); },
                         Seconds(20)));
  for (const int node : All()) {
    EXPECT_EQ(
        RawSqlite(FileOf(node)).Run("SELECT State FROM ClusterKeys WHERE KeyId = '" + old + "'"),
        "REMOVED");
  }
  EXPECT_TRUE(HaveOneKey(All()));
}

TEST_P(OwnFiles, ARawUpdateOnOneHostChangesTheKeyEverywhere) {
  RawSqlite(FileOf(1)).Run(UpdateOf(kKey192));
  EXPECT_TRUE(Eventually(
      [&] {
        return HaveOneKey(All()) &&
               RawSqlite(FileOf(2)).Run("SELECT Value FROM Systems") == std::string(kKey192);
      },
      Seconds(40)))
      << lab_->LogOf(1);
  EXPECT_TRUE(lab_->AllAgree(All(), All())) << Views();
}

class OwnFilesBySchedule : public OwnFiles {
 protected:
  OwnFilesBySchedule() : OwnFiles("interval = \"3s\"\nretire_after = \"3s\"") {}
};

TEST_P(OwnFilesBySchedule, RotationKeepsTheClusterTogether) {
  const std::string first = SealsWith(0);
  EXPECT_TRUE(
      Eventually([&] { return !SealsWith(0).empty() && SealsWith(0) != first; }, Seconds(40)))
      << lab_->LogOf(0);
  for (const int node : All()) {
    node == 1 ? Leave(node) : lab_->Kill(node);
    ASSERT_TRUE(lab_->Start(node).ok());
    EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << Views();
  }
  // A node that is alone does not rotate the key. It leaves that to the others.
  for (const int node : {1, 2}) lab_->Kill(node);
  ASSERT_TRUE(lab_->WaitAgree({0}, {0}, Seconds(30))) << Views();
  ASSERT_TRUE(
      Eventually([&] { return Blocked(0).find("only 1 of 3 known members") != std::string::npos; },
                 Seconds(20)))
      << Blocked(0);
  const std::string alone = SealsWith(0);
  EXPECT_TRUE(Holds(Seconds(8), [&] { return SealsWith(0) == alone; })) << lab_->LogOf(0);
  for (const int node : {1, 2}) ASSERT_TRUE(lab_->Start(node).ok());
  EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << Views();
}

INSTANTIATE_TEST_SUITE_P(Files, OwnFiles, testing::Values(SqlDialect::kSqlite), NameOfStore);
INSTANTIATE_TEST_SUITE_P(Files, OwnFilesBySchedule, testing::Values(SqlDialect::kSqlite),
                         NameOfStore);

}  // namespace
}  // namespace sotto
