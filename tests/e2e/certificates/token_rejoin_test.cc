// Real daemons are evicted or locked out, and rejoin with a token.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <signal.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "cmd/demo/lab.h"
#include "cmd/demo/process.h"
#include "gossip/server/api/client/api_client.h"
#include "tests/e2e/tool.h"
#include "tests/support/json_path.h"
#include "tests/support/read_file.h"
#include "tests/support/temp_dir.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

namespace fs = std::filesystem;
using std::chrono::seconds;
using testing::HasSubstr;
using testing::Not;

// Waits until every thread of the process has exited. Until then, its sockets can be open.
bool Exits(const std::string& pid) {
  pollfd process{static_cast<int>(syscall(SYS_pidfd_open, std::stoi(pid), 0)), POLLIN, 0};
  if (process.fd < 0) return kill(std::stoi(pid), 0) != 0;
  const bool has_exited = Eventually([&] { return poll(&process, 1, 0) == 1; }, seconds(40));
  close(process.fd);
  return has_exited;
}

class TokenRejoin : public testing::Test {
 protected:
  struct Result {
    int exit = -1;
    std::string output;
  };

  void SetUp() override { Init(1, "edge"); }
  void TearDown() override {
    for (int host = 1; host <= 4; ++host) {
      Kill(host);
      if (HasFailure()) std::cerr << ReadFile(Dir(host) + "/state/sottod.log") << '\n';
    }
  }

  std::string Dir(int host) const { return absl::StrCat(folder_.path(), "/", host); }
  static std::string Name(int host) { return absl::StrCat("n", host); }
  // Each test process has loopback addresses of its own.
  static std::string Bind(int host) {
    return absl::StrCat("127.", 100 + getpid() / 256 % 128, ".", getpid() % 256, ".", host,
                        ":7950");
  }

  std::unique_ptr<ChildProcess> RunDaemon(std::vector<std::string> words,
                                          const std::string& output) {
    words.insert(words.begin(), fs::absolute("cmd/sottod/sottod").string());
    ChildProcess::Options options;
    options.argv = std::move(words);
    options.output = output;
    return *ChildProcess::Start(options);
  }
  Result Sotto(const std::vector<std::string>& words) {
    const std::string output = absl::StrCat(folder_.path(), "/output-", ++calls_);
    const int exit = Tool(words, output).Wait(seconds(90)).value_or(-1);
    return {exit, ReadFile(output)};
  }
  Result On(int host, std::vector<std::string> words) {
    words.insert(words.begin(), {"--config", Dir(host) + "/sottod.toml"});
    return Sotto(words);
  }

  void Init(int host, const std::string& cluster) {
    const Result result = Sotto({"init", cluster, "--dir", Dir(host), "--name", Name(host),
                                 "--bind", Bind(host), "--profile", "local"});
    ASSERT_EQ(result.exit, 0) << result.output;
  }
  std::string Invite(int issuer, std::vector<std::string> words = {}) {
    words.insert(words.begin(), {"invite", "--quiet", "-o", "json"});
    const Result result = On(issuer, words);
    EXPECT_EQ(result.exit, 0) << result.output;
    if (result.exit != 0) return "";
    return At(boost::json::parse(result.output), "data.token")->as_string().c_str();
  }
  Result Join(int host, const std::string& token) {
    return Sotto({"join", token, "--dir", Dir(host), "--name", Name(host), "--bind", Bind(host)});
  }
  void Add(int host) {
    const Result result = Join(host, Invite(1));
    ASSERT_EQ(result.exit, 0) << result.output;
  }

  // The JSON text of an API answer, or of one field; empty if the daemon does not answer.
  std::string Get(int host, const std::string& path, const std::string& field = "data") const {
    const auto answer = api::ApiClient(Dir(host) + "/admin.sock", 5).Get(path);
    const boost::json::value* value = answer.ok() ? At(*answer, field) : nullptr;
    return value == nullptr ? "" : boost::json::serialize(*value);
  }
  bool Reports(int host, const std::string& code) const {
    return Eventually([&] { return Get(host, "/v1/status").find('"' + code) != std::string::npos; },
                      seconds(40));
  }
  bool Sees(int host, int member, const std::string& state = "alive") const {
    return Eventually(
        [&] { return Get(host, "/v1/members/" + Name(member), "data.state") == '"' + state + '"'; },
        seconds(40));
  }
  void Kill(int host) {
    const std::string pid = Get(host, "/v1/status", "data.pid");
    if (pid.empty()) return;
    kill(std::stoi(pid), SIGKILL);
    EXPECT_TRUE(Exits(pid));
  }
  void Start(int host) {
    daemons_.push_back(
        RunDaemon({"--config", Dir(host) + "/sottod.toml"}, Dir(host) + "/state/sottod.log"));
    ASSERT_TRUE(Eventually([&] { return !Get(host, "/v1/version").empty(); }, seconds(40)));
  }
  void Edit(int host, const std::string& from, const std::string& to) const {
    const std::string path = Dir(host) + "/sottod.toml";
    const std::string text = absl::StrReplaceAll(ReadFile(path), {{from, to}});
    std::ofstream(path) << text;
  }
  std::map<std::string, std::string> Pki(int host) const {
    std::map<std::string, std::string> files;
    for (const auto& file : fs::directory_iterator(Dir(host) + "/pki")) {
      files[file.path()] = ReadFile(file.path());
    }
    return files;
  }

  TempDir folder_;
  std::vector<std::unique_ptr<ChildProcess>> daemons_;
  int calls_ = 0;
};

TEST_F(TokenRejoin, AnEvictedIssuerStandsDownAndRejoinsWhileItRuns) {
  const std::string runs = folder_.File("runs"), handler = folder_.File("handler");
  std::ofstream(handler) << "#!/bin/sh\necho $SOTTO_EVENT $SOTTO_MEMBER >> " << runs << "\n";
  fs::permissions(handler, fs::perms::owner_all);
  Edit(1, "[log]",
       "[[handler]]\non = [\"member_died\", \"member_left\"]\nrun = [\"" + handler + "\"]\n[log]");
  Kill(1);
  Start(1);
  Add(2);
  const std::string config = ReadFile(Dir(1) + "/sottod.toml"), open_token = Invite(1);
  ASSERT_EQ(On(2, {"issuer", "add", "--recovery", Dir(1) + "/edge.recovery"}).exit, 0);
  const Result evicted = On(2, {"evict", "n1", "--yes"});
  ASSERT_EQ(evicted.exit, 0) << evicted.output;

  EXPECT_THAT(Join(3, open_token).output, HasSubstr("ISSUER_EVICTED"));
  ASSERT_TRUE(Sees(1, 2, "dead"));
  ASSERT_TRUE(Eventually([&] { return fs::exists(Dir(1) + "/state/revoked"); }, seconds(40)));
  // After a restart it knows without any member telling it.
  Kill(2);
  Kill(1);
  Start(1);
  EXPECT_TRUE(Reports(1, "EVICTED"));
  EXPECT_THAT(On(1, {"invite"}).output, HasSubstr("ISSUER_EVICTED"));

  Start(2);
  const Result back = Sotto({"join", Invite(2, {"n1"}), "--dir", Dir(1)});
  ASSERT_EQ(back.exit, 0) << back.output;
  EXPECT_TRUE(Sees(2, 1));
  EXPECT_THAT(Get(1, "/v1/status"), Not(HasSubstr("\"EVICTED\"")));
  EXPECT_EQ(ReadFile(Dir(1) + "/sottod.toml"), config);
  EXPECT_NE(Join(3, open_token).exit, 0) << "its old tokens stay invalid";
  // The handler runs again, and has not run before.
  ASSERT_EQ(On(2, {"leave", "--yes"}).exit, 0);
  EXPECT_TRUE(Eventually([&] { return !ReadFile(runs).empty(); }, seconds(40)));
  EXPECT_EQ(ReadFile(runs), "member_left n2\n");
}

TEST_F(TokenRejoin, ABackupOfARunningNodeHasTheNewestKeyAndSurvivesAReset) {
  Add(2);
  ASSERT_EQ(On(1, {"keys", "rotate", "--yes"}).exit, 0);
  const std::string key = Get(1, "/v1/keys/status", "data.active.id"),
                    file = folder_.File("backup");
  ASSERT_NE(key, "");
  ASSERT_EQ(On(1, {"backup", file}).exit, 0);
  const Result reset = Sotto({"reset", "--dir", Dir(1), "--yes"});
  ASSERT_EQ(reset.exit, 0) << reset.output;
  EXPECT_THAT(reset.output, HasSubstr("This host is the last issuer"));
  EXPECT_TRUE(Sees(2, 1, "left"));
  // This fails if sottod has a state file that reset and backup do not know.
  EXPECT_FALSE(fs::exists(Dir(1) + "/state"));
  Kill(2);  // so that the key can only come from the backup
  const Result restored = Sotto({"restore", file, "--dir", Dir(1)});
  ASSERT_EQ(restored.exit, 0) << restored.output;
  EXPECT_EQ(Get(1, "/v1/keys/status", "data.active.id"), key);
  Start(2);
  EXPECT_TRUE(Sees(2, 1));
  const Result member = Sotto({"reset", "--dir", Dir(2), "--yes"});
  EXPECT_THAT(member.output, Not(HasSubstr("issuer")));
  EXPECT_TRUE(fs::is_empty(Dir(2))) << member.output;
  const Result back = Join(2, Invite(1, {"n2"}));
  EXPECT_EQ(back.exit, 0) << back.output;
}

// sottod.service tests for this marker at boot.
TEST_F(TokenRejoin, LeaveWritesAMarkerThatTheNextStartDeletes) {
  Add(2);
  const std::string pid = Get(2, "/v1/status", "data.pid"), marker = Dir(2) + "/state/left";
  ASSERT_EQ(On(2, {"leave", "--yes"}).exit, 0);
  ASSERT_TRUE(Exits(pid));
  EXPECT_TRUE(fs::exists(marker));
  ChildProcess::Options options;
  options.argv = {"/usr/bin/env", "SOTTO_CONFIG=" + Dir(2) + "/sottod.toml", "cmd/sottod/sottod"};
  options.output = Dir(2) + "/state/sottod.log";
  daemons_.push_back(*ChildProcess::Start(options));
  EXPECT_TRUE(Sees(1, 2));
  EXPECT_FALSE(fs::exists(marker));
}

TEST_F(TokenRejoin, InitRefusesTheDatabaseOfARunningCluster) {
  const std::string url = "sqlite:" + Dir(1) + "/state/sotto.db";
  const auto init = [&](int host) {
    return Sotto({"init", "edge", "--dir", Dir(host), "--name", Name(1), "--bind", Bind(host),
                  "--store", url, "--no-start"});
  };
  ASSERT_EQ(On(1, {"keys", "rotate", "--yes"}).exit, 0);  // the member has its row by now
  const Result second = init(2);
  EXPECT_EQ(second.exit, 5) << second.output;
  EXPECT_THAT(second.output, testing::AllOf(HasSubstr("STORE_NOT_EMPTY"), HasSubstr("sotto join")));
  EXPECT_TRUE(fs::is_empty(Dir(2)));
  Kill(1);
  fs::remove(Dir(1) + "/sottod.toml");
  const Result repeated = init(1);
  EXPECT_EQ(repeated.exit, 0) << repeated.output;
}

TEST_F(TokenRejoin, APasswordIsRefusedIfTheIssuerNamesNoDatabaseServer) {
  std::ofstream(folder_.File("password")) << "secret\n";
  std::vector<std::string> join = {"join",
                                   Invite(1),
                                   "--dir",
                                   Dir(2),
                                   "--name",
                                   Name(2),
                                   "--bind",
                                   Bind(2),
                                   "--password-file",
                                   folder_.File("password")};
  const Result refused = Sotto(join);
  EXPECT_NE(refused.exit, 0);
  EXPECT_THAT(refused.output,
              testing::AllOf(HasSubstr("add --store URL"), HasSubstr("omit --password-file")));
  join.resize(join.size() - 2);
  const Result joined = Sotto(join);
  EXPECT_EQ(joined.exit, 0) << joined.output;
}

TEST_F(TokenRejoin, AMemberAcceptsATokenOfItsOwnClusterAndStaysOutAfterALeave) {
  const std::string token = Invite(1);
  ASSERT_EQ(Join(2, token).exit, 0);
  Init(3, "edge");
  const std::string foreign = Invite(3);
  ASSERT_EQ(
      Sotto({"join", foreign, "--dir", Dir(4), "--name", Name(2), "--bind", Bind(4), "--no-start"})
          .exit,
      0);
  const auto pki = Pki(2);
  const std::string pid = Get(2, "/v1/status", "data.pid");
  fs::remove(Dir(2) + "/state/setup");  // release de741cc did not write it
  for (const std::string& own : {token, Invite(1)}) {
    const Result again = Join(2, own);
    EXPECT_EQ(again.exit, 0) << again.output;
    EXPECT_THAT(again.output, HasSubstr("Nothing was changed."));
  }
  EXPECT_THAT(Join(2, foreign).output, HasSubstr("HOST_SET_UP"));
  EXPECT_EQ(Get(2, "/v1/status", "data.pid"), pid);
  ASSERT_EQ(On(2, {"leave", "--yes"}).exit, 0);
  ASSERT_TRUE(Exits(pid));
  const Result left = Join(2, token);
  EXPECT_EQ(left.exit, 0) << left.output;
  EXPECT_THAT(left.output, HasSubstr("To bring the node back, run: sottod --config"));
  EXPECT_THAT(Join(2, foreign).output, HasSubstr("HOST_SET_UP"));
  EXPECT_EQ(Get(2, "/v1/version"), "");
  EXPECT_EQ(Pki(2), pki);
}

TEST_F(TokenRejoin, BadOptionsDoNotUseTheTokenEvenWithoutAStart) {
  const std::string token = Invite(1);
  for (const char* option : {"--advertise=0.0.0.0", "--tag=a:b=c"}) {
    EXPECT_NE(Sotto({"join", token, "--dir", Dir(3), "--name", Name(2), "--no-start", option}).exit,
              0);
  }
  EXPECT_EQ(Join(2, token).exit, 0);
}

TEST_F(TokenRejoin, ALostStateDirectoryWithOtherPathsAndAFailedFirstAttempt) {
  Add(2);
  Kill(2);
  fs::rename(Dir(2) + "/pki", Dir(2) + "/tls");
  Edit(2, "/pki/", "/tls/");
  Edit(2, "/state/sotto.db", "/db/keys.db");
  Edit(2, "# tags ", "tags ");
  fs::remove_all(Dir(2) + "/state");
  const std::string token = Invite(1, {"n2"});
  // This stops the command between the new certificate and the new key.
  fs::create_directory(Dir(2) + "/tls/node.key.next");
  EXPECT_THAT(On(2, {"join", token}).output, HasSubstr("the rejoin is incomplete"));
  fs::remove(Dir(2) + "/tls/node.key.next");
  const Result back = On(2, {"join", token});
  ASSERT_EQ(back.exit, 0) << back.output;
  ASSERT_TRUE(Sees(1, 2));
  EXPECT_THAT(Get(1, "/v1/members/n2"), HasSubstr("gateway"));
  EXPECT_THAT(On(2, {"join", token}).output, HasSubstr("Nothing was changed."));
}

TEST_F(TokenRejoin, AHostWithUtf16FilesRecognizesItsCluster) {
  Add(2);
  Kill(2);
  for (const auto& [path, text] : Pki(2)) {
    std::ofstream file(path);
    file << "\xff\xfe";
    for (const char c : text) file << c << '\0';
  }
  ASSERT_TRUE(Sees(1, 2, "dead"));
  const Result back = Join(2, Invite(1, {"n2"}));
  EXPECT_EQ(back.exit, 0) << back.output;
}

TEST_F(TokenRejoin, AMissedEmergencyRotation) {
  Add(2);
  Kill(2);
  ASSERT_TRUE(Sees(1, 2, "dead"));
  const Result rotated = On(1, {"keys", "rotate", "--now", "--yes", "--yes-lock-out", "n2"});
  ASSERT_EQ(rotated.exit, 0) << rotated.output;
  Start(2);
  EXPECT_TRUE(
      Eventually([&] { return Get(2, "/v1/status").find("sotto invite n2") != std::string::npos; },
                 seconds(40)));
  const std::string old_key = Get(2, "/v1/status", "data.key.id");
  ASSERT_NE(old_key, "");
  const Result back = Join(2, Invite(1, {"n2"}));
  ASSERT_EQ(back.exit, 0) << back.output;
  EXPECT_EQ(Get(2, "/v1/status", "data.key.id"), Get(1, "/v1/status", "data.key.id"));
  EXPECT_THAT(Get(2, "/v1/keys"), Not(HasSubstr(old_key)));
}

TEST_F(TokenRejoin, AnotherClusterIsRefusedAndANewCaNeedsTheFlag) {
  Add(2);
  Init(3, "edge");
  Init(4, "core");
  const auto files = Pki(2);
  const std::string pid = Get(2, "/v1/status", "data.pid"), token = Invite(3, {"n2"});
  const Result other = Sotto({"join", Invite(4, {"n2"}), "--dir", Dir(2), "--new-ca"});
  EXPECT_EQ(other.exit, 5);
  EXPECT_THAT(other.output, HasSubstr("JOIN_OTHER_CLUSTER"));
  const Result namesake = Join(2, token);
  EXPECT_EQ(namesake.exit, 5);
  EXPECT_THAT(namesake.output, HasSubstr("--new-ca"));
  EXPECT_EQ(Pki(2), files);
  EXPECT_EQ(Get(2, "/v1/status", "data.pid"), pid);
  const Result moved = Sotto({"join", token, "--dir", Dir(2), "--new-ca"});
  ASSERT_EQ(moved.exit, 0) << moved.output;
  EXPECT_TRUE(Sees(3, 2));
}

TEST_F(TokenRejoin, AnEvictedMemberReplacesAStolenCaAndTheOthersRejoin) {
  Add(2);
  Add(3);
  ASSERT_EQ(On(1, {"evict", Name(2), "--yes"}).exit, 0);
  ASSERT_TRUE(Reports(2, "EVICTED"));
  const std::vector<std::string> reset = {"ca",    "rotate",     "--compromised",
                                          "--yes", "--recovery", folder_.File("new.recovery")};
  const Result replaced = On(2, reset);
  ASSERT_EQ(replaced.exit, 0) << replaced.output;
  EXPECT_THAT(On(2, reset).output, HasSubstr("CA_ROTATION_REFUSED"));
  // A token of the stolen CA must not take the recovered host back.
  EXPECT_THAT(Sotto({"join", Invite(1, {Name(2)}), "--dir", Dir(2)}).output,
              HasSubstr("JOIN_OTHER_CA"));
  for (const int host : {1, 3}) {
    const Result result = Sotto({"join", Invite(2, {Name(host)}), "--dir", Dir(host), "--new-ca"});
    ASSERT_EQ(result.exit, 0) << result.output;
  }
  EXPECT_TRUE(Sees(1, 3) && Sees(3, 2) && Sees(2, 1));
  EXPECT_TRUE(
      Eventually([&] { return Get(2, "/v1/ca", "data.phase") == "\"stable\""; }, seconds(40)));
}

TEST_F(TokenRejoin, TheOnlyIssuerLosesItsCertificateAfterACaRotation) {
  Add(2);
  const Result rotated = On(1, {"ca", "rotate", "--recovery", folder_.File("new.recovery")});
  ASSERT_EQ(rotated.exit, 0) << rotated.output;
  Kill(1);
  ASSERT_TRUE(fs::remove(Dir(1) + "/state/renewed.pem"));
  Start(1);
  EXPECT_TRUE(Sees(1, 2));
}

TEST_F(TokenRejoin, AnInterruptedRejoinKeepsTheDaemonStoppedUntilItIsRepeated) {
  Add(2);
  Kill(2);
  const std::string token = Invite(1, {Name(2)}), obstacle = Dir(2) + "/state/key.cache";
  fs::remove(obstacle);
  fs::create_directory(obstacle);
  EXPECT_THAT(Sotto({"join", token, "--dir", Dir(2)}).output, HasSubstr("FILE_UNWRITABLE"));
  const std::string log = folder_.File("refused");
  EXPECT_EQ(RunDaemon({"--config", Dir(2) + "/sottod.toml"}, log)->Wait(seconds(30)), 78);
  EXPECT_THAT(ReadFile(log), HasSubstr("REJOIN_UNFINISHED"));
  fs::remove(obstacle);
  const Result again = Sotto({"join", token, "--dir", Dir(2)});
  EXPECT_EQ(again.exit, 0) << again.output;
  EXPECT_TRUE(Sees(2, 1));
}

TEST_F(TokenRejoin, AReplacedHostCannotReturn) {
  Add(2);
  Kill(2);
  ASSERT_TRUE(Sees(1, 2, "dead"));
  const std::string key = Get(1, "/v1/status", "data.key.id");
  const Result replaced =
      Sotto({"join", Invite(1, {"n2"}), "--dir", Dir(3), "--name", "n2", "--bind", Bind(3)});
  ASSERT_EQ(replaced.exit, 0) << replaced.output;
  Kill(3);
  Start(2);
  EXPECT_TRUE(Reports(2, "EVICTED"));
  EXPECT_EQ(Get(1, "/v1/status", "data.key.id"), key);
}

TEST_F(TokenRejoin, AnIssuerThatWasDownRevokesTheTokensAndReportsDamage) {
  Add(2);
  const std::string token = Invite(1, {"--hosts", "5"}), file = Dir(1) + "/state/invitations";
  const std::string backup = ReadFile(file);
  ASSERT_EQ(Join(3, token).exit, 0);
  ASSERT_EQ(On(2, {"issuer", "add", "--recovery", Dir(1) + "/edge.recovery"}).exit, 0);
  ASSERT_TRUE(Sees(2, 3));
  Kill(1);
  ASSERT_TRUE(Sees(2, 1, "dead"));
  const Result evicted = On(2, {"evict", "n3", "--yes", "--keep-key"});
  ASSERT_EQ(evicted.exit, 0) << evicted.output;
  Kill(3);
  Start(1);
  ASSERT_TRUE(Sees(1, 2));
  EXPECT_THAT(Join(4, token).output, HasSubstr("TOKEN_ENDED"));
  std::ofstream(file) << backup.substr(1);
  EXPECT_TRUE(Reports(1, "INVITATIONS_CORRUPT"));
  EXPECT_NE(Join(4, token).exit, 0);
  std::ofstream(file) << backup;
  EXPECT_THAT(Join(4, token).output, HasSubstr("TOKEN_ENDED"));
  // The name is free, and the old files do not get in the way.
  fs::remove(Dir(3) + "/sottod.toml");
  const Result back = Join(3, Invite(1));
  EXPECT_EQ(back.exit, 0) << back.output;
}

}  // namespace
}  // namespace sotto
