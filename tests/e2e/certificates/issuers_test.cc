// Issuers among real daemons: adding one, losing one, and certificates under a wrong clock.
#include <gmock/gmock.h>

#include <boost/json.hpp>
#include <filesystem>
#include <fstream>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/e2e/tool.h"
#include "tests/support/daemon_cluster.h"
#include "tests/support/find_program.h"
#include "tests/support/json_path.h"
#include "tests/support/read_file.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

using ::testing::HasSubstr;

class Issuers : public DaemonTest {
 protected:
  void StartCluster(int count, LabOptions options = {}) {
    options.sotto = std::filesystem::current_path().string() + "/cmd/sotto/sotto";
    options.relay = false;
    MakeLab(options);
    for (int i = 0; i < count; ++i) {
      const auto node = lab_->AddMember({});
      ASSERT_TRUE(node.ok()) << node.status();
      Start(*node);
    }
    ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << Views();
  }
  void Start(int node) {
    ASSERT_TRUE(lab_->Start(node).ok());
    ASSERT_TRUE(Eventually([&] { return lab_->Get(node, "/v1/version").ok(); }, Seconds(60)));
  }
  std::unique_ptr<Tool> StartSotto(int node, std::vector<std::string> words,
                                   const std::string& log) {
    words.insert(words.begin(), {"--config", lab_->File(node, "sottod.toml"), "--target",
                                 "unix:" + lab_->File(node, "admin.sock"), "--yes"});
    std::filesystem::remove(folder_.File(log));
    return std::make_unique<Tool>(words, folder_.File(log));
  }
  std::optional<int> Sotto(int node, std::vector<std::string> words) {
    const std::unique_ptr<Tool> tool = StartSotto(node, std::move(words), "tool.log");
    const std::optional<int> exit = tool->Wait(Seconds(60));
    last_ = tool->Output();
    return exit;
  }
  bool Warns(int node, const std::string& code) const {
    const auto status = lab_->Get(node, "/v1/status");
    return status.ok() &&
           boost::json::serialize(*At(*status, "data.notes")).find('"' + code) != std::string::npos;
  }
  bool Lists(int node, const std::string& issuers) {
    return Sotto(node, {"certs"}) == 0 && last_.find("key): " + issuers + "\n") != last_.npos;
  }
  std::string CaKey(int node) const { return lab_->File(node, "state/authority/ca.key"); }

  std::string last_;
};

TEST_F(Issuers, TheKeyReachesALiveMemberAtOnceAndAnotherWhenItReturns) {
  StartCluster(3);
  EXPECT_TRUE(Lists(2, "n1")) << last_;
  EXPECT_NE(Sotto(1, {"issuer", "add", "n3"}), 0);
  EXPECT_THAT(last_, HasSubstr("NO_ISSUER"));
  EXPECT_NE(Sotto(0, {"issuer", "add", "n9"}), 0);
  EXPECT_THAT(last_, HasSubstr("MEMBER_UNKNOWN"));
  for (int i = 0; i < 2; ++i) ASSERT_EQ(Sotto(0, {"issuer", "add", "n2"}), 0) << last_;
  EXPECT_EQ(ReadFile(CaKey(1)), ReadFile(CaKey(0)));
  EXPECT_FALSE(std::filesystem::exists(CaKey(2)));

  lab_->Kill(2);
  EXPECT_EQ(Sotto(0, {"issuer", "add", "n3"}), 3) << last_;
  EXPECT_TRUE(Warns(1, "ISSUER_PENDING"));
  lab_->Kill(0);  // the other issuer finishes the job
  Start(2);
  EXPECT_TRUE(Eventually([&] { return !Warns(1, "ISSUER_PENDING"); }, Seconds(60)));
  EXPECT_EQ(ReadFile(CaKey(2)), ReadFile(CaKey(0)));
  EXPECT_EQ(Sotto(2, {"invite"}), 0) << last_;

  ASSERT_EQ(Sotto(1, {"evict", "n1", "--keep-key"}), 0) << last_;
  EXPECT_TRUE(Warns(2, "EVICTED_ISSUER"));
  EXPECT_FALSE(Warns(2, "NO_ISSUER"));
}

TEST_F(Issuers, ADamagedKeyIsReportedAndTheAdviceRestoresAnIssuer) {
  StartCluster(2);
  const std::string recovery = folder_.File("recovery");
  const std::string ca = ReadFile(lab_->File(0, "state/authority/ca.crt"));
  ASSERT_TRUE(WriteNewFile(recovery, ReadFile(CaKey(0)) + ca, 0600).ok());
  std::ofstream(CaKey(0)) << "damaged";
  EXPECT_TRUE(Eventually([&] { return Warns(0, "ISSUER_UNUSABLE") && Warns(1, "NO_ISSUER"); },
                         Seconds(60)));

  ASSERT_EQ(Sotto(1, {"issuer", "add", "--recovery", recovery}), 0) << last_;
  EXPECT_TRUE(Eventually([&] { return Lists(0, "n2") && !Warns(0, "NO_ISSUER"); }, Seconds(60)))
      << last_;
  ASSERT_EQ(Sotto(1, {"issuer", "add", "n1"}), 0) << last_;
  EXPECT_FALSE(Warns(0, "ISSUER_UNUSABLE"));
  EXPECT_TRUE(Lists(1, "n1, n2")) << last_;
}

TEST_F(Issuers, ConcurrentTransfersToOneMemberAllSucceed) {
  StartCluster(3);
  ASSERT_EQ(Sotto(0, {"issuer", "add", "n2"}), 0) << last_;
  for (int round = 0; round < 3; ++round) {
    std::filesystem::remove(CaKey(2));
    std::vector<std::unique_ptr<Tool>> tools;
    for (const int issuer : {0, 1, 0, 1}) {
      tools.push_back(
          StartSotto(issuer, {"issuer", "add", "n3"}, "add" + std::to_string(tools.size())));
    }
    for (const auto& tool : tools) ASSERT_EQ(tool->Wait(Seconds(60)), 0) << tool->Output();
    EXPECT_EQ(ReadFile(CaKey(2)), ReadFile(CaKey(0)));
  }
  EXPECT_TRUE(Eventually([&] { return Lists(0, "n1, n2, n3"); }, Seconds(60))) << last_;
}

TEST_F(Issuers, UserEventsDoNotBlockATransfer) {
  StartCluster(2);
  int sent = 0;
  while (sent < 1'000 && lab_->Post(0, "/v1/event", boost::json::object{{"name", "e"}}).ok())
    ++sent;
  ASSERT_GT(sent, 0);
  ASSERT_LT(sent, 1'000) << "the rate limit refused no event";
  ASSERT_EQ(Sotto(0, {"issuer", "add", "n2"}), 0) << last_;
  EXPECT_EQ(ReadFile(CaKey(1)), ReadFile(CaKey(0)));
}

class IssuersWithClock : public Issuers {
 protected:
  void SetUp() override {
#ifdef SOTTO_SANITIZER
    GTEST_SKIP() << "the sanitizer's runtime and libfaketime both need to be loaded first";
#endif
    const std::string faketime = FaketimeLibrary();
    ASSERT_NE(faketime, "") << "tools/setup ci installs faketime";
    SetDay(0);
    LabOptions options;
    options.env = {{"LD_PRELOAD", faketime},
                   {"DONT_FAKE_MONOTONIC", "1"},
                   {"FAKETIME_TIMESTAMP_FILE", folder_.File("clock")},
                   {"FAKETIME_CACHE_DURATION", "1"}};
    StartCluster(2, options);
  }
  void SetDay(int day) {
    std::ofstream(folder_.File("clock.new")) << "+" << day << "d\n";
    std::filesystem::rename(folder_.File("clock.new"), folder_.File("clock"));
  }
  void RestartAt(int day) {
    for (const int node : All()) lab_->Kill(node);
    SetDay(day);
    for (const int node : All()) Start(node);
  }
  std::string Renewed(int node) const { return lab_->File(node, "state/renewed.pem"); }
  int64_t DaysLeft(int node) const { return StatusNumber(node, "certificate.valid_s") / 86'400; }
};

TEST_F(IssuersWithClock, ARenewalUnderAWrongClockDoesNoHarmAndToolsSeeIt) {
  ASSERT_TRUE(std::filesystem::create_directory(Renewed(1)));  // makes the file unwritable
  SetDay(400);
  EXPECT_TRUE(
      Eventually([&] { return Warns(1, "RENEWAL_FAILED") && DaysLeft(0) > 790; }, Seconds(60)));
  std::filesystem::remove(Renewed(1));
  ASSERT_TRUE(
      Eventually([&] { return DaysLeft(1) > 790 && !Warns(1, "RENEWAL_FAILED"); }, Seconds(60)));
  const std::string whole = ReadFile(Renewed(1));
  std::ofstream(Renewed(1)) << "damaged";
  EXPECT_TRUE(Eventually([&] { return ReadFile(Renewed(1)) == whole; }, Seconds(60)));

  RestartAt(0);
  EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << Views();
  EXPECT_EQ(Sotto(1, {"certs", "ls"}), 0);
  EXPECT_THAT(last_, HasSubstr("renewed.pem"));
  // This copy of the CA has no record of what the issuer has signed.
  std::filesystem::create_directory(folder_.File("ca"));
  for (const std::string file : {"/ca.crt", "/ca.key"}) {
    std::filesystem::copy(lab_->File(0, "state/authority" + file), folder_.File("ca" + file));
  }
  ASSERT_EQ(Sotto(0, {"certs", "revoke", "n2", "--dir", folder_.File("ca")}), 0) << last_;
  const auto used = lab_->Get(1, "/v1/certs");
  ASSERT_TRUE(used.ok());
  EXPECT_THAT(last_, HasSubstr(used->at("data").at(0).at("serial").as_string().c_str()));
}

TEST_F(IssuersWithClock, AnIssuerThatWasOffForThreeYearsRenewsItself) {
  RestartAt(1'100);
  EXPECT_TRUE(Eventually([&] { return DaysLeft(0) > 790; }, Seconds(60)));
  EXPECT_FALSE(Warns(0, "CERT_EXPIRED"));
  EXPECT_TRUE(Warns(1, "CERT_EXPIRED"));
  // The same jump by a wrong clock leaves nothing behind.
  SetDay(0);
  EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(90))) << Views();
}

}  // namespace
}  // namespace sotto
