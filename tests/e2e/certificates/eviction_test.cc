// Tests that one command evicts a member immediately and permanently, even across a partition. The
// member's name can then be reused.
#include <sys/stat.h>

#include <chrono>
#include <fstream>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "crypto/pki/authority.h"
#include "tests/e2e/own_files.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

int64_t NowMs() {
  return std::chrono::duration_cast<std::chrono::milliseconds>(
             std::chrono::system_clock::now().time_since_epoch())
      .count();
}

class Eviction : public OwnFiles {
 protected:
  void SetUp() override {
    OwnFiles::SetUp();
    ASSERT_EQ(mkdir(folder_.File("ca").c_str(), 0700), 0);
    Write("ca/ca.crt", lab_->authority().certificate_pem);
    Write("ca/ca.key", lab_->authority().key_pem);
  }
  void Write(const std::string& file, const std::string& text) const {
    const std::string path = folder_.File(file);
    std::ofstream(path) << text;
    ASSERT_EQ(chmod(path.c_str(), 0600), 0);
  }
  // Runs `sotto evict` on the host of `node` and returns its exit code.
  std::optional<int> Evict(int node, const std::string& name) {
    std::filesystem::remove(folder_.File("tool.log"));
    Tool tool({"--config", lab_->File(node, "sottod.toml"), "--target",
               "unix:" + lab_->File(node, "admin.sock"), "--yes", "evict", name, "--ca-dir",
               folder_.File("ca")},
              folder_.File("tool.log"));
    const std::optional<int> exit = tool.Wait(Seconds(60));
    last_ = tool.Output();
    return exit;
  }
  // Whether all of `members` keep refusing to accept `node` as a member or to share a key with it.
  bool StaysOut(const std::vector<int>& members, int node) const {
    const std::string own = SealsWith(node);
    const bool came_back = Eventually(
        [&] {
          return SealsWith(node) != own ||
                 std::any_of(members.begin(), members.end(), [&](int member) {
                   const auto states = lab_->StatesAt(member);
                   const auto seen = states.find(lab_->name(node));
                   return (seen != states.end() && seen->second != "forgotten") ||
                          SealsWith(member) == own;
                 });
        },
        Seconds(5));
    return !came_back && lab_->WaitAgree(members, members, Seconds(20));
  }
};

TEST_P(Eviction, IsPermanentAndFreesTheName) {
  const std::string first = SealsWith(0);
  ASSERT_EQ(Evict(0, "n3"), 0) << last_;
  EXPECT_NE(last_.find("Evicted n3. 2 of 2 live members confirmed it"), std::string::npos) << last_;
  ASSERT_TRUE(lab_->WaitAgree({0, 1}, {0, 1}, Seconds(20))) << Views();
  EXPECT_TRUE(HaveOneKey({0, 1}));
  EXPECT_NE(SealsWith(0), first);
  EXPECT_EQ(SealsWith(2), first);
  EXPECT_TRUE(StaysOut({0, 1}, 2)) << Views() << lab_->LogOf(2);

  for (const int node : All()) lab_->Kill(node);
  for (const int node : {2, 1, 0}) ASSERT_TRUE(lab_->Start(node).ok());
  ASSERT_TRUE(lab_->WaitAgree({0, 1}, {0, 1}, Seconds(30))) << Views();
  EXPECT_TRUE(StaysOut({0, 1}, 2)) << Views() << lab_->LogOf(2);

  // Another host gets the name.
  lab_->Kill(2);
  IssueRequest request;
  request.identity = {lab_->options().cluster, CertificateRole::kNode, "n3"};
  request.admitted_unix_ms = NowMs();
  request.not_before_unix_s = NowMs() / 1000 - 3'600;
  request.not_after_unix_s = NowMs() / 1000 + 86'400;
  const auto pair = IssueCertificate(lab_->authority(), request);
  ASSERT_TRUE(pair.ok()) << pair.status();
  std::ofstream(lab_->File(2, "node.crt")) << pair->certificate_pem;
  std::ofstream(lab_->File(2, "node.key")) << pair->key_pem;
  std::filesystem::remove_all(lab_->File(2, "state"));
  ASSERT_TRUE(lab_->Start(2).ok());
  EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << Views() << lab_->LogOf(2);
}

// During the partition, n2 sees only the evicted member and shares its key.
TEST_P(Eviction, ReachesAPartitionedMemberBeforeTheNewKeyDoes) {
  lab_->relay()->Partition({{0}, {1, 2}}, RelayStreams::kClose);
  ASSERT_TRUE(lab_->WaitAgree({0}, {0}, Seconds(30))) << Views();
  ASSERT_EQ(Evict(0, "n3"), 0) << last_;
  ASSERT_TRUE(lab_->WaitAgree({1, 2}, {1, 2}, Seconds(30))) << Views();
  lab_->relay()->Heal();
  EXPECT_TRUE(lab_->WaitAgree({0, 1}, {0, 1}, Seconds(30))) << Views();
  EXPECT_TRUE(Eventually([&] { return HaveOneKey({0, 1}); }, Seconds(20)));
  EXPECT_TRUE(StaysOut({0, 1}, 2)) << Views() << lab_->LogOf(2);
}

// n2 has not heard of the eviction, and rotates twice with the evicted host.
TEST_P(Eviction, OutlastsNewerKeysThatTheEvictedHostHas) {
  lab_->relay()->Partition({{0}, {1, 2}}, RelayStreams::kClose);
  ASSERT_TRUE(lab_->WaitAgree({0}, {0}, Seconds(30))) << Views();
  ASSERT_TRUE(lab_->WaitAgree({1, 2}, {1, 2}, Seconds(30))) << Views();
  ASSERT_EQ(Evict(0, "n3"), 0) << last_;
  EXPECT_NE(last_.find("Down: n2"), std::string::npos) << last_;
  for (int i = 0; i < 2; ++i) ASSERT_EQ(Keys(1, {"rotate"}), 0) << last_;
  const std::string shared = SealsWith(2);
  lab_->relay()->Heal();
  EXPECT_TRUE(Eventually([&] { return HaveOneKey({0, 1}) && SealsWith(0) != shared; }, Seconds(60)))
      << lab_->LogOf(0);
  EXPECT_EQ(SealsWith(2), shared);
}

TEST_P(Eviction, ChangesTheKeyWithoutTheCommand) {
  const std::string first = SealsWith(0);
  lab_->process(1)->Signal(SIGSTOP);
  {
    Tool tool({"--config", lab_->File(0, "sottod.toml"), "--target",
               "unix:" + lab_->File(0, "admin.sock"), "--yes", "evict", "n3", "--ca-dir",
               folder_.File("ca")},
              folder_.File("tool.log"));
    ASSERT_TRUE(Eventually(
        [&] {
          return json::serialize(Status(0).at("security")).find("KEY_EXPOSED") != std::string::npos;
        },
        Seconds(30)));
  }  // kills the command
  lab_->process(1)->Signal(SIGCONT);
  EXPECT_TRUE(Eventually([&] { return HaveOneKey({0, 1}) && SealsWith(0) != first; }, Seconds(60)))
      << lab_->LogOf(0);
}

TEST_P(Eviction, ALeakedKeyIsDestroyedOnceAStoppedHostHasReturned) {
  Leave(2);
  ASSERT_EQ(Keys(0, {"rotate", "--now"}), 5) << last_;
  EXPECT_NE(last_.find("--yes-lock-out n3"), std::string::npos) << last_;
  ASSERT_TRUE(lab_->Start(2).ok());
  const auto keys_in = [&](int node) {
    return RawSqlite(FileOf(node)).Run("SELECT count(*) FROM ClusterKeys WHERE State != 'REMOVED'");
  };
  EXPECT_TRUE(Eventually(
      [&] {
        return HaveOneKey(All()) && !Status(0).at("security").at("has_leaked_keys").as_bool() &&
               keys_in(0) == "1" && keys_in(1) == "1" && keys_in(2) == "1";
      },
      Seconds(60)))
      << lab_->LogOf(0);
}

TEST_P(Eviction, ANamedHostIsLockedOutWhicheverOldKeyItHas) {
  Leave(2);
  ASSERT_EQ(Keys(0, {"rotate"}), 0) << last_;
  ASSERT_EQ(Keys(0, {"rotate", "--now", "--yes-lock-out", "n3"}), 0) << last_;
  ASSERT_TRUE(lab_->Start(2).ok());
  EXPECT_TRUE(Eventually([&] { return lab_->LogOf(2).find("KEY_MISMATCH") != std::string::npos; },
                         Seconds(30)))
      << lab_->LogOf(2);
  EXPECT_NE(SealsWith(2), SealsWith(0));
}

INSTANTIATE_TEST_SUITE_P(Files, Eviction, testing::Values(SqlDialect::kSqlite), NameOfStore);

}  // namespace
}  // namespace sotto
