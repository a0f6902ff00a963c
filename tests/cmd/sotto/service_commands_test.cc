// sotto state, sotto services and sotto owner, against real daemons and against a fake one.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <csignal>
#include <fstream>
#include <string>
#include <utility>
#include <vector>

#include "gossip/server/api/json_text.h"
#include "tests/cmd/sotto/fake_daemon.h"
#include "tests/gossip/server/api/api_schema.h"
#include "tests/support/daemon_cluster.h"
#include "tests/support/status_matchers.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;
using Words = std::vector<std::string>;

testing::RunResult RunAt(const std::string& socket, Words words,
                         const testing::RunOptions& options = {}) {
  words.insert(words.begin(), {"--target", "unix:" + socket});
  return testing::RunSotto(words, options);
}

TEST(ServiceCommands, ExplainAnOlderDaemon) {
  const TempDir dir;
  testing::FakeDaemon daemon(dir.File("s"));
  const std::pair<const char*, Words> calls[] = {
      {"GET /v1/state", {"state"}},
      {"GET /v1/state/stream", {"state", "watch"}},
      {"POST /v1/issuers/remove", {"issuer", "remove"}},
      {"POST /v1/services/drain", {"services", "drain", "web"}}};
  for (const auto& [call, words] : calls) {
    daemon.Answer(call, R"({"status":404,"code":"API_UNKNOWN_CALL","detail":"no route"})", 404);
    const testing::RunResult result = RunAt(dir.File("s"), words);
    EXPECT_EQ(result.exit, 1);
    EXPECT_THAT(result.err, HasSubstr("DAEMON_TOO_OLD"));
  }
}

TEST(ServiceCommands, WatchPrintsOnlyTheDifferencesAfterAReconnect) {
  const TempDir dir;
  testing::FakeDaemon daemon(dir.File("s"));
  const auto snapshot = [](const std::string& values) {
    return "event: snapshot\ndata: {\"data\":[{\"member\":\"a\",\"values\":" + values + "}]}\n\n";
  };
  daemon.AnswerStream("GET /v1/state/stream",
                      {snapshot(R"({"same":"1","gone":"2"})"),
                       "event: change\ndata: {\"member\":\"a\",\"set\":{\"k\":\"\\u001b\"}}\n\n"});
  daemon.AnswerStream("GET /v1/state/stream", {snapshot(R"({"same":"1","k":"new"})")}, true);
  EXPECT_EQ(RunAt(dir.File("s"), {"state", "watch", "-c", "5"}).out,
            "a set gone = 2\na set same = 1\na set k = \\x1b\na unset gone\na set k = new\n");
}

class ServiceDaemons : public DaemonTest {
 protected:
  void SetUp() override {
    MakeLab({.relay = false});
    StartNodes(2);
    for (const int node : All()) ASSERT_TRUE(Shows(node, {"services"}, "No services"));
  }

  testing::RunResult Sotto(int node, const Words& words, const testing::RunOptions& options = {}) {
    return RunAt(lab_->File(node, "admin.sock"), words, options);
  }
  bool Shows(int node, const Words& words, const std::string& text) {
    return Eventually([&] { return Sotto(node, words).out.find(text) != std::string::npos; },
                      Seconds(60));
  }
  void ExpectRefusal(const Words& words, const std::string& code) {
    const testing::RunResult result = Sotto(0, words);
    EXPECT_NE(result.exit, 0);
    EXPECT_THAT(result.err, HasSubstr(code));
  }
};

TEST_F(ServiceDaemons, StateReachesOtherMembersAndSurvivesACrash) {
  const std::string bytes("\x1b[2J\0\xff", 6);
  ASSERT_EQ(Sotto(0, {"state", "set", "raw", "-", "--if-version", "0"}, {.in = bytes}).exit, 0);
  ExpectRefusal({"state", "unset", "raw", "--if-version", "0"}, "STATE_VERSION_CONFLICT");
  ExpectRefusal({"state", "set", "_sotto/service/x", "1"}, "STATE_KEY_RESERVED");
  ExpectRefusal({"state", "set", "big", std::string(16 * 1024 + 1, 'x')}, "STATE_TOO_LARGE");
  ExpectRefusal({"state", "get", "big"}, "STATE_KEY_UNKNOWN");
  ASSERT_EQ(Sotto(0, {"state", "set", "list", "[1,2]"}).exit, 0);
  lab_->Kill(0);
  SOTTO_ASSERT_OK(lab_->Start(0));
  ASSERT_TRUE(Shows(0, {"state", "get", "list"}, "[1,2]"));
  const Words get = {"state", "get", "raw", "--member", lab_->name(0)};
  ASSERT_TRUE(Shows(1, get, bytes));
  EXPECT_EQ(Sotto(1, get, {.out_is_terminal = true}).out, "\\x1b[2J\\x00\\xff\n");
  EXPECT_THAT(Sotto(1, {"state"}).out, Not(HasSubstr("\x1b")));
  EXPECT_EQ(CheckAnswer(Sotto(1, {"state", "-o", "json"}).out), "");

  Words events;
  api::ApiClient::StreamHandler handler;
  handler.on_event = [&](const api::StreamEvent& event) {
    events.push_back(event.event + " " + event.data);
    return events.size() == 1 && Sotto(0, {"state", "unset", "list", "raw"}).exit == 0;
  };
  SOTTO_ASSERT_OK(lab_->Client(0).Watch(api::kGetStateStream, {.prefix = "li"}, handler));
  ASSERT_EQ(events.size(), 2u);
  EXPECT_THAT(events[0], HasSubstr(R"("values":{"list":"[1,2]"})"));
  EXPECT_THAT(events[1], HasSubstr(R"("unset":["list"])"));
}

TEST_F(ServiceDaemons, ServicesFollowReportsDrainsReloadsAndRestarts) {
  const Words owner = {"owner", "customer-17", "--service", "web"};
  ASSERT_EQ(Sotto(0, {"services", "add", "web", "8080", "--ttl", "1h", "--label", "a=b"}).exit, 0);
  ASSERT_TRUE(Shows(1, {"services", "web"}, "starting"));
  ExpectRefusal(owner, "TOO_FEW_INSTANCES");
  EXPECT_EQ(CheckAnswer(Sotto(0, {"services", "pass", "web", "-o", "json"}).out), "");
  ASSERT_TRUE(Shows(1, owner, ":8080"));
  for (const char* path : {"/v1/services", "/v1/services/local", "/v1/owner?service=web&key=k"}) {
    EXPECT_EQ(CheckAnswer(api::JsonLine(lab_->Get(0, path).value_or(boost::json::object()))), "");
  }
  EXPECT_THAT(lab_->Post(0, "/v1/services",
                         boost::json::parse(R"({"name":"x","port":1,"check":{"run":["/a"]}})")),
              HasCode("API_BAD_REQUEST"));

  std::ofstream(lab_->File(0, "sottod.toml"), std::ios::app)
      << "\n[[service]]\nname = 'db'\nport = 5432\ncheck = { interval = '100ms', run = "
         "['/bin/sh', '-c', 'echo private >&2; exit 1'] }\n";
  EXPECT_THAT(Sotto(0, {"reload"}).out, HasSubstr("service"));
  ASSERT_TRUE(Shows(1, {"services", "db"}, "exit_status"));
  EXPECT_THAT(Sotto(0, {"services", "local", "-o", "tsv"}).out, HasSubstr("private"));
  EXPECT_THAT(Sotto(0, {"services", "local"}).out, HasSubstr("/bin/sh -c 'echo private"));
  EXPECT_THAT(Sotto(1, {"services", "-o", "json"}).out, Not(HasSubstr("private")));
  const std::string status = Sotto(0, {"status", "-o", "json"}).out;
  EXPECT_THAT(status, HasSubstr("SERVICE_FAILING"));
  EXPECT_THAT(status, Not(HasSubstr("private")));

  ASSERT_EQ(Sotto(0, {"services", "drain", "db"}).exit, 0);
  lab_->process(0)->Signal(SIGUSR1);
  ASSERT_EQ(lab_->process(0)->Wait(Seconds(30)), 0);
  SOTTO_ASSERT_OK(lab_->Start(0));
  ASSERT_TRUE(Shows(0, {"services"}, "2 instances, 1 served"));
  EXPECT_THAT(Sotto(0, {"services", "db"}).out, HasSubstr("draining"));

  std::vector<size_t> sizes;
  api::ApiClient::StreamHandler handler;
  handler.on_event = [&](const api::StreamEvent& event) {
    sizes.push_back(api::DataOf(boost::json::parse(event.data)).as_array().size());
    return sizes.size() == 1 && Sotto(0, {"services", "rm", "web"}).exit == 0;
  };
  SOTTO_ASSERT_OK(lab_->Client(0).Watch(api::kGetServicesStream, {.name = "web"}, handler));
  EXPECT_THAT(sizes, ::testing::ElementsAre(1, 0));
}

TEST_F(ServiceDaemons, ExplainAnUnknownMemberAndALinkLocalAddress) {
  const testing::RunResult listed = Sotto(0, {"state", "ls", "--member", "nope"});
  EXPECT_THAT(listed.out + listed.err, HasSubstr("No live member named \"nope\""));
  EXPECT_THAT(Sotto(0, {"services", "add", "web", "80", "--address", "fe80::1"}).err,
              HasSubstr("link-local"));
}

TEST_F(ServiceDaemons, ANodeInANameConflictRefusesReadsAndWrites) {
  const auto twin = lab_->AddNode({.name = lab_->name(1)});
  SOTTO_ASSERT_OK(twin);
  SOTTO_ASSERT_OK(lab_->Start(*twin));
  ASSERT_TRUE(Shows(*twin, {"status"}, "NAME_CONFLICT"));
  for (const char* path : {"/v1/state", "/v1/state/stream", "/v1/services", "/v1/services/stream",
                           "/v1/owner?service=web&key=k"}) {
    const absl::Status status = lab_->Get(*twin, path).status();
    EXPECT_THAT(status, HasCode("NAME_CONFLICT")) << path;
    EXPECT_THAT(status, HasKind(absl::StatusCode::kUnavailable)) << path;
  }
  for (const Words& words : {Words{"state", "set", "a", "b"}, Words{"services", "add", "a", "1"}}) {
    EXPECT_THAT(Sotto(*twin, words).err, HasSubstr("NAME_CONFLICT"));
  }
  EXPECT_EQ(Sotto(*twin, {"services", "local"}).exit, 0);
}

TEST_F(ServiceDaemons, ANodeThatHasNotFetchedTheStateRefusesToAnswer) {
  lab_->Kill(0);
  lab_->Kill(1);
  SOTTO_ASSERT_OK(lab_->Start(0));
  ASSERT_TRUE(Shows(0, {"tags"}, "no tags"));
  for (const char* path : {"/v1/state", "/v1/state/stream", "/v1/services", "/v1/services/stream",
                           "/v1/owner?service=web&key=k"}) {
    const absl::Status status = lab_->Get(0, path).status();
    EXPECT_THAT(status, HasCode("STATE_NOT_READY")) << path;
    EXPECT_THAT(status, HasKind(absl::StatusCode::kUnavailable)) << path;
  }
}

}  // namespace
}  // namespace sotto
