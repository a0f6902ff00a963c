// Tests the read-only monitoring listener over real TCP, with a fake backend.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/json.hpp>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "gossip/server/admin/admin_server.h"
#include "gossip/server/admin/health.h"
#include "gossip/server/admin/monitor_handler.h"
#include "gossip/server/http/http_listener.h"
#include "sotto/coded_error.h"
#include "tests/gossip/server/fake_backend.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/unix_http.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

using ::testing::HasSubstr;

class MonitorTest : public ::testing::Test {
 protected:
  void SetUp() override {
    auto socket = AdminSocket::Open(folder_.File("run/admin.sock"), "");
    SOTTO_ASSERT_OK(socket);
    AdminServer::Options options;
    const auto listener = OpenHttpListener(LoopbackEndpoint(0));
    SOTTO_ASSERT_OK(listener);
    options.monitor_listener = *listener;
    options.monitor_hosts = {"gw-1"};
    sockaddr_in bound{};
    socklen_t size = sizeof bound;
    ASSERT_EQ(getsockname(*listener, reinterpret_cast<sockaddr*>(&bound), &size), 0);
    port_ = ntohs(bound.sin_port);
    server_ = std::make_unique<AdminServer>(options, *std::move(socket), &backend_, &events_);
  }

  HttpReply Ask(const std::string& request_line, const std::string& host = "gw-1:7951") const {
    UnixHttp http("127.0.0.1", port_);
    http.Send(request_line + " HTTP/1.1\r\nHost: " + host + "\r\n\r\n");
    return http.ReadReply();
  }

  // The reason that /readyz gives for `check`, after "yes: " or "no: ".
  std::string Ready(const std::string& check) const {
    const HttpReply reply = Ask("GET /readyz");
    const boost::json::value body = boost::json::parse(reply.body);
    EXPECT_EQ(reply.status, body.at("ok").as_bool() ? 200 : 503);
    for (const auto& one : body.at("checks").as_array()) {
      if (one.at("check").as_string() != check) continue;
      return (one.at("ok").as_bool() ? "yes: " : "no: ") +
             std::string(one.at("reason").as_string());
    }
    return "";
  }

  TempDir folder_;
  FakeBackend backend_;
  EventRing events_{50};
  uint16_t port_ = 0;
  std::unique_ptr<AdminServer> server_;
};

TEST_F(MonitorTest, ServesOnlyThreeRoutes) {
  const HttpReply metrics = Ask("GET /metrics");
  EXPECT_EQ(metrics.status, 200);
  EXPECT_THAT(metrics.head, HasSubstr("Content-Type: text/plain; version=0.0.4"));
  EXPECT_THAT(metrics.body, HasSubstr("\nsotto_members{state=\"alive\"} 2\n"));
  EXPECT_EQ(Ask("GET /metrics?x=1").body, metrics.body);
  EXPECT_EQ(Ask("GET http://gw-1/metrics").body, metrics.body);  // RFC 9112, 3.2.2
  EXPECT_EQ(Ask("GET /livez").status, 200);
  EXPECT_EQ(Ask("GET /readyz").status, 200);
  for (const char* target : {"/", "/v1/status", "/v1/members", "/metrics/", "/livezz", "//metrics",
                             "http://gw-1/v1/status", "*"}) {
    EXPECT_EQ(Ask(std::string("GET ") + target).status, 404) << target;
  }
  EXPECT_EQ(Ask("POST /v1/leave").status, 404);
  EXPECT_THAT(backend_.audit(), ::testing::IsEmpty());
}

TEST_F(MonitorTest, OnlyGetAndHead) {
  for (const char* method : {"POST", "PUT", "DELETE", "OPTIONS", "TRACE"}) {
    const HttpReply reply = Ask(std::string(method) + " /metrics");
    EXPECT_EQ(reply.status, 405) << method;
    EXPECT_THAT(reply.head, HasSubstr("\r\nAllow: GET, HEAD\r\n")) << method;
  }
  UnixHttp http("127.0.0.1", port_);
  http.Send("HEAD /metrics HTTP/1.1\r\nHost: gw-1\r\nConnection: close\r\n\r\n");
  EXPECT_TRUE(http.WaitForEnd());
  EXPECT_TRUE(http.input().starts_with("HTTP/1.1 200 ")) << http.input();
  EXPECT_TRUE(http.input().ends_with("\r\n\r\n")) << http.input();
}

TEST_F(MonitorTest, AnUnknownHostNameIsRefused) {
  const HttpReply refused = Ask("GET /metrics", "evil.example:7951");
  EXPECT_EQ(refused.status, 421);
  EXPECT_THAT(refused.body, HasSubstr("HTTP_HOST_REFUSED"));
  EXPECT_THAT(refused.body, ::testing::Not(HasSubstr("sotto_")));
  UnixHttp two("127.0.0.1", port_);
  two.Send("GET /metrics HTTP/1.1\r\nHost: gw-1\r\nHost: evil.example\r\n\r\n");
  EXPECT_EQ(two.ReadReply().status, 400);
  for (const char* host : {"gw-1", "127.0.0.1:7951", "10.0.3.11", "localhost"}) {
    EXPECT_EQ(Ask("GET /livez", host).status, 200) << host;
  }
}

TEST_F(MonitorTest, ConcurrentRequestsShareSnapshots) {
  backend_.HoldSnapshots(true);
  std::vector<std::unique_ptr<UnixHttp>> clients;
  const auto ask = [&] {
    clients.push_back(std::make_unique<UnixHttp>("127.0.0.1", port_));
    clients.back()->Send("GET /metrics HTTP/1.1\r\nHost: gw-1\r\n\r\n");
  };
  ask();
  ASSERT_TRUE(backend_.WaitForSnapshots(1));
  for (int i = 0; i < 20; ++i) ask();
  // The server's thread answers this immediately. By then it has read the other requests.
  EXPECT_EQ(Ask("GET /nothing").status, 404);
  backend_.HoldSnapshots(false);
  for (const auto& client : clients) EXPECT_EQ(client->ReadReply().status, 200);
  EXPECT_LT(backend_.snapshots_taken(), 10);
}

// The server allows ten seconds for a request to arrive, and a slow client can then start another.
TEST_F(MonitorTest, UnfinishedRequestsDoNotBlockOtherClientsForLong) {
  std::vector<std::unique_ptr<UnixHttp>> slow;
  for (size_t i = 0; i < HttpLimits().connections_max; ++i) {
    slow.push_back(std::make_unique<UnixHttp>("127.0.0.1", port_));
    slow.back()->Send("GET /metrics HTTP/1.1\r\nHos");
  }
  EXPECT_TRUE(
      Eventually([&] { return Ask("GET /livez").status == 200; }, HttpLimits().deadline / 2));
}

TEST_F(MonitorTest, HandlerCountersSurviveTheHandlersRemoval) {
  const auto look = [this](std::vector<HandlerStats> handlers) {
    DaemonSnapshot snapshot = MakeSnapshot();
    snapshot.handlers = std::move(handlers);
    backend_.SetSnapshot(snapshot);
    return Ask("GET /metrics").body;
  };
  const HandlerStats first{.on = {},
                           .program = "/a",
                           .runs = 5,
                           .failed = 2,
                           .dropped = 1,
                           .last_error = {},
                           .worker = 1};
  const HandlerStats changed{.on = {}, .program = "/a", .runs = 1, .last_error = {}, .worker = 2};
  look({first});
  const std::string text = look({changed});
  EXPECT_THAT(text, HasSubstr("\nsotto_handler_runs_total{result=\"ok\"} 4\n"));
  EXPECT_THAT(text, HasSubstr("\nsotto_handler_runs_total{result=\"failed\"} 2\n"));
  EXPECT_THAT(text, HasSubstr("\nsotto_handler_events_dropped_total 1\n"));
  look({});
  EXPECT_THAT(look({}), HasSubstr("\nsotto_handler_runs_total{result=\"ok\"} 4\n"));
}

TEST_F(MonitorTest, EventStreamClientsAreCounted) {
  EXPECT_THAT(Ask("GET /metrics").body, HasSubstr("\nsotto_watch_clients 0\n"));
  UnixHttp watcher(folder_.File("run/admin.sock"));
  watcher.Send("GET /v1/stream HTTP/1.1\r\nHost: s\r\n\r\n");
  ASSERT_TRUE(watcher.WaitFor("event: snapshot"));
  EXPECT_THAT(Ask("GET /metrics").body, HasSubstr("\nsotto_watch_clients 1\n"));
}

TEST_F(MonitorTest, ThreadsHaveNames) {
  EXPECT_EQ(Ask("GET /livez").status, 200);
  std::multiset<std::string> names;
  // The kernel can still list a thread that the previous case has joined.
  EXPECT_TRUE(Eventually([&names] {
    names.clear();
    for (const auto& thread : std::filesystem::directory_iterator("/proc/self/task")) {
      std::string name;
      std::getline(std::ifstream(thread.path() / "comm"), name);
      names.insert(name);
    }
    return names.count("sotto-http") == 1 && names.count("sotto-looks") == 1;
  })) << ::testing::PrintToString(names);
  EXPECT_EQ(names.count("sotto-commands"), 0u) << "nobody has sent one";
}

TEST_F(MonitorTest, ANodeWhoseLoopHangsIsNotLive) {
  DaemonSnapshot snapshot = MakeSnapshot();
  snapshot.lasting_notes.push_back({"NODE_UNRESPONSIVE", NoteLevel::kRed, "hangs"});
  backend_.SetSnapshot(snapshot);
  const HttpReply reply = Ask("GET /livez");
  EXPECT_EQ(reply.status, 503);
  EXPECT_EQ(reply.body, R"({"ok":false,"node":"gw-1","checks":[{"check":"loop","ok":false,)"
                        R"("reason":"the protocol loop is not responding"}]})"
                        "\n");
  EXPECT_EQ(Ask("GET /metrics").status, 200);  // the existing counters are still served
}

TEST_F(MonitorTest, ANodeIsReadyIfItHasJoinedOrIsConfiguredToRunAlone) {
  EXPECT_EQ(Ready("joined"), "yes: the node has reached other members");
  const auto change = [this](auto edit) { backend_.SetSnapshot(WithView(MakeSnapshot(), edit)); };
  const auto alone = [](NodeView& view) { view.members.resize(1); };
  change(alone);
  EXPECT_EQ(Ready("joined"), "yes: the node has no other seed address, so it runs alone");
  ContactInfo self{.address = "gw-1:7950", .configured = true, .is_self = true, .failure = {}};
  ContactInfo other{.address = "gw-2:7950", .configured = true, .failure = {}};
  change([&](NodeView& view) {
    alone(view);
    view.contacts = {self};
  });
  EXPECT_THAT(Ready("joined"), ::testing::StartsWith("yes: the node has no other seed address"));
  change([&](NodeView& view) {
    alone(view);
    view.contacts = {self, other};
  });
  EXPECT_EQ(Ready("joined"), "no: no seed address has answered yet");
  DaemonSnapshot first = backend_.Snapshot();
  first.is_first_node = true;
  backend_.SetSnapshot(first);
  EXPECT_EQ(Ready("joined"), "yes: the node is the first node of a new cluster");
  // The last live member stays ready.
  change([&](NodeView& view) {
    for (MemberInfo& member : view.members) {
      if (!member.is_self) member.state = MemberState::kDead;
    }
    view.contacts = {other};
  });
  EXPECT_EQ(Ready("joined"), "yes: the node has reached other members");
  change([](NodeView& view) { view.standing.left = true; });
  EXPECT_EQ(Ready("joined"), "no: the node is leaving or has left the cluster");
  change([](NodeView& view) { view.keys.clear(); });
  EXPECT_EQ(Ready("key"), "no: no cluster key is loaded");
}

TEST_F(MonitorTest, ALockedOutNodeIsNotReady) {
  DaemonSnapshot snapshot = MakeSnapshot();
  snapshot.refusals = {{snapshot.unix_ms, "KEY_MISMATCH", "gw-2", ""}};
  EXPECT_FALSE(FindLockout(snapshot).has_value()) << "it still reaches members";
  const auto view = std::make_shared<NodeView>(*snapshot.view);
  view->standing.isolated = true;
  snapshot.view = view;
  backend_.SetSnapshot(snapshot);
  EXPECT_EQ(Ready("joined"), "yes: the node has reached other members");
  snapshot.lasting_notes.push_back(FindLockout(snapshot).value_or(HealthNote()));
  backend_.SetSnapshot(snapshot);
  EXPECT_EQ(Ready("joined"), "no: the node lacks the cluster's current key");
}

TEST(Health, AMinorityIsLockedOutUnlessThePeerUsesAFormerKey) {
  const KeyId peers_key = ParseKeyId("1234-5678").value();
  DaemonSnapshot snapshot = MakeSnapshot();
  snapshot.refusals = {{snapshot.unix_ms, "KEY_MISMATCH", "gw-2", "any wording", peers_key}};
  const auto view = std::make_shared<NodeView>(*snapshot.view);
  view->standing.minority = true;
  snapshot.view = view;
  EXPECT_TRUE(FindLockout(snapshot).has_value());
  EXPECT_FALSE(FindLockout(snapshot, {peers_key}).has_value());
}

TEST(Health, ARefusalStopsCountingOnceTheNodeHasThePeersKey) {
  const KeyId peers_key = ParseKeyId("1234-5678").value();
  DaemonSnapshot snapshot = MakeSnapshot();
  snapshot.refusals = {{snapshot.unix_ms, "KEY_MISMATCH", "gw-9", "any wording", peers_key}};
  const auto view = std::make_shared<NodeView>(*snapshot.view);
  view->standing.isolated = true;
  snapshot.view = view;
  const auto findings_text = [&snapshot] {
    std::string text;
    for (const HealthNote& note : FindHealthNotes(snapshot)) text += note.code + " " + note.text;
    return text;
  };
  EXPECT_TRUE(FindLockout(snapshot).has_value());
  EXPECT_THAT(findings_text(), testing::AllOf(HasSubstr("KEY_SPLIT"), HasSubstr("sotto join")));
  view->keys.push_back(peers_key);
  EXPECT_FALSE(FindLockout(snapshot).has_value());
  EXPECT_THAT(findings_text(), HasSubstr("KEY_SPLIT")) << "the two still use different keys";
  view->sealing_key = peers_key;
  EXPECT_THAT(findings_text(),
              testing::Not(testing::AnyOf(HasSubstr("KEY_SPLIT"), HasSubstr("sotto join"))));
  // A later rotation removes that key.
  snapshot.refusals[0].is_resolved = true;
  view->keys.pop_back();
  view->sealing_key = ParseKeyId("2345-6789").value();
  EXPECT_FALSE(FindLockout(snapshot).has_value());
  EXPECT_THAT(findings_text(),
              testing::Not(testing::AnyOf(HasSubstr("KEY_SPLIT"), HasSubstr("sotto join"))));
}

TEST(Health, ReportsTwoLiveMembersWithOneAddress) {
  DaemonSnapshot snapshot = MakeSnapshot();
  const auto view = std::make_shared<NodeView>(*snapshot.view);
  snapshot.view = view;
  const auto finding = [&snapshot] {
    for (const HealthNote& note : FindHealthNotes(snapshot)) {
      if (note.code == "ADDRESS_DUPLICATE") return note.text;
    }
    return std::string();
  };
  view->members[4].claims = view->members[0].claims;
  EXPECT_EQ(finding(), "") << "the address of a dead member may be reused";
  snapshot.flapping = {"gw-5"};
  EXPECT_THAT(finding(), HasSubstr("gw-1 and gw-5 both advertise 127.0.0.1:7950"));
  view->members[1].claims = view->members[0].claims;
  EXPECT_THAT(finding(), HasSubstr("gw-1 and gw-2"));
}

TEST_F(MonitorTest, ANodeStaysReadyWhileTheDatabaseIsDown) {
  DaemonSnapshot snapshot = MakeSnapshot();
  snapshot.store.ok = false;
  snapshot.store.code = "DB_REFUSED";
  backend_.SetSnapshot(snapshot);
  EXPECT_EQ(Ask("GET /readyz").status, 200);
  EXPECT_THAT(Ask("GET /metrics").body, HasSubstr("\nsotto_sql_up 0\n"));
}

TEST(HttpListener, ReportsAPortInUse) {
  const auto first = OpenHttpListener(LoopbackEndpoint(0));
  SOTTO_ASSERT_OK(first);
  sockaddr_in bound{};
  socklen_t size = sizeof bound;
  ASSERT_EQ(getsockname(*first, reinterpret_cast<sockaddr*>(&bound), &size), 0);
  const auto second = OpenHttpListener(LoopbackEndpoint(ntohs(bound.sin_port)));
  EXPECT_EQ(ErrorCode(second.status()), "ADDRESS_IN_USE");
  close(*first);
}

}  // namespace
}  // namespace sotto
