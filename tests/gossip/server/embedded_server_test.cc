// sotto::Server in this process, operated through its admin socket.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/wait.h>

#include <atomic>
#include <csignal>
#include <cstddef>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <iterator>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/agent/agent_admin.h"
#include "gossip/agent/agent_internals.h"
#include "gossip/base/descriptor.h"
#include "gossip/node/roster_minority.h"
#include "gossip/server/advice.h"
#include "gossip/server/config/http_bind.h"
#include "gossip/server/http/http_listener.h"
#include "sotto/cluster.h"
#include "sotto/server.h"
#include "sotto/store.h"
#include "store/files/state_directory.h"
#include "tests/support/daemon_cluster.h"
#include "tests/support/in_child.h"
#include "tests/support/raw_sqlite.h"
#include "tests/support/status_matchers.h"
#include "tests/support/test_pki.h"
#include "tests/support/unix_http.h"

namespace sotto {
namespace {

using testing::HasSubstr;
using testing::Not;

std::ptrdiff_t CountEntries(const char* directory) {
  return std::distance(std::filesystem::directory_iterator(directory), {});
}

std::string RequestText(const std::string& target, const std::string& body) {
  return absl::StrCat(body.empty() ? "GET " : "POST ", target,
                      " HTTP/1.1\r\nHost: sotto\r\nContent-Length: ", body.size(), "\r\n\r\n",
                      body);
}

class EmbeddedServer : public DaemonTest {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(MakeLab({.relay = false}));
    SOTTO_ASSERT_OK(lab_->AddNode({.name = "app", .tags = {{"zone", "a"}}}));
    options_.config_file = lab_->File(0, "sottod.toml");
  }

  // Stops a running server first.
  absl::Status Start() {
    server_.reset();
    auto server = Server::Start(options_);
    if (server.ok()) server_ = std::move(*server);
    return server.status();
  }

  void WriteDropIn(const std::string& text) {
    std::filesystem::create_directory(lab_->File(0, "conf.d"));
    std::ofstream(lab_->File(0, "conf.d/test.toml")) << text;
  }

  Node& node() { return server_->agent().node(); }
  std::string AdminPath() const { return lab_->File(0, "admin.sock"); }
  std::string Get(const std::string& target) { return UnixHttp(AdminPath()).Get(target).body; }
  HttpReply Post(const std::string& target, const std::string& body = "{}") {
    return UnixHttp(AdminPath()).Post(target, body);
  }
  void Command(const std::string& target, const std::string& body = "{}") {
    const HttpReply reply = Post(target, body);
    EXPECT_EQ(reply.status, 200) << target << ": " << reply.body;
  }

  // The tags that the node announces.
  std::string Tags() {
    EXPECT_TRUE(Eventually([&] { return node().View()->standing.announced; }));
    std::string text;
    const auto view = node().View();
    for (const Tag& tag : view->members.front().claims->tags) {
      absl::StrAppend(&text, text.empty() ? "" : " ", tag.key, "=", tag.value);
    }
    return text;
  }

  // The status that the node publishes for the instance.
  std::string StatusOf(const std::string& id) {
    const ClusterStateRef state = node().State();
    const StateDocument* const own = state->StateOf("app");
    if (own == nullptr || !own->entries->contains(ServiceKey(id))) return "absent";
    const auto record = DecodeServiceRecord(id, own->entries->at(ServiceKey(id)));
    return record ? std::string(ToString(record->status)) : "invalid";
  }

  std::string Ask(const std::string& name) {
    UnixHttp client(AdminPath());
    client.Send(RequestText("/v1/query", absl::StrCat(R"({"timeout_s":60,"name":")", name, "\"}")));
    EXPECT_TRUE(client.WaitFor("event: summary")) << client.input();
    return client.input();
  }

  std::atomic<int> calls_{0};
  ServerOptions options_;
  std::unique_ptr<Server> server_;
};

TEST_F(EmbeddedServer, TheProgramAndTheOperatorKeepTheirTags) {
  options_.configure_node = [](NodeOptions& own) { own.tags = {{"build", "1"}}; };
  SOTTO_ASSERT_OK(Start());
  Command("/v1/tags", R"({"set":{"rack":"7"},"persist":true})");
  EXPECT_EQ(Tags(), "build=1 rack=7 zone=a");
  SOTTO_ASSERT_OK(node().SetTags({{"role", "cache"}, {"rack", "0"}}));
  EXPECT_EQ(Tags(), "rack=7 role=cache zone=a");
  EXPECT_THAT(Get("/v1/tags"), HasSubstr("cache"));

  EXPECT_THAT(Post("/v1/tags", R"({"unset":["role"]})").body, HasSubstr("TAGS_INVALID"));
  EXPECT_THAT(node().SetTags({{"a b", "c"}}), HasCode("TAGS_INVALID"));
  Command("/v1/tags", R"({"unset":["rack"]})");
  EXPECT_EQ(Tags(), "rack=0 role=cache zone=a");

  WriteDropIn("[node]\ntags = { zone = \"b\" }\n");
  SOTTO_ASSERT_OK(server_->Reload());
  EXPECT_EQ(Tags(), "rack=7 role=cache zone=b");
  SOTTO_ASSERT_OK(Start());
  EXPECT_EQ(Tags(), "build=1 rack=7 zone=b");

  // `sotto tags unset` sends these two requests.
  for (const char* set : {R"({"set":{"build":"2"},"persist":true})", R"({"set":{"build":"2"}})"}) {
    Command("/v1/tags", set);
    Command("/v1/tags", R"({"unset":["build"]})");
    Command("/v1/tags", R"({"unset":["build"],"persist":true})");
  }
  EXPECT_THAT(Post("/v1/tags", R"({"unset":["build"],"persist":true})").body,
              HasSubstr("TAGS_INVALID"));
  SOTTO_ASSERT_OK(Start());
  EXPECT_EQ(Tags(), "build=1 rack=7 zone=b");
}

TEST_F(EmbeddedServer, StartsWithAnExpiredHttpsCertificateAndReportsIt) {
  const PemPair pair = TestPki("web", 1'000'000'000).Make({.is_ca = true});
  const std::string file = lab_->File(0, "web.pem");
  std::ofstream(file) << pair.certificate_pem << pair.key_pem;
  std::filesystem::permissions(file, std::filesystem::perms::owner_read);
  options_.overrides = {"http.bind=" + lab_->IpOf(0) + ":7951", "http.tls.cert=" + file,
                        "http.tls.key=" + file};
  SOTTO_ASSERT_OK(Start());
  EXPECT_THAT(Get("/v1/status"), HasSubstr("HTTPS_CERT_EXPIRES"));
  EXPECT_THAT(server_->Metrics(), HasSubstr("\nsotto_https_cert_expiry_timestamp_seconds 100"));
}

TEST_F(EmbeddedServer, DoesNotWaitForACompanyCertificate) {
  options_.overrides = {"sync.tls.members=dns:{name}.corp.example",
                        "sync.tls.cert=" + lab_->File(0, "missing.crt")};
  const auto before = std::chrono::steady_clock::now();
  EXPECT_THAT(Start(), HasCode("FILE_MISSING"));
  EXPECT_LT(std::chrono::steady_clock::now() - before, std::chrono::seconds(45));
}

TEST_F(EmbeddedServer, TheProgramAndTheOperatorKeepTheirStateAndInstances) {
  SOTTO_ASSERT_OK(Start());
  Command("/v1/state", R"({"set":{"by-operator":"1"}})");
  Command("/v1/services", R"({"name":"db","port":5432})");
  SOTTO_ASSERT_OK(
      node().UpdateState({.set = {{"by-program", "2"}}, .offer = {{.name = "web", .port = 80}}}));
  EXPECT_THAT(Get("/v1/services/local"), HasSubstr(R"("source":"program")"));

  EXPECT_THAT(node().Withdraw("db"), HasCode("SERVICE_IN_CONFIG"));
  EXPECT_THAT(node().Offer({.name = "db", .port = 1}), HasCode("SERVICE_IN_CONFIG"));
  EXPECT_THAT(node().Offer({.name = "not valid", .port = 1}), HasCode("SERVICE_INVALID"));
  EXPECT_THAT(Get("/v1/services/local"), Not(HasSubstr("not valid")));
  EXPECT_THAT(Post("/v1/services/remove", R"({"id":"web"})").body, HasSubstr("SERVICE_IN_CONFIG"));
  WriteDropIn("[[service]]\nname = \"web\"\nport = 81\n");
  EXPECT_THAT(server_->Reload(), HasCode("SERVICE_IN_CONFIG"));
  WriteDropIn("[[service]]\nname = \"other\"\nport = 81\n");
  Command("/v1/reload");
  for (const char* id : {"db", "web", "other"}) EXPECT_EQ(StatusOf(id), "passing") << id;

  SOTTO_ASSERT_OK(Start());
  EXPECT_EQ(StatusOf("db"), "passing");
  EXPECT_EQ(StatusOf("web"), "absent");
  const ClusterStateRef state = node().State();
  EXPECT_EQ(SelectStateKeys(*state->StateOf("app")->entries),
            (StateEntries{{"by-operator", "1"}, {"by-program", "2"}}));
}

TEST_F(EmbeddedServer, TheClusterInterfaceKeepsTheOperatorsTagsAndInstances) {
  SOTTO_ASSERT_OK(Start());
  Command("/v1/services", R"({"name":"db","port":5432})");
  Cluster& cluster = server_->agent().cluster();
  SOTTO_ASSERT_OK(cluster.SetTags({{"role", "cache"}}));
  EXPECT_EQ(Tags(), "role=cache zone=a");
  SOTTO_ASSERT_OK(cluster.Offer({.name = "web", .port = 80}));
  EXPECT_THAT(Get("/v1/services/local"), HasSubstr(R"("source":"program")"));
  EXPECT_THAT(cluster.Withdraw("db"), HasCode("SERVICE_IN_CONFIG"));
}

TEST_F(EmbeddedServer, AHostDrainCoversTheProgramsInstances) {
  options_.configure_node = [](NodeOptions& own) { own.services = {{.name = "web", .port = 80}}; };
  SOTTO_ASSERT_OK(Start());
  Command("/v1/services", R"({"name":"db","port":5432})");
  Command("/v1/host/drain");
  EXPECT_EQ(StatusOf("web"), "draining");
  SOTTO_ASSERT_OK(Start());
  SOTTO_ASSERT_OK(node().Offer({.name = "new", .port = 81, .status = ServiceStatus::kFailing}));
  for (const char* id : {"db", "web", "new"}) EXPECT_EQ(StatusOf(id), "draining") << id;
  Command("/v1/host/undrain");
  EXPECT_EQ(StatusOf("web"), "passing");
  EXPECT_EQ(StatusOf("new"), "failing");
}

TEST_F(EmbeddedServer, NeitherSideEndsTheOthersDrain) {
  Service web{.name = "web", .port = 80};
  SOTTO_ASSERT_OK(Start());
  SOTTO_ASSERT_OK(node().Offer(web));
  Command("/v1/services/drain", R"({"id":"web"})");
  SOTTO_ASSERT_OK(node().UpdateState({.offer = {web}, .withdraw = {"web"}}));
  EXPECT_EQ(StatusOf("web"), "draining");
  SOTTO_ASSERT_OK(node().Withdraw("web"));
  EXPECT_EQ(StatusOf("web"), "absent");
  SOTTO_ASSERT_OK(Start());
  SOTTO_ASSERT_OK(node().Offer(web));
  EXPECT_EQ(StatusOf("web"), "draining");

  web.status = ServiceStatus::kDraining;
  SOTTO_ASSERT_OK(node().Offer(web));
  Command("/v1/services/undrain", R"({"id":"web"})");
  EXPECT_EQ(StatusOf("web"), "draining");
  SOTTO_ASSERT_OK(Start());
  SOTTO_ASSERT_OK(node().Offer({.name = "web", .port = 80}));
  EXPECT_EQ(StatusOf("web"), "passing");
}

TEST_F(EmbeddedServer, CallbacksRunBesideTheHandlersAndTheHistory) {
  WriteDropIn("[[handler]]\non = [\"query:disk\"]\nrun = [\"/bin/echo\", \"from-handler\"]\n");
  options_.on_query = [](Agent& agent, const ReceivedQuery& query) {
    if (query.name == "load") agent.node().Answer(query.id, "from-program").IgnoreError();
  };
  options_.on_user_event = [this](Agent&, const UserEvent&) { ++calls_; };
  options_.on_event = [](Agent& agent, const Event& event, const NodeView&) {
    agent.node().Offer({.name = "saw-" + event.member, .port = 1}).IgnoreError();
  };
  SOTTO_ASSERT_OK(Start());
  SOTTO_ASSERT_OK(lab_->AddNode({.name = "peer"}));
  SOTTO_ASSERT_OK(lab_->Start(1));
  ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30)));
  EXPECT_TRUE(Eventually([&] { return StatusOf("saw-peer") == "passing"; }));
  EXPECT_THAT(Ask("load"), HasSubstr("from-program"));
  EXPECT_THAT(Ask("disk"), HasSubstr("from-handler"));
  Command("/v1/event", R"({"name":"deploy"})");
  EXPECT_TRUE(Eventually([&] { return calls_ == 1; }));
  EXPECT_THAT(Get("/v1/events"), HasSubstr("deploy"));
  // On a busy machine, the peer can be suspect for a moment.
  EXPECT_TRUE(Eventually([&] {
    return ::testing::Value(server_->Metrics(), HasSubstr("sotto_members{state=\"alive\"} 2\n"));
  }));

  SOTTO_ASSERT_OK(server_->Leave(Seconds(30)));
  EXPECT_TRUE(Eventually([&] { return lab_->StatesAt(1)["app"] == "left"; }));
}

TEST_F(EmbeddedServer, TheFirstWatchGetsEarlierEventsUnlessTheProgramHasACallback) {
  for (const bool has_callback : {false, true}) {
    if (has_callback) options_.on_user_event = [](Agent&, const UserEvent&) {};
    SOTTO_ASSERT_OK(Start());
    ASSERT_TRUE(Eventually([&] { return node().SendEvent("earlier", "").ok(); }));
    ASSERT_TRUE(Eventually([&] { return Get("/v1/events").find("earlier") != std::string::npos; }));
    std::atomic<int> earlier{0}, later{0};
    const auto watch = server_->agent().cluster().Watch([&](const WatchItem& item) {
      const auto* event = std::get_if<UserEvent>(&item.body);
      earlier += event != nullptr && event->name == "earlier";
      later += event != nullptr && event->name == "later";
    });
    SOTTO_ASSERT_OK(node().SendEvent("later", ""));
    ASSERT_TRUE(Eventually([&] { return later == 1; }));
    EXPECT_EQ(earlier, has_callback ? 0 : 1);
  }
}

TEST_F(EmbeddedServer, ARestartKeepsTheMinority) {
  SOTTO_ASSERT_OK(Start());
  for (const int peer : {1, 2}) {
    SOTTO_ASSERT_OK(lab_->AddNode({}));
    SOTTO_ASSERT_OK(lab_->Start(peer));
  }
  ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30)));
  server_.reset();
  for (const int peer : {1, 2}) lab_->Kill(peer);
  options_.on_event = [this](Agent&, const Event& event, const NodeView&) {
    calls_ += event.kind == EventKind::kMinority;
  };
  SOTTO_ASSERT_OK(Start());
  ASSERT_TRUE(Eventually([&] { return calls_ == 1; }, Seconds(60)));
  EXPECT_TRUE(node().View()->standing.minority);

  // The roster now lists the peers as dead, so the node does not wait for them.
  SOTTO_ASSERT_OK(Start());
  EXPECT_TRUE(node().View()->standing.minority);
  EXPECT_FALSE(IsProtocolMinority(*node().View()));
  EXPECT_THAT(Get("/v1/status"), HasSubstr("2 of the 3 known members as dead"));

  SOTTO_ASSERT_OK(lab_->Start(1));
  EXPECT_TRUE(Eventually([&] { return !node().View()->standing.minority; }, Seconds(60)));
  EXPECT_THAT(Get("/v1/status"), Not(HasSubstr("known members as dead")));
  EXPECT_EQ(calls_, 1) << "the second restart repeated the event";
}

TEST_F(EmbeddedServer, OnlyAQueryThatNobodyHandlesGetsAnEmptyAnswer) {
  SOTTO_ASSERT_OK(Start());
  ASSERT_TRUE(Eventually([&] { return node().View()->standing.announced; }));
  EXPECT_THAT(Ask("load"), HasSubstr(R"("payload":"")"));
  const auto answer = [this](const WatchItem& item) {
    const auto* query = std::get_if<ReceivedQuery>(&item.body);
    if (query != nullptr) node().Answer(query->id, "from-watch").IgnoreError();
  };
  const auto watch = node().Watch(answer, {.answers_queries = true});
  EXPECT_THAT(Ask("load"), HasSubstr("from-watch"));
}

TEST_F(EmbeddedServer, TheProgramsQueriesReachNoResponder) {
  SOTTO_ASSERT_OK(Start());
  ASSERT_TRUE(Eventually([&] { return node().View()->standing.announced; }));
  UnixHttp responder(AdminPath());
  responder.Send(RequestText("/v1/responders", R"({"names":["load","last"]})"));
  ASSERT_TRUE(responder.WaitFor("event: open"));
  const auto answer = [this](const WatchItem& item) {
    const auto* query = std::get_if<ReceivedQuery>(&item.body);
    if (query != nullptr) node().Answer(query->id, "from-watch").IgnoreError();
  };
  auto watch = node().Watch(answer, {.answers_queries = true});
  UnixHttp later(AdminPath());
  later.Send(RequestText("/v1/responders", R"({"names":["load"]})"));
  ASSERT_TRUE(later.WaitFor("event: open"));
  EXPECT_THAT(Ask("load"), HasSubstr("from-watch"));
  ASSERT_TRUE(Eventually([&] { return Get("/v1/events").find("load") != std::string::npos; }));

  watch.reset();
  SOTTO_ASSERT_OK(node().Query({.name = "last", .timeout = Seconds(60)}, nullptr, nullptr));
  ASSERT_TRUE(responder.WaitFor(R"("name":"last")"));
  EXPECT_EQ(responder.input().find(R"("name":"load")"), std::string::npos);
}

TEST_F(EmbeddedServer, TheOperatorsLeaveCallsTheProgram) {
  options_.on_left = [this] { ++calls_; };
  SOTTO_ASSERT_OK(Start());
  Command("/v1/leave");
  EXPECT_TRUE(Eventually([&] { return calls_ == 1; }));
  EXPECT_TRUE(node().View()->standing.left);
  SOTTO_ASSERT_OK(server_->Leave(Seconds(30)));
}

TEST_F(EmbeddedServer, ItLogsToTheSinkAndTheFileButPrintsNothing) {
  options_.log = [this](const LogRecord& record) { calls_ += record.event == "ready" ? 1 : 0; };
  testing::internal::CaptureStderr();
  EXPECT_THAT(Start(), IsOk());
  options_.overrides = {"log.file=" + lab_->File(0, "log")};
  EXPECT_THAT(Start(), IsOk());
  options_.overrides = {"log.level=error"};
  EXPECT_THAT(Start(), IsOk());
  EXPECT_EQ(testing::internal::GetCapturedStderr(), "");
  EXPECT_EQ(calls_, 2);
  EXPECT_TRUE(WaitLogged(0, "stopped"));
}

TEST_F(EmbeddedServer, ABadConfigurationReturnsWhatSottodPrints) {
  const std::map<std::string, std::string> cases = {
      {"CONFIG_SYNTAX", "[node\n"},
      {"CONFIG_UNKNOWN_KEY", "[log]\nlevl = \"info\"\n"},
      {"FILE_MISSING", "[sync.tls]\nca = \"none.crt\"\n"}};
  for (const auto& [code, text] : cases) {
    WriteDropIn(text);
    const absl::Status status = Start();
    ASSERT_THAT(status, HasCode(code));
    SOTTO_ASSERT_OK(lab_->Start(0));
    ASSERT_TRUE(Eventually([&] { return !lab_->process(0)->Running(); }));
    EXPECT_THAT(lab_->LogOf(0), HasSubstr(std::string(status.message())));
  }
  EXPECT_THAT(Server::Start({}), HasCode("OPTIONS_INVALID"));
}

TEST_F(EmbeddedServer, TheStatusReportsWhatTheStartLeftOut) {
  WriteDropIn("[[service]]\nname = \"web\"\nport = 81\n");
  options_.configure_node = [](NodeOptions& own) { own.services = {{.name = "web", .port = 80}}; };
  options_.overrides = {"dns.bind=" + lab_->IpOf(0) + ":7953"};
  SOTTO_ASSERT_OK(Start());
  EXPECT_THAT(Get("/v1/status"), HasSubstr("SERVICE_NOT_PUBLISHED"));
  EXPECT_THAT(Get("/v1/status"), HasSubstr("CONFIG_CONTRADICTION"));
}

TEST_F(EmbeddedServer, AFailedStartReleasesItsSockets) {
  options_.overrides = {"http.bind=" + lab_->IpOf(0) + ":7951"};
  options_.configure_node = [](NodeOptions& own) { own.services = {{.name = "not valid"}}; };
  EXPECT_THAT(Start(), HasCode("SERVICE_INVALID"));
  options_.configure_node = nullptr;
  EXPECT_THAT(Start(), IsOk());
}

TEST_F(EmbeddedServer, ARefusedSecondStartKeepsTheMark) {
  const StateDirectory directory(lab_->File(0, "state"));
  SOTTO_ASSERT_OK(Start());
  SOTTO_ASSERT_OK(lab_->Start(0));
  ASSERT_TRUE(Eventually([&] { return !lab_->process(0)->Running(); }));
  server_.reset();
  EXPECT_TRUE(directory.IsEmbedded());
  SOTTO_ASSERT_OK(lab_->Start(0));
  ASSERT_TRUE(lab_->WaitAgree({0}, {0}, Seconds(30)));
  EXPECT_THAT(Start(), HasCode("ADMIN_SOCKET_IN_USE"));
  EXPECT_FALSE(directory.IsEmbedded());
}

TEST_F(EmbeddedServer, AForkedChildLeavesTheParentsServerAlone) {
  options_.overrides = {"http.bind=" + lab_->IpOf(0) + ":7951"};
  SOTTO_ASSERT_OK(Start());
  EXPECT_TRUE(PassesInChild([&] {
    EXPECT_THAT(server_->Reload(), HasCode("NODE_NOT_READY"));
    EXPECT_THAT(node().SetTags({}), HasCode("NODE_NOT_READY"));
    server_.reset();
  }));
  Command("/v1/reload");
  WithIdleChild([&] { EXPECT_THAT(Start(), IsOk()); });
}

TEST_F(EmbeddedServer, ReadyHasTheAnswerOfReadyz) {
  options_.overrides = {"gossip.join=" + lab_->IpOf(0) + ":1"};
  SOTTO_ASSERT_OK(Start());
  EXPECT_THAT(server_->Ready(), HasCode("NODE_NOT_READY"));
  EXPECT_TRUE(absl::IsDeadlineExceeded(server_->WaitReady(std::chrono::milliseconds(30))));
  EXPECT_FALSE(server_->WaitForStop({}));
  EXPECT_EQ(raise(SIGTERM), 0);
  EXPECT_TRUE(absl::IsCancelled(server_->WaitReady(std::chrono::milliseconds::max())));
  options_.overrides = {"gossip.join="};
  SOTTO_ASSERT_OK(Start());
  SOTTO_ASSERT_OK(server_->WaitReady(std::chrono::minutes(1)));
  EXPECT_TRUE(node().State()->ready());
  EXPECT_FALSE(server_->WaitForStop({}));
  Command("/v1/leave");
  EXPECT_TRUE(server_->WaitForStop(std::chrono::minutes(1)));
  EXPECT_THAT(server_->WaitReady(std::chrono::milliseconds::max()), HasCode("NODE_NOT_READY"));
}

TEST_F(EmbeddedServer, WaitForStopSeesSignalsThatOtherThreadsReceived) {
  options_.handle_signals = true;
  SOTTO_ASSERT_OK(Start());
  WriteDropIn("[node]\ntags = { zone = \"b\" }\n");
  std::async(std::launch::async, [] { return raise(SIGHUP); }).get();
  EXPECT_FALSE(server_->WaitForStop({}));
  EXPECT_EQ(Tags(), "zone=b");

  auto stopped = std::async(std::launch::async, [this] { return server_->WaitForStop(); });
  for (int i = 0; i < 2; ++i) EXPECT_EQ(raise(SIGTERM), 0);
  EXPECT_TRUE(stopped.get());
  EXPECT_TRUE(server_->WaitForStop({}));
  server_.reset();
  EXPECT_EQ(std::signal(SIGTERM, SIG_DFL), SIG_DFL);
}

TEST_F(EmbeddedServer, AStopSignalInAForkedChildStopsOnlyTheChild) {
#ifdef ABSL_HAVE_THREAD_SANITIZER
  GTEST_SKIP() << "ThreadSanitizer runs no signal handler in the child of a process with threads";
#endif
  options_.handle_signals = true;
  SOTTO_ASSERT_OK(Start());
  const pid_t child = fork();
  if (child == 0) _exit(server_->WaitForStop() ? raise(SIGTERM) : 1);
  int status = 0;
  ASSERT_EQ(waitpid(child, &status, 0), child);
  EXPECT_TRUE(WIFSIGNALED(status) && WTERMSIG(status) == SIGTERM);
  EXPECT_FALSE(server_->WaitForStop(std::chrono::milliseconds(10)));
}

TEST_F(EmbeddedServer, ASignalWhileTheConfigurationLoadsIsKept) {
  options_.handle_signals = true;
  options_.log = [this](const LogRecord& record) {
    if (record.event == "config_note" && calls_++ == 0) static_cast<void>(raise(SIGTERM));
  };
  SOTTO_ASSERT_OK(Start());
  ASSERT_GT(calls_, 0) << "the loopback address causes a note";
  EXPECT_TRUE(server_->WaitForStop({}));
}

TEST_F(EmbeddedServer, AFailedStartPassesAStopSignalToTheProgram) {
  static std::atomic<bool> is_signaled{false};
  const auto previous = std::signal(SIGTERM, [](int) { is_signaled = true; });
  options_.handle_signals = true;
  options_.configure_node = [](NodeOptions& own) {
    EXPECT_EQ(raise(SIGTERM), 0);
    EXPECT_FALSE(is_signaled);
    own.bind.clear();
  };
  EXPECT_THAT(DescribeWithAdvice(Start()), testing::StartsWith("error "));
  EXPECT_TRUE(Eventually([] { return is_signaled.load(); }));
  EXPECT_NE(std::signal(SIGTERM, previous), SIG_ERR);
}

TEST_F(EmbeddedServer, TheAdviceNamesThisNodesPort) {
  const absl::Status error = CodedError(absl::StatusCode::kUnavailable, "ISOLATED", "alone");
  EXPECT_THAT(DescribeWithAdvice(error),
              testing::MatchesRegex("error ISOLATED: alone\n  why .*\n  do .*7950.*"));
  EXPECT_THAT(DescribeWithAdvice(WithRealValues(error, {.placeholders = {.port = 7961}})),
              HasSubstr("7961"));
  EXPECT_EQ(DescribeWithAdvice(absl::CancelledError("stopped")), "error: stopped");
  EXPECT_EQ(DescribeWithAdvice(absl::OkStatus()), "");
}

TEST(StderrLog, AFullPipeDropsLinesAndBlocksNobody) {
  Pipe pipe;
  ASSERT_TRUE(pipe.Open());
  EXPECT_TRUE(PassesInChild([&] {
    dup2(pipe.write.get(), STDERR_FILENO);
    const LogSink sink = StderrLog();
    const LogRecord record{LogLevel::kInfo, "filler", {{"text", std::string(1'000, 'x')}}};
    for (int i = 0; i < 2'000; ++i) sink(record);
  }));
  std::string text(200, ' ');
  ASSERT_GT(read(pipe.read.get(), text.data(), text.size()), 0);
  EXPECT_THAT(text, HasSubstr("filler"));
}

// Each of these requests would wait for a minute, because the peer is frozen.
TEST_F(EmbeddedServer, TheDestructorCancelsCommandsThatWaitForAMember) {
  options_.overrides = {"gossip.profile=wan"};  // the peer counts as alive for longer
  SOTTO_ASSERT_OK(Start());
  SOTTO_ASSERT_OK(lab_->AddNode({.name = "peer"}));
  SOTTO_ASSERT_OK(lab_->Start(1));
  ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30)));
  lab_->process(1)->Signal(SIGSTOP);
  // The peer can still answer until its last thread has stopped.
  siginfo_t stopped{};
  ASSERT_EQ(waitid(P_PID, static_cast<id_t>(lab_->process(1)->pid()), &stopped, WSTOPPED), 0);
  std::list<UnixHttp> clients;
  for (const char* target : {"/v1/ping/peer?", "/v1/ping/peer?reverse=true&", "/v1/reach?"}) {
    clients.emplace_back(AdminPath()).Send(RequestText(absl::StrCat(target, "timeout_s=60"), ""));
  }
  Command("/v1/reload");  // commands start in order
  server_.reset();
  for (UnixHttp& client : clients)
    EXPECT_THAT(client.ReadReply().body, HasSubstr("NODE_NOT_READY"));
}

TEST_F(EmbeddedServer, AHundredRestartsWithWaitingClientsLeaveNothingBehind) {
  const std::string contact = lab_->IpOf(0) + ":7960";
  const absl::StatusOr<int> listener = OpenHttpListener(*ParseHttpBind(contact));
  SOTTO_ASSERT_OK(listener);
  const Descriptor never_accepts(*listener);
  const std::string join = absl::StrCat(R"({"timeout_s":60,"contacts":[")", contact, "\"]}");
  WriteDropIn(
      "[[service]]\nname = \"web\"\nport = 7960\ncheck = { ttl = \"60s\" }\n"
      "[[handler]]\non = [\"query:disk\"]\nrun = [\"/bin/true\"]\n");
  options_.overrides = {"log.file=" + lab_->File(0, "log")};
  SOTTO_ASSERT_OK(Start());  // the libraries allocate their global state
  server_.reset();
  const auto threads = CountEntries("/proc/self/task");
  const auto descriptors = CountEntries("/proc/self/fd");

  for (int round = 0; round < 100; ++round) {
    SOTTO_ASSERT_OK(Start());
    std::list<UnixHttp> clients;
    // There are more commands than threads, so some are still queued.
    for (int i = 0; i < 6; ++i)
      clients.emplace_back(AdminPath()).Send(RequestText("/v1/join", join));
    clients.emplace_back(AdminPath()).Send("GET /v1/sta");
    for (const char* stream : {"/v1/stream", "/v1/state/stream", "/v1/topics/news"}) {
      clients.emplace_back(AdminPath()).Send(RequestText(stream, ""));
      ASSERT_TRUE(clients.back().WaitFor("\r\n\r\n")) << stream;
    }
    server_.reset();
    for (UnixHttp& client : clients) ASSERT_TRUE(client.WaitForEnd()) << round;
    EXPECT_THAT(clients.front().input(), Not(HasSubstr("JOIN_FAILED")));
  }
  // The kernel still lists a thread for a moment after it was joined.
  EXPECT_TRUE(Eventually([&] { return CountEntries("/proc/self/task") <= threads; }));
  EXPECT_LE(CountEntries("/proc/self/fd"), descriptors);
}

// Another server subscribes to "news".
class WithSubscriber : public EmbeddedServer {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(EmbeddedServer::SetUp());
    SOTTO_ASSERT_OK(Start());
    SOTTO_ASSERT_OK(lab_->AddNode({.name = "peer"}));
    auto peer = Server::Start({.config_file = lab_->File(1, "sottod.toml")});
    SOTTO_ASSERT_OK(peer);
    peer_ = *std::move(peer);
    ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30)));
    const auto on_item = [this](const TopicItem& item) {
      if (item.kind == item.kGap && item.reason == GapReason::kSenderGone) is_gone_ = true;
    };
    subscription_ = peer_->agent().cluster().topics().Subscribe("news", on_item).value();
    ASSERT_TRUE(Eventually([&] { return !node().topics().Subscribers("news").empty(); }));
  }
  void TearDown() override {
    subscription_.reset();
    peer_.reset();
    EmbeddedServer::TearDown();
  }

  std::atomic<bool> is_gone_ = false;
  std::unique_ptr<Server> peer_;
  std::unique_ptr<TopicSubscription> subscription_;
};

TEST_F(WithSubscriber, APublishThatTheApiRefusesCancelsFinish) {
  node().topics().Finish();
  SOTTO_ASSERT_OK(server_->PrepareRestart(Seconds(30)));  // the API now refuses, as during a leave
  EXPECT_EQ(Post("/v1/topics/news", "a").status, 503);
  SOTTO_ASSERT_OK(server_->Leave(Seconds(30)));
  EXPECT_TRUE(Eventually([&] { return is_gone_.load(); }));
}

TEST_F(WithSubscriber, TheProgramCannotFinishWhileAClientsPublisherIsOpen) {
  UnixHttp publisher(AdminPath());
  publisher.Send(RequestText("/v1/publishers", "{}"));
  ASSERT_TRUE(publisher.WaitFor("event: open"));
  node().topics().Finish();
  SOTTO_ASSERT_OK(server_->agent().Leave(Seconds(30)));
  EXPECT_TRUE(Eventually([&] { return is_gone_.load(); }));
}

TEST_F(WithSubscriber, AClientCannotFinishForTheProgram) {
  const HttpReply reply = Post("/v1/publishers/finish");
  EXPECT_EQ(reply.status, 403);
  EXPECT_THAT(reply.body, HasSubstr("Topics::Finish()"));
  SOTTO_ASSERT_OK(server_->Leave(Seconds(30)));
  EXPECT_TRUE(Eventually([&] { return is_gone_.load(); }));
}

// The program holds its mutex while it reads the metrics, and its callbacks take that mutex.
class BlockedCallback : public EmbeddedServer {
 protected:
  void TearDown() override {
    server_.reset();  // its callbacks use the members below
    EmbeddedServer::TearDown();
  }

  auto Callback(const std::string& kind) {
    return [this, &stage = stages_[kind]](auto&&...) {
      Stage armed = kArmed;
      if (!stage.compare_exchange_strong(armed, kEntered)) return;
      const std::lock_guard lock(program_mutex_);
      stage = kIdle;
    };
  }

  void ExpectAnswersDuring(const std::string& kind, const std::function<absl::Status()>& cause) {
    std::atomic<Stage>& stage = stages_[kind];
    std::unique_lock lock(program_mutex_);
    stage = kArmed;
    auto caused = std::async(std::launch::async, cause);
    EXPECT_TRUE(Eventually([&] { return stage == kEntered; })) << kind;
    const auto answered = std::async(std::launch::async, [&] {
      EXPECT_THAT(server_->Metrics(), HasSubstr("sotto_members")) << kind;
      EXPECT_EQ(UnixHttp(AdminPath()).Get("/v1/status").status, 200) << kind;
      for (const char* target : {"/livez", "/metrics"}) {
        UnixHttp client(lab_->IpOf(0), 7951);
        client.Send(absl::StrCat("GET ", target, " HTTP/1.1\r\nHost: localhost\r\n\r\n"));
        EXPECT_EQ(client.ReadReply().status, 200) << kind << target;
      }
    });
    EXPECT_EQ(answered.wait_for(Seconds(30)), std::future_status::ready) << kind;
    lock.unlock();
    EXPECT_TRUE(Eventually([&] { return stage != kEntered; })) << kind;
    EXPECT_THAT(caused.get(), IsOk()) << kind;
  }

 private:
  enum Stage { kIdle, kArmed, kEntered };
  std::map<std::string, std::atomic<Stage>> stages_;
  std::mutex program_mutex_;
};

TEST_F(BlockedCallback, HealthMetricsAndStatusAnswer) {
  options_.overrides = {"http.bind=" + lab_->IpOf(0) + ":7951"};
  options_.on_event = Callback("on_event");
  options_.on_user_event = Callback("on_user_event");
  options_.on_query = Callback("on_query");
  options_.on_left = Callback("on_left");
  options_.log = [block = Callback("log")](const LogRecord& record) {
    if (record.event == "ending_for_restart") block();
  };
  SOTTO_ASSERT_OK(Start());
  SOTTO_ASSERT_OK(lab_->AddNode({.name = "peer"}));
  const auto other = Server::Start({.config_file = lab_->File(1, "sottod.toml")});
  SOTTO_ASSERT_OK(other);
  ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30)));
  Cluster& own = server_->agent().cluster();
  Cluster& peer = (*other)->agent().cluster();
  const auto members = own.Watch(Callback("Watch"));
  const auto state = own.WatchState(Callback("WatchState"));
  const auto messages = own.WatchMessages(Callback("WatchMessages"));
  const auto topic = own.topics().Subscribe("news", Callback("Subscribe"));
  const auto ignore = [](auto&&...) {};
  const auto query = [&] {
    const QueryParams params{.name = "load", .timeout = Seconds(1)};
    return own.Query(params, Callback("on_reply"), Callback("on_end")).status();
  };

  ExpectAnswersDuring("on_event", [&] { return peer.SetTags({{"role", "cache"}}); });
  ExpectAnswersDuring("on_user_event", [&] { return own.SendEvent("first", ""); });
  ExpectAnswersDuring("Watch", [&] { return own.SendEvent("second", ""); });
  for (const char* kind : {"on_query", "on_reply", "on_end"}) ExpectAnswersDuring(kind, query);
  ExpectAnswersDuring("WatchState", [&] { return own.Offer({.name = "web", .port = 80}); });
  ExpectAnswersDuring("Subscribe", [&] { return own.topics().Publish("news", "a", Seconds(30)); });
  ExpectAnswersDuring("WatchMessages",
                      [&] { return peer.SendAsync("app", "a", Seconds(15), ignore); });
  ExpectAnswersDuring(
      "SendAsync", [&] { return own.SendAsync("peer", "a", Seconds(5), Callback("SendAsync")); });
  const auto set_voters = [&] {
    const auto done = std::make_shared<std::promise<bool>>();
    std::future<bool> is_set = done->get_future();
    own.leases().SetVoters({.voters = {"app"}},
                           [done](const absl::Status& status) { done->set_value(status.ok()); });
    return is_set.get();
  };
  ASSERT_TRUE(Eventually(set_voters, Seconds(60)));  // a change can time out on a busy machine
  absl::StatusOr<std::unique_ptr<Lease>> lease;
  ExpectAnswersDuring("on_acquired", [&] {
    lease = own.leases().Request("job", {.on_acquired = Callback("on_acquired")});
    return lease.status();
  });
  ExpectAnswersDuring("log", [&] { return server_->PrepareRestart(Seconds(30)); });
  ExpectAnswersDuring("on_left", [&] {
    Command("/v1/leave");
    return absl::OkStatus();
  });
}

class RestoredDatabase : public EmbeddedServer {
 protected:
  static constexpr char kVariable[] = "SOTTO_ACCEPT_ROLLBACK";
  ~RestoredDatabase() override { unsetenv(kVariable); }

  std::string Key() { return ToString(node().View()->sealing_key); }
  void Dump() { RawSqlite(lab_->store_path()).Run("VACUUM INTO '" + folder_.File("dump") + "'"); }

  // Returns the key that the restore abandons.
  std::string RotateAndRestore(bool is_leaked = false) {
    const std::string before = Key();
    if (is_leaked) {
      Command("/v1/keys/replace", R"({"leaked":true})");  // `sotto keys rotate --now`
    } else {
      SOTTO_EXPECT_OK(server_->agent().RotateKey(Seconds(30)).status());
    }
    EXPECT_TRUE(Eventually([&] { return Key() != before; }));
    std::string abandoned = Key();
    server_.reset();
    std::ofstream(lab_->store_path()) << std::ifstream(folder_.File("dump")).rdbuf();
    return abandoned;
  }

  void ExpectRefusal(const std::string& consent) {
    const absl::Status status = Start();
    EXPECT_THAT(status, HasCode("KEY_ROLLBACK"));
    EXPECT_THAT(Describe(status), HasSubstr(absl::StrCat(kVariable, "=", consent, " ")));
    // The page with all other cases is not appended.
    EXPECT_THAT(DescribeWithAdvice(status), testing::EndsWith("`sotto explain KEY_ROLLBACK`"));
  }
};

TEST_F(RestoredDatabase, TheVariableAcceptsOnlyTheRollbackThatItNames) {
  SOTTO_ASSERT_OK(Start());
  const std::string restored = Key();
  Dump();
  const std::string consent = restored + "-replaces-" + RotateAndRestore();
  ExpectRefusal(consent);
  for (const std::string& wrong : {std::string(), std::string("1"), restored, consent + "0"}) {
    setenv(kVariable, wrong.c_str(), 1);
    ExpectRefusal(consent);
  }
  setenv(kVariable, (restored + "-replaces-0000-0000, " + consent).c_str(), 1);
  SOTTO_ASSERT_OK(Start());
  SOTTO_ASSERT_OK(Start());
  EXPECT_EQ(Key(), restored);

  // The variable is still set, and both generations are the same as before.
  const std::string next = restored + "-replaces-" + RotateAndRestore(/*is_leaked=*/true);
  ExpectRefusal(next);
  setenv(kVariable, next.c_str(), 1);
  SOTTO_EXPECT_OK(Start());
}

TEST_F(RestoredDatabase, APlainNodeAcceptsADumpWithoutTheKeyTable) {
  Dump();
  SOTTO_ASSERT_OK(Start());
  const std::string restored = Key();
  const AgentConfig config = AgentInternals::AdminOf(server_->agent()).config();
  const std::string consent = restored + "-replaces-" + RotateAndRestore();
  NodeFiles files;
  files.ca = config.tls.ca;
  files.cert = config.tls.cert;
  files.key = config.tls.key;
  files.store = config.store.url;
  files.state = config.node.state_dir;
  NodeOptions options;
  EXPECT_THAT(Describe(LoadNodeFiles(files, &options)), HasSubstr(consent));
  setenv(kVariable, consent.c_str(), 1);
  SOTTO_ASSERT_OK(LoadNodeFiles(files, &options));
  EXPECT_EQ(ToString(options.keys.front()->id()), restored);
}

}  // namespace
}  // namespace sotto
