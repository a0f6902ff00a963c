// `sotto ca rotate` with real daemons that were set up by `sotto init` and `sotto join`.
#include <gmock/gmock.h>
#include <signal.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/serialize.hpp>
#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/e2e/tool.h"
#include "tests/support/daemon_cluster.h"
#include "tests/support/json_path.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

using testing::HasSubstr;

class CaRotation : public DaemonTest {
 protected:
  void SetUp() override {
    LabOptions options;
    options.sotto = std::filesystem::current_path().string() + "/cmd/sotto/sotto";
    options.relay = false;
    MakeLab(options);
    for (int i = 0; i < 3; ++i) {
      ASSERT_TRUE(lab_->AddMember({}).ok());
      Start(i);
    }
    ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << Views();
  }

  void Start(int node) {
    ASSERT_TRUE(lab_->Start(node).ok());
    ASSERT_TRUE(Eventually([&] { return lab_->Get(node, "/v1/version").ok(); }, Seconds(20)))
        << lab_->LogOf(node);
  }

  std::optional<int> Sotto(int node, std::vector<std::string> words) {
    words.insert(words.begin(), {"--config", lab_->File(node, "sottod.toml"), "--target",
                                 "unix:" + lab_->File(node, "admin.sock"), "--yes"});
    std::filesystem::remove(folder_.File("tool.log"));
    Tool tool(words, folder_.File("tool.log"));
    const std::optional<int> exit = tool.Wait(Seconds(90));
    said_ = tool.Output();
    return exit;
  }

  // The fingerprints of the CAs that the node trusts.
  std::vector<std::string> Cas(int node) const {
    std::vector<std::string> cas;
    const auto answer = lab_->Get(node, "/v1/ca");
    if (!answer.ok()) return cas;
    for (const auto& ca : At(*answer, "data.cas")->as_array()) {
      cas.emplace_back(ca.at("fingerprint").as_string().c_str());
    }
    return cas;
  }

  bool HaveOnlyOneNewCa(const std::vector<int>& nodes, const std::vector<std::string>& old) const {
    const std::vector<std::string> first = Cas(nodes.front());
    return first.size() == 1 && first != old &&
           std::all_of(nodes.begin(), nodes.end(), [&](int node) { return Cas(node) == first; });
  }

  std::string StatusOf(int node) const {
    return boost::json::serialize(lab_->Get(node, "/v1/status").value_or(nullptr));
  }

  // Occupies the names of the temporary files, which also stops root. The old key stays in place.
  void BlockCaKeyWrites(int node) {
    const std::string prefix = lab_->File(node, "state/authority/.ca.key.");
    for (int write = 0; write < 2'000; ++write) {
      std::filesystem::create_directory(
          absl::StrCat(prefix, lab_->process(node)->pid(), ".", write, ".new"));
    }
  }

  std::string said_;
};

TEST_F(CaRotation, ReplacesTheCaAndSurvivesADamagedRecord) {
  const std::vector<std::string> old = Cas(0);
  const std::string recovery = folder_.File("new.recovery");
  EXPECT_NE(Sotto(1, {"ca", "rotate"}), 0);
  EXPECT_THAT(said_, HasSubstr("NO_ISSUER"));
  ASSERT_EQ(Sotto(0, {"ca", "rotate", "--recovery", recovery}), 0) << said_;
  EXPECT_TRUE(HaveOnlyOneNewCa(All(), old));
  EXPECT_THAT(lab_->LogOf(0), testing::Not(HasSubstr("certificate_refused")));

  for (const int node : All()) lab_->Kill(node);
  std::filesystem::remove(lab_->File(1, "state/evicted"));
  std::ofstream(lab_->File(2, "state/evicted")) << "garbage";
  for (const int node : {2, 1}) Start(node);
  EXPECT_TRUE(HaveOnlyOneNewCa({1, 2}, old));
  Start(0);
  EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << Views();
  EXPECT_EQ(Sotto(1, {"issuer", "add", "--recovery", recovery}), 0) << said_;
}

TEST_F(CaRotation, WaitsForAHostThatIsDownAndFinishesWithoutTheCommand) {
  const std::vector<std::string> old = Cas(0);
  lab_->Kill(2);
  ASSERT_EQ(Sotto(0, {"ca", "rotate"}), 3) << said_;
  EXPECT_THAT(said_, HasSubstr("--yes-lock-out " + lab_->name(2)));
  EXPECT_THAT(StatusOf(0), HasSubstr("CA_ROTATION_PENDING"));
  lab_->Kill(0);
  Start(0);
  ASSERT_TRUE(lab_->WaitAgree({0, 1}, {0, 1}, Seconds(30))) << Views();
  EXPECT_EQ(Cas(0).size(), 2u);
  Start(2);
  EXPECT_TRUE(Eventually([&] { return HaveOnlyOneNewCa(All(), old); }, Seconds(60)))
      << StatusOf(0) << lab_->LogOf(2);
  EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << Views();
}

TEST_F(CaRotation, LocksOutOnlyANamedHost) {
  const std::vector<std::string> old = Cas(0);
  lab_->Kill(2);
  ASSERT_EQ(Sotto(0, {"ca", "rotate", "--yes-lock-out", lab_->name(2)}), 0) << said_;
  EXPECT_TRUE(HaveOnlyOneNewCa({0, 1}, old));
  Start(2);
  EXPECT_TRUE(Eventually([&] { return lab_->LogOf(2).find("CERT_UNTRUSTED") != std::string::npos; },
                         Seconds(30)))
      << lab_->LogOf(2);
  EXPECT_TRUE(lab_->AllAgree({0, 1}, {0, 1})) << Views();
}

// Behind a partition, that issuer could sign an eviction that nobody accepts afterwards.
TEST_F(CaRotation, WaitsForAnAbsentIssuerThatHasANewCertificateButTheOldKey) {
  const std::vector<std::string> old = Cas(0);
  ASSERT_EQ(Sotto(0, {"issuer", "add", lab_->name(1)}), 0) << said_;
  BlockCaKeyWrites(1);
  ASSERT_NE(Sotto(0, {"ca", "rotate", "--timeout", "2s"}), 0) << said_;
  const auto says = [&](const std::string& text) {
    return Eventually([&] { return StatusOf(0).find(text) != std::string::npos; }, Seconds(60));
  };
  ASSERT_TRUE(says("No new CA key yet: " + lab_->name(1))) << StatusOf(0);
  ASSERT_TRUE(says(lab_->name(1) + " reports: " + lab_->File(1, "state/authority/ca.key")))
      << StatusOf(0);
  lab_->Kill(1);
  ASSERT_TRUE(says("Down: " + lab_->name(1))) << StatusOf(0);
  EXPECT_EQ(Cas(0).size(), 2u);
  ASSERT_EQ(Sotto(0, {"ca", "rotate", "--yes-lock-out", lab_->name(1)}), 0) << said_;
  EXPECT_TRUE(HaveOnlyOneNewCa({0, 2}, old));
}

TEST_F(CaRotation, AfterATheftAnyMemberStartsOver) {
  const std::vector<std::string> old = Cas(1);
  const std::string key = StatusText(1, "key.id");
  ASSERT_EQ(Sotto(1, {"ca", "rotate", "--compromised"}), 0) << said_;
  lab_->Kill(1);
  Start(1);
  EXPECT_TRUE(HaveOnlyOneNewCa({1}, old));
  EXPECT_NE(StatusText(1, "key.id"), key);
  EXPECT_TRUE(lab_->WaitAgree({0, 2}, {0, 2}, Seconds(30))) << Views();
  EXPECT_TRUE(lab_->AllAgree({1}, {1})) << Views();
  EXPECT_EQ(Cas(0), old);
  EXPECT_EQ(StatusText(0, "key.id"), key);
  EXPECT_THAT(StatusOf(1), HasSubstr("CA_REJOIN_PENDING"));
  EXPECT_EQ(Sotto(1, {"invite", lab_->name(2)}), 0) << said_;
  for (const int gone : {0, 2}) EXPECT_EQ(Sotto(1, {"forget", lab_->name(gone)}), 0) << said_;
  EXPECT_THAT(StatusOf(1), testing::Not(HasSubstr("CA_REJOIN_PENDING")));

  // The configured CA is the stolen one, so a damaged replacement must stop the start.
  lab_->Kill(1);
  std::ofstream(lab_->File(1, "state/replaced-ca.pem")) << "garbage";
  ASSERT_TRUE(lab_->Start(1).ok());
  EXPECT_EQ(lab_->process(1)->Wait(Seconds(20)), 78) << lab_->LogOf(1);
}

}  // namespace
}  // namespace sotto
