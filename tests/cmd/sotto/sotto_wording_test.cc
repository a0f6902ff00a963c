// Tests what the CLI tells people about a node's answers.
#include <gmock/gmock.h>

#include <string>
#include <vector>

#include "tests/cmd/sotto/fake_daemon.h"
#include "tests/support/temp_dir.h"

namespace sotto::testing {
namespace {

using ::testing::ContainsRegex;
using ::testing::HasSubstr;

class WordingTest : public ::testing::Test {
 protected:
  void Serve(const std::string& path, const std::string& schema, const std::string& data) {
    daemon_.Answer("GET " + path, R"({"schema":"sotto.)" + schema + R"(/1","data":)" + data + "}");
  }
  void ServeStatus(const std::string& fields) {
    Serve("/v1/status", "status", R"({"ready":true,)" + fields + "}");
  }
  std::string Output(std::vector<std::string> words) {
    words.insert(words.begin(), {"--target", dir_.File("s"), "--config", dir_.File("none.toml")});
    return RunSotto(words).out;
  }

  const TempDir dir_;
  FakeDaemon daemon_{dir_.File("s")};
};

TEST_F(WordingTest, StatusStartsWithTheCauseAndPrintsItsErrorOnce) {
  ServeStatus(R"("health":"warning",
      "store":{"url":"db","ok":false,"code":"DB_REFUSED","message":"no server"},"findings":[
      {"code":"MEMBER_DEAD","level":"yellow","text":"b stopped"},
      {"code":"DB_REFUSED","level":"yellow","text":"no server; keys stay","local":true},
      {"code":"LOCK_NO_MAJORITY","level":"yellow","text":"c","local":true,"cause":"DB_REFUSED"}])");
  const std::string out = Output({"status"});
  EXPECT_THAT(out, ContainsRegex("\nwarning DB_REFUSED.*\nwarning LOCK_NO.*\ncluster MEMBER_DEAD"));
  EXPECT_EQ(out.find("no server"), out.rfind("no server")) << out;
}

TEST_F(WordingTest, AHealthyNodeNamesTheProblemOfItsCluster) {
  ServeStatus(R"("health":"healthy","findings":[{"code":"MEMBER_DEAD","level":"yellow"}])");
  EXPECT_THAT(Output({"status"}), HasSubstr("HEALTHY here; elsewhere in the cluster: MEMBER_DEAD"));
}

TEST_F(WordingTest, StatusCountsAsTheMemberListDoes) {
  ServeStatus(R"("health":"healthy","findings":[],"members":{"alive":4,"dead":2},
      "views":{"agree":1,"known":2})");
  Serve("/v1/members", "members", R"([{"name":"b","state":"dead"}])");
  const std::string out = Output({"status"});
  EXPECT_THAT(out, HasSubstr("4 alive, 0 suspect, 1 dead"));
  EXPECT_THAT(out, HasSubstr("1 of 3 others agree (1 differs, 1 not compared yet)"));
  EXPECT_THAT(Output({"status", "-o", "tsv"}), HasSubstr("members.dead\t2"));
}

TEST_F(WordingTest, ALiveMemberHasNoEmptyOrZeroRoundTrip) {
  Serve("/v1/members", "members",
        R"([{"name":"b","state":"alive","rtt_s":0},{"name":"c","state":"alive"}])");
  EXPECT_THAT(Output({"members"}), ContainsRegex("\nb .* <0.1ms .*\nc .* unmeasured "));
}

TEST_F(WordingTest, LockLsSaysThatAHolderIsDead) {
  Serve("/v1/leases", "leases", R"({"state":"ok","leases":[
      {"name":"job","member":"b","confirmed":true,"remaining_s":6.5}]})");
  Serve("/v1/members?all=1", "members", R"([{"name":"b","state":"dead"}])");
  EXPECT_THAT(Output({"lock", "ls"}), ContainsRegex("\n  b is listed as dead.* expires in 7s"));
}

TEST_F(WordingTest, VersionDoesNotCallAnEmbeddedNodeSottod) {
  Serve("/v1/version", "version", R"({"version":"9.9.9"})");
  ServeStatus(R"("embedded":true)");
  EXPECT_THAT(Output({"version"}), HasSubstr("\nembedded 9.9.9\n"));
  EXPECT_THAT(Output({"version", "-o", "tsv"}), HasSubstr("sottod\t9.9.9"));
}

TEST_F(WordingTest, DoctorChangesItsWordsOnlyForPeople) {
  ServeStatus(R"("health":"warning","embedded":true,
      "findings":[{"code":"DISK_FULL","level":"yellow","local":true}])");
  for (const char* name : {"sottod", "embedded"})
    EXPECT_THAT(Output({"doctor", "--only", name}), HasSubstr("\nWARNING  embedded  DISK_FULL"));
  EXPECT_THAT(Output({"doctor", "--only", "sottod", "-o", "tsv"}), HasSubstr("\nWARN\tsottod\t"));
}

}  // namespace
}  // namespace sotto::testing
