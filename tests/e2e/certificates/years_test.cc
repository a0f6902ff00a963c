// Tests an unattended cluster of real daemons whose clock is advanced by years.
#include <signal.h>

#include <boost/json/array.hpp>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "tests/support/daemon_cluster.h"
#include "tests/support/find_program.h"
#include "tests/support/json_path.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

constexpr int kNodes = 5;
constexpr int64_t kDay = 86'400;

class Years : public DaemonTest {
 protected:
  void SetUp() override {
#ifdef SOTTO_SANITIZER
    GTEST_SKIP() << "the sanitizer's runtime has to be loaded first, and so has the clock's";
#endif
    const std::string faketime = FaketimeLibrary();
    ASSERT_NE(faketime, "") << "tools/setup ci installs faketime";
    SetDay(0);
    LabOptions options;
    options.sotto = std::filesystem::current_path().string() + "/cmd/sotto/sotto";
    options.relay = false;
    options.env = {{"LD_PRELOAD", faketime},
                   {"DONT_FAKE_MONOTONIC", "1"},
                   {"FAKETIME_TIMESTAMP_FILE", ClockFile()},
                   {"FAKETIME_CACHE_DURATION", "1"}};
    MakeLab(options);
    for (int i = 0; i < kNodes; ++i) {
      const auto node = lab_->AddMember({});
      ASSERT_TRUE(node.ok()) << node.status();
      Start(*node);
    }
    ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(15))) << Views();
  }

  std::string ClockFile() const { return folder_.path() + "/clock"; }

  // Sets the clock of all nodes at once, as real time would.
  void SetDay(int day) {
    std::ofstream(ClockFile() + ".new") << "+" << day << "d\n";
    std::filesystem::rename(ClockFile() + ".new", ClockFile());
  }

  void Start(int node) {
    ASSERT_TRUE(lab_->Start(node).ok());
    ASSERT_TRUE(Eventually([&] { return lab_->Get(node, "/v1/version").ok(); }, Seconds(10)))
        << lab_->LogOf(node);
  }

  // Restarts the node as an upgrade does.
  void Restart(int node) {
    lab_->process(node)->Signal(SIGUSR1);
    ASSERT_EQ(lab_->process(node)->Wait(Seconds(10)), 0) << lab_->LogOf(node);
    Start(node);
  }

  // Returns the days until the node's certificate expires, by the node's own clock.
  int64_t DaysLeft(int node) const {
    const auto answer = lab_->Get(node, "/v1/certs");
    if (!answer.ok()) return 0;
    return At(*answer, "data")->as_array().at(0).at("valid_s").to_number<int64_t>() / kDay;
  }

  std::string AllDaysLeft() const {
    std::string out;
    for (const int node : All()) absl::StrAppend(&out, " ", lab_->name(node), ":", DaysLeft(node));
    return out;
  }

  // Expects that no certificate is older than automatic renewal allows.
  void ExpectRenewed(const std::vector<int>& nodes) {
    EXPECT_TRUE(Eventually(
        [&] {
          return std::all_of(nodes.begin(), nodes.end(),
                             [&](int one) { return DaysLeft(one) > 480; });
        },
        Seconds(40)))
        << AllDaysLeft();
    EXPECT_TRUE(lab_->WaitAgree(nodes, nodes, Seconds(15))) << Views();
  }
};

TEST_F(Years, CertificatesAreRenewedDespiteLongOutages) {
  SetDay(350);
  Restart(0);  // the issuer runs its first renewal rounds soon after startup
  ExpectRenewed(All());
  lab_->Kill(4);

  SetDay(650);
  Start(4);
  Restart(1);
  EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(20))) << Views();

  SetDay(900);
  Restart(0);
  ExpectRenewed(All());

  for (const int node : All()) lab_->Kill(node);
  SetDay(900 + 364);
  for (const int first : All()) {
    Start(first);
    for (const int node : All()) {
      if (node != first) Start(node);
    }
    ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << lab_->name(first) << Views();
    if (first + 1 == kNodes) break;
    for (const int node : All()) lab_->Kill(node);
  }
  ExpectRenewed(All());
}

}  // namespace
}  // namespace sotto
