// Creates a cluster as the README says: `sotto init` on one host, `sotto join TOKEN` on the others.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <unistd.h>

#include <boost/json/array.hpp>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/demo/lab.h"
#include "cmd/demo/process.h"
#include "gossip/server/api/client/api_client.h"
#include "tests/e2e/tool.h"
#include "tests/support/host_network.h"
#include "tests/support/json_path.h"
#include "tests/support/read_file.h"
#include "tests/support/temp_dir.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

using std::chrono::seconds;
using testing::HasSubstr;

class Founding : public testing::Test {
 protected:
  void SetUp() override {
    auto network = HostNetwork::Create(4);
    if (absl::IsPermissionDenied(network.status())) {
      GTEST_SKIP() << "hosts of our own take root: " << network.status();
    }
    ASSERT_TRUE(network.ok()) << network.status();
    network_ = *std::move(network);
  }

  // `sotto` started the daemons in the background, so the test has to stop them.
  void TearDown() override {
    for (const int host : started_) {
      End(host);
      if (HasFailure()) std::cerr << ReadFile(Folder(host) + "/state/sottod.log") << '\n';
    }
  }

  // Makes the daemon leave the cluster, and waits for its process to exit.
  void End(int host) {
    const auto status = Api(host).Get("/v1/status");
    if (!status.ok()) return;
    const auto pid = static_cast<pid_t>(At(*status, "data.pid")->to_number<int64_t>());
    (void)Api(host).Post("/v1/leave", boost::json::object{{"timeout_s", 0.1}});
    Eventually([&] { return kill(pid, 0) != 0; }, seconds(10));
  }

  struct Result {
    int exit = -1;
    std::string said;
  };

  // Runs `sotto` on a host. All its files are in the host's directory.
  Result Sotto(int host, const std::vector<std::string>& words) {
    Tool tool(words, absl::StrCat(folder_.path(), "/said-", ++calls_),
              network_->net_namespace(host));
    const int exit = tool.Wait(seconds(60)).value_or(-1);
    if (exit == 0) started_.insert(host);
    return {exit, tool.Output()};
  }

  Result Join(int host, const std::string& token) { return JoinAs(Name(host), host, token); }
  Result JoinAs(const std::string& name, int host, const std::string& token) {
    return Sotto(host, {"join", token, "--dir", Folder(host), "--name", name});
  }

  // Creates the cluster and returns the join token.
  std::string Init() {
    const Result founded =
        Sotto(0, {"init", "edge", "--dir", Folder(0), "--name", Name(0), "-o", "json"});
    EXPECT_EQ(founded.exit, 0) << founded.said;
    return founded.exit == 0 ? TokenIn(founded.said) : "";
  }

  std::string Invite(const std::vector<std::string>& more = {}) {
    std::vector<std::string> words = {
        "--target", "unix:" + Folder(0) + "/admin.sock", "invite", "--quiet", "-o", "json"};
    words.insert(words.end(), more.begin(), more.end());
    const Result invited = Sotto(0, words);
    EXPECT_EQ(invited.exit, 0) << invited.said;
    return invited.exit == 0 ? TokenIn(invited.said) : "";
  }

  static std::string TokenIn(const std::string& json) {
    return At(boost::json::parse(json), "data.token")->as_string().c_str();
  }

  std::string Folder(int host) const { return absl::StrCat(folder_.path(), "/", host); }
  static std::string Name(int host) { return absl::StrCat("gw-", host + 1); }
  api::ApiClient Api(int host) const { return {Folder(host) + "/admin.sock", 5}; }

  std::set<std::string> AliveAt(int host) const {
    std::set<std::string> alive;
    const auto answer = Api(host).Get("/v1/members");
    if (!answer.ok()) return alive;
    for (const auto& member : At(*answer, "data")->as_array()) {
      if (member.at("state").as_string() == "alive")
        alive.insert(member.at("name").as_string().c_str());
    }
    return alive;
  }

  // Runs a shell command on a host. $SOTTO is the tool.
  Result Shell(int host, const std::string& command) {
    ChildProcess::Options options;
    options.argv = {"/bin/sh", "-ec",
                    absl::StrCat("PATH=/usr/sbin:/usr/bin:/sbin:/bin; SOTTO=",
                                 std::filesystem::current_path().string(), "/cmd/sotto/sotto; cd ",
                                 folder_.path(), "; ", command)};
    options.output = absl::StrCat(folder_.path(), "/said-", ++calls_);
    options.net_namespace = network_->net_namespace(host);
    const auto shell = ChildProcess::Start(options);
    EXPECT_TRUE(shell.ok()) << shell.status();
    started_.insert(host);
    return {(*shell)->Wait(seconds(120)).value_or(-1), ReadFile(options.output)};
  }

  std::string Get(int host, const std::string& path, const std::string& field = "data") const {
    const auto answer = Api(host).Get(path);
    return answer.ok() ? boost::json::serialize(*At(*answer, field)) : "";
  }

  TempDir folder_;
  std::unique_ptr<HostNetwork> network_;
  std::set<int> started_;
  int calls_ = 0;
};

TEST_F(Founding, ThreeHostsTakeThreeCommands) {
  const std::string token = Init();
  for (const int host : {1, 2}) {
    const Result joined = Join(host, token);
    EXPECT_EQ(joined.exit, 0) << joined.said;
    EXPECT_THAT(joined.said,
                HasSubstr("Joined cluster edge as " + Name(host) + " through 10.77.0.1:7950."));
  }
  const std::set<std::string> all = {"gw-1", "gw-2", "gw-3"};
  Eventually([&] { return AliveAt(0) == all && AliveAt(1) == all && AliveAt(2) == all; },
             seconds(10));
  for (const int host : {0, 1, 2}) {
    EXPECT_EQ(AliveAt(host), all) << host;
  }
  // Other members are notified of each admission.
  const auto events = Api(1).Get("/v1/events");
  ASSERT_TRUE(events.ok()) << events.status();
  EXPECT_THAT(boost::json::serialize(*events),
              HasSubstr(R"("name":"sotto:admitted","payload":"gw-3 )"));
  EXPECT_THAT(boost::json::serialize(*events),
              HasSubstr(R"("detail":"reports that it admitted gw-3 with certificate )"));
}

TEST_F(Founding, EachRefusalNamesItsCause) {
  const std::string first = Init();
  const std::string one = Invite();
  EXPECT_EQ(Join(1, one).exit, 0);
  const std::vector<std::pair<Result, std::string>> refusals = {
      {Join(2, one), "TOKEN_USED_UP"},
      {JoinAs("gw-9", 1, first), "HOST_SET_UP"},
      {JoinAs("gw-1", 2, first), "NAME_TAKEN"},
      {Join(2, Invite({"gw-9"})), "TOKEN_OTHER_NAME"},
      {Join(2, first.substr(0, first.size() - 3)), "TOKEN_INCOMPLETE"},
  };
  for (const auto& [result, code] : refusals) {
    EXPECT_NE(result.exit, 0) << result.said;
    EXPECT_THAT(result.said, HasSubstr(code));
  }
  // None of the refused attempts blocks a later join.
  EXPECT_EQ(Join(2, first).exit, 0);
}

TEST_F(Founding, AMemberThatLostItsDiskRejoinsWithANamedToken) {
  const std::string token = Init();
  ASSERT_EQ(Join(1, token).exit, 0);
  End(1);
  std::filesystem::remove_all(Folder(1));
  EXPECT_THAT(Join(1, Invite()).said, HasSubstr("NAME_TAKEN"));
  const std::string own = Invite({"gw-2"});
  Result back;
  // The leave message may be lost. The name is then free only once the member is declared dead.
  Eventually(
      [&] {
        back = Join(1, own);
        return back.exit == 0;
      },
      seconds(30));
  EXPECT_EQ(back.exit, 0) << back.said;
  EXPECT_EQ(AliveAt(0), (std::set<std::string>{"gw-1", "gw-2"}));
}

TEST_F(Founding, ARunningNodeFollowsItsAddressAndKeepsItsTagsAndSecrets) {
  const Result founded =
      Shell(0,
            "export KEK=$(head -c 32 /dev/urandom | base64) SOTTO_ENCRYPTION__KEK=env:KEK;"
            "$SOTTO init edge --dir 0 --name gw-1 --tag role=edge;"
            "$SOTTO --config 0/sottod.toml tags set --temporary load=high");
  ASSERT_EQ(founded.exit, 0) << founded.said;
  ASSERT_EQ(Join(1, Invite()).exit, 0);
  for (const int host : {0, 1}) {
    const std::string pid = Get(host, "/v1/status", "data.pid");
    const std::string ip = absl::StrCat("10.77.0.9", host), member = "/v1/members/" + Name(host);
    ASSERT_EQ(Shell(host, "ip addr flush dev eth0; ip addr add " + ip + "/24 dev eth0").exit, 0);
    ASSERT_TRUE(Eventually(
        [&] {
          return Get(1 - host, member).find(ip) != std::string::npos && AliveAt(0).size() == 2 &&
                 AliveAt(1).size() == 2;
        },
        seconds(90)));
    EXPECT_EQ(Get(host, "/v1/status", "data.pid"), pid);
  }
  EXPECT_THAT(Get(1, "/v1/members/gw-1"), HasSubstr(R"({"load":"high","role":"edge"})"));
}

TEST_F(Founding, DualStackAndIpv6OnlyHostsMix) {
  ASSERT_EQ(Shell(0, "ip addr add fd77::1/64 dev eth0 nodad").exit, 0);
  ASSERT_EQ(Shell(1, "ip addr add fd77::2/64 dev eth0 nodad").exit, 0);
  ASSERT_EQ(Shell(2,
                  "ip -4 addr flush dev eth0; ip addr add fd77::3/64 dev eth0 nodad;"
                  "ip addr add fd77::33/64 dev eth0 nodad preferred_lft 0")
                .exit,
            0);
  const std::string token = Init();
  EXPECT_THAT(Join(1, token).said, HasSubstr("listens on 10.77.0.2 (eth0) and [fd77::2] (eth0)"));
  const Result joined = Join(2, token);
  ASSERT_EQ(joined.exit, 0) << joined.said;
  EXPECT_EQ(Get(2, "/v1/status", "data.advertised"), R"(["[fd77::3]:7950"])");
  for (const int host : {0, 1, 2})
    EXPECT_TRUE(Eventually([&] { return AliveAt(host).size() == 3; }, seconds(90)));
}

TEST_F(Founding, TheSameCommandAgainChangesNothing) {
  Init();
  const std::string token = Invite();
  ASSERT_EQ(Join(1, token).exit, 0);
  const std::string files = "cat [01]/sottod.toml [01]/pki/* 0/state/invitations | cksum";
  const std::string before = Shell(0, files).said, pid = Get(1, "/v1/status", "data.pid");
  for (const Result& again :
       {Sotto(0, {"init", "edge", "--dir", Folder(0), "--name", Name(0)}), Join(1, token)}) {
    EXPECT_EQ(again.exit, 0) << again.said;
    EXPECT_THAT(again.said, HasSubstr("Nothing was changed."));
  }
  const std::vector<std::pair<Result, std::string>> refusals = {
      {Sotto(0, {"init", "other", "--dir", Folder(0)}), "names cluster other"},
      {Sotto(1, {"init", "edge", "--dir", Folder(1)}), "did not create the cluster"},
      {Sotto(1, {"join", token, "--dir", Folder(1), "--advertise", "10.9.9.9"}),
       "--advertise is 10.9.9.9:7950, but gossip.advertise is not set"},
  };
  for (const auto& [result, difference] : refusals) {
    EXPECT_EQ(result.exit, 5) << result.said;
    EXPECT_THAT(result.said, testing::AllOf(HasSubstr(difference), HasSubstr("sotto reset")));
  }
  EXPECT_EQ(Shell(0, files).said, before);
  EXPECT_EQ(Get(1, "/v1/status", "data.pid"), pid);
}

TEST_F(Founding, TheTokenIsAcceptedFromManySourcesAndFormats) {
  std::ofstream(folder_.File("token")) << Init();
  int count = 0;
  for (const char* command : {
           "$SOTTO join - < token",
           "$SOTTO join ./token",
           "$SOTTO join \"'$(cat token)'.\"",
           "$SOTTO join $($SOTTO --config 0/sottod.toml invite)",
           "$SOTTO --config 0/sottod.toml invite -o json | $SOTTO join",
           R"(fold -w 30 token | sed 's/^/> /; s/$/\r/; $s/$/\nRegards/' | $SOTTO join)",
           "iconv -t UTF-16 token > wide; $SOTTO join --token-file wide",
       }) {
    ++count;
    const Result joined =
        Shell(1, absl::StrCat(command, " --no-start --dir h", count, " --name h", count));
    EXPECT_EQ(joined.exit, 0) << command << '\n' << joined.said;
  }
  const std::string part = ReadFile(folder_.File("token")).substr(0, 50);
  const Result cut = Sotto(1, {"join", "\"" + part + "\".", "--dir", Folder(1)});
  EXPECT_THAT(cut.said, HasSubstr("TOKEN_INCOMPLETE"));
  EXPECT_THAT(cut.said, testing::Not(HasSubstr(part.substr(10))));
}

TEST_F(Founding, InitTakesAnAdvertisedAddressADatabaseAndAPipedPassword) {
  const std::string init = "$SOTTO init edge --dir 0 --name gw-1 --no-start ";
  const Result down = Shell(
      0,
      "echo secret | " + init +
          "--store 'postgres://sotto@127.0.0.1/keys?sslmode=disable' --password-file /dev/stdin");
  EXPECT_THAT(down.said, HasSubstr("error DB_"));
  EXPECT_EQ(ReadFile(Folder(0) + "/store.password"), "secret\n");
  const Result founded =
      Shell(0, init + "--bind eth0:8000 --advertise 10.9.9.9 --store sqlite:db/keys.db");
  ASSERT_EQ(founded.exit, 0) << founded.said;
  EXPECT_THAT(ReadFile(Folder(0) + "/sottod.toml"), HasSubstr("\nadvertise = \"10.9.9.9:8000\""));
  EXPECT_TRUE(std::filesystem::exists(folder_.File("db/keys.db")));
}

}  // namespace
}  // namespace sotto
