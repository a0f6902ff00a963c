// The Consul API on a real socket, with snapshots that the test controls.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <boost/json.hpp>
#include <list>
#include <mutex>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "cmd/sottod/consul/server.h"
#include "gossip/server/http/http_listener.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "tests/cmd/sottod/changing_catalog.h"
#include "tests/support/unix_http.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

const Service kWeb{.name = "web", .id = "web", .port = 80};

Service WebWith(ServiceStatus status) {
  Service service = kWeb;
  service.status = status;
  return service;
}

Endpoint AddressOf(const std::string& member, int port) {
  return *ParseEndpoint(absl::StrCat("10.0.0.", member.substr(1), ":", port));
}

std::string IndexIn(const HttpReply& reply) {
  const std::string name = "X-Consul-Index: ";
  const size_t start = reply.head.find(name) + name.size();
  return reply.head.substr(start, reply.head.find('\r', start) - start);
}

// The string at `pointer` in each element of the reply.
std::vector<std::string> Column(const HttpReply& reply, const char* pointer) {
  EXPECT_EQ(reply.status, 200) << reply.body;
  std::vector<std::string> column;
  const boost::json::value list = boost::json::parse(reply.body);
  for (const boost::json::value& entry : list.as_array()) {
    column.emplace_back(entry.at_pointer(pointer).as_string().c_str());
  }
  return column;
}

class ConsulApi : public ::testing::Test {
 protected:
  ConsulApi() {
    Start(512);
    Put("n1", {kWeb});
    Put("n2", {kWeb});
  }

  void Start(size_t waiting_max) {
    const int listener = OpenHttpListener(*ParseIp("127.0.0.1")).value();
    sockaddr_in address{};
    socklen_t size = sizeof address;
    ASSERT_EQ(getsockname(listener, reinterpret_cast<sockaddr*>(&address), &size), 0);
    port_ = ntohs(address.sin_port);
    server_ = std::make_unique<consul::Server>(
        listener, consul::ServerOptions{{"n1", "dc1"}, {"sotto"}, 1000, waiting_max}, [this] {
          const std::lock_guard lock(mutex_);
          return snapshot_;
        });
  }

  void Change(const std::function<void(consul::Snapshot&)>& change) {
    {
      const std::lock_guard lock(mutex_);
      change(snapshot_);
    }
    server_->Wake();
  }

  void Put(const std::string& name, const std::vector<Service>& services,
           MemberState state = MemberState::kAlive) {
    StateEntries entries;
    for (const Service& one : services) entries[ServiceKey(one.id)] = EncodeServiceRecord(one);
    const StateDocument document{.member = name,
                                 .entries = std::make_shared<StateEntries>(entries),
                                 .visible = state < MemberState::kDead,
                                 .member_state = state,
                                 .address = AddressOf(name, 7950)};
    members_[name] = {.name = name,
                      .state = state,
                      .claims = std::make_shared<AliveClaims>(AliveClaims{
                          .addresses = {document.address}, .tags = {{"rack", "r-" + name}}})};
    const auto view = std::make_shared<NodeView>();
    for (const auto& [key, member] : members_) view->members.push_back(member);
    Change([&](consul::Snapshot& now) {
      now.state = now.state->With({{name, document}}, true);
      now.view = view;
    });
  }

  void SetReady(bool ready) {
    Change([ready](consul::Snapshot& now) { now.state = now.state->With({}, ready); });
  }

  HttpReply Get(const std::string& path) const {
    return UnixHttp("127.0.0.1", port_).Get("/v1/" + path);
  }

  // Returns after the server has answered a later request.
  UnixHttp& Begin(const std::string& path) {
    UnixHttp& client = clients_.emplace_back("127.0.0.1", port_);
    client.Send("GET /v1/" + path + " HTTP/1.1\r\nHost: sotto\r\n\r\n");
    EXPECT_EQ(Get("agent/self").status, 200);
    return client;
  }

  std::string Blocking(const std::string& path) const {
    return path + "?index=" + IndexIn(Get(path));
  }

  std::vector<std::string> Members(const std::string& query) const {
    return Column(Get("health/service/" + query), "/Node/Node");
  }

  std::mutex mutex_;
  consul::Snapshot snapshot_{.state = std::make_shared<ClusterState>()};
  std::map<std::string, MemberInfo> members_;
  uint16_t port_ = 0;
  std::list<UnixHttp> clients_;
  std::unique_ptr<consul::Server> server_;
};

// What the clients of one service see.
std::pair<std::vector<consul::CatalogInstance>, bool> ContentOf(const consul::Catalog& catalog,
                                                                const std::string& service) {
  const auto found = catalog.services().find(service);
  if (found == catalog.services().end()) return {};
  return {found->second.instances, catalog.IsPartial(service)};
}

TEST(ConsulCatalog, UpdatesGiveTheSameContentAsANewCatalog) {
  ChangingCatalog source;
  consul::Catalog catalog(1);
  bool was_cut_off = false;
  for (int step = 0; step < 1000; ++step) {
    SCOPED_TRACE(step);
    const consul::Catalog before = catalog;
    for (size_t changes = 1 + source.Pick(3); changes > 0; --changes) source.Change();
    catalog.Update(source.state(), source.view());
    consul::Catalog fresh(1);
    fresh.Update(source.state(), source.view());
    ASSERT_EQ(catalog.nodes(), fresh.nodes());

    const bool is_cut_off = source.state()->stale()->is_cut_off;
    const bool all_changed = std::exchange(was_cut_off, is_cut_off) != is_cut_off;
    bool any_changed = all_changed || catalog.nodes() != before.nodes();
    for (const char* spelling : ChangingCatalog::kServices) {
      const std::string name = absl::AsciiStrToLower(spelling);
      ASSERT_EQ(ContentOf(catalog, name), ContentOf(fresh, name)) << name;
      const bool changed = all_changed || ContentOf(catalog, name) != ContentOf(before, name);
      any_changed |= changed;
      if (!changed && !catalog.services().contains(name)) continue;  // these share one index
      ASSERT_EQ(catalog.IndexOf(name) > before.IndexOf(name), changed) << name;
    }
    ASSERT_EQ(catalog.index() > before.index(), any_changed);
  }
}

TEST_F(ConsulApi, ListsOneSpellingOfAName) {
  Put("n3", {{.name = "WEB", .id = "web", .port = 80}});
  EXPECT_EQ(Get("catalog/services").body, R"({"web":[]})");
  EXPECT_EQ(Members("web").size(), 3U);
}

TEST_F(ConsulApi, ShowsFailuresDrainsAndDeathsAsCriticalChecks) {
  Put("n2", {WebWith(ServiceStatus::kDraining)});
  Put("n3", {WebWith(ServiceStatus::kFailing)});
  Put("n4", {kWeb}, MemberState::kDead);
  Put("n5", {kWeb}, MemberState::kLeft);
  Put("n6", {kWeb}, MemberState::kSuspect);
  const HttpReply all = Get("health/service/WEB");
  EXPECT_THAT(Column(all, "/Node/Node"), ElementsAre("n1", "n2", "n3", "n4", "n6"));
  EXPECT_THAT(Column(all, "/Checks/0/Status"),
              ElementsAre("passing", "passing", "passing", "critical", "passing"));
  EXPECT_THAT(Column(all, "/Checks/1/Status"),
              ElementsAre("passing", "critical", "critical", "critical", "passing"));
  const std::vector<std::string> ids = Column(all, "/Node/ID");
  EXPECT_EQ(std::set(ids.begin(), ids.end()).size(), 5U);
  EXPECT_EQ(Column(Get("catalog/service/web"), "/ID"), ids);
  EXPECT_EQ(Column(Get("catalog/nodes"), "/ID"), ids);
  EXPECT_THAT(Members("web?passing"), ElementsAre("n1", "n6"));
  EXPECT_EQ(Members("web?passing=false").size(), 5U);
  EXPECT_THAT(Column(Get("health/state/critical"), "/CheckID"),
              ElementsAre("serfHealth", "_service_maintenance:web", "service:web", "service:web"));
  EXPECT_THAT(Column(Get("health/node/n3"), "/Status"), ElementsAre("passing", "critical"));
  EXPECT_THAT(Members("unknown"), IsEmpty());
  EXPECT_EQ(Get("catalog/node/n5").body, "null");
}

TEST_F(ConsulApi, SelectsByEveryTagAndByNodeMeta) {
  Service tagged = kWeb;
  tagged.tags = {"blue", "rule=Host(`a`) && \"b\""};
  Put("n2", {tagged});
  tagged.tags = {"blue"};
  Put("n3", {tagged});
  EXPECT_THAT(Members("web?tag=Blue"), ElementsAre("n2", "n3"));
  EXPECT_THAT(Members("web?tag=blue&tag=rule%3DHost(`a`)+%26%26+%22b%22"), ElementsAre("n2"));
  EXPECT_THAT(Members("web?tag=blue&node-meta=rack:r-n3"), ElementsAre("n3"));
  EXPECT_EQ(Get("catalog/services").body, R"({"web":["blue","rule=Host(`a`) && \"b\""]})");
  EXPECT_EQ(Get("catalog/services?node-meta=rack:r-n1").body, R"({"web":[]})");
}

TEST_F(ConsulApi, RefusesWhatItCannotHonour) {
  for (const char* query : {"filter=Service.Port==1", "dc=other", "ns=team", "peer=a", "index=-1",
                            "wait=5", "passing=maybe", "tag=%zz"}) {
    EXPECT_EQ(Get(absl::StrCat("health/service/web?", query)).status, 400) << query;
  }
  EXPECT_EQ(Members("web?dc=dc1&stale&consistent=&cached&near=_agent&token=t&filter=").size(), 2U);
  for (const char* path : {"health/state/odd", "health/service/"}) {
    EXPECT_EQ(Get(path).status, 400) << path;
  }
  for (const char* path : {"kv/key", "health/connect/web", "catalog/services/"}) {
    EXPECT_EQ(Get(path).status, 501) << path;
  }
  EXPECT_EQ(UnixHttp("127.0.0.1", port_).Post("/v1/agent/service/register", "{}").status, 405);
  UnixHttp foreign("127.0.0.1", port_);
  foreign.Send("GET /v1/catalog/nodes HTTP/1.1\r\nHost: other.test\r\n\r\n");
  EXPECT_EQ(foreign.ReadReply().status, 421);
}

TEST_F(ConsulApi, AQueryWaitsForAChangeOfItsOwnService) {
  UnixHttp& web = Begin(Blocking("health/service/web"));
  UnixHttp& db = Begin(Blocking("health/service/db"));
  UnixHttp& services = Begin(Blocking("catalog/services"));
  Put("n3", {{.name = "db", .id = "db", .port = 5432}});
  const HttpReply added = db.ReadReply();
  EXPECT_THAT(Column(added, "/Node/Node"), ElementsAre("n3"));
  EXPECT_EQ(services.ReadReply().body, R"({"db":[],"web":[]})");
  Put("n2", {});
  EXPECT_THAT(Column(web.ReadReply(), "/Node/Node"), ElementsAre("n1"));

  UnixHttp& removal = Begin("health/service/db?index=" + IndexIn(added));
  Put("n3", {});
  const HttpReply removed = removal.ReadReply();
  EXPECT_EQ(removed.body, "[]");
  EXPECT_GT(std::stoull(IndexIn(removed)), std::stoull(IndexIn(added)));
}

TEST_F(ConsulApi, ATimeoutRepeatsTheReplyAndSoDoesAForeignIndex) {
  for (const std::string path : {"health/state/any", "kv/fabio/config"}) {
    const HttpReply first = Get(path);
    const auto began = std::chrono::steady_clock::now();
    const HttpReply second = Get(Blocking(path) + "&wait=50ms");
    EXPECT_GE(std::chrono::steady_clock::now() - began, std::chrono::milliseconds(50));
    EXPECT_EQ(second.head + second.body, first.head + first.body);
    EXPECT_EQ(Get(path + "?index=999999").head, first.head);
  }
}

TEST_F(ConsulApi, HoldsRequestsUntilTheNodeIsReady) {
  SetReady(false);
  UnixHttp& held = Begin("health/service/web");
  EXPECT_THAT(Get("catalog/services?wait=10ms").body, HasSubstr("STATE_NOT_READY"));
  SetReady(true);
  EXPECT_THAT(Column(held.ReadReply(), "/Node/Node"), ElementsAre("n1", "n2"));
}

TEST_F(ConsulApi, AnEvictedNodeFailsItsQueries) {
  UnixHttp& waiting = Begin(Blocking("health/service/web"));
  Change([](consul::Snapshot& now) {
    now.access = CodedError(absl::StatusCode::kUnavailable, "EVICTED", "evicted");
  });
  EXPECT_EQ(waiting.ReadReply().status, 503);
  EXPECT_THAT(Get("catalog/nodes").body, HasSubstr("EVICTED"));
}

TEST_F(ConsulApi, ACutOffNodeServesStaleInstancesAndNoEmptyList) {
  Put("n2", {kWeb, {.name = "db", .id = "db", .port = 5432}}, MemberState::kDead);
  UnixHttp& db = Begin(Blocking("health/service/db") + "&passing");
  Change([](consul::Snapshot& now) {
    now.state = now.state->WithStale(
        {.accepting = {{"n2", "web", AddressOf("n2", 80)}}, .is_cut_off = true});
  });
  EXPECT_THAT(db.ReadReply().body, HasSubstr("ISOLATED"));
  EXPECT_EQ(Get("catalog/service/unknown").status, 503);
  EXPECT_THAT(Members("web?passing"), ElementsAre("n1", "n2"));
  EXPECT_THAT(Column(Get("health/state/critical"), "/CheckID"), ElementsAre("service:db"));
  Change([](consul::Snapshot& now) { now.state = now.state->WithStale({}); });
  EXPECT_THAT(Members("web?passing"), ElementsAre("n1"));
  EXPECT_THAT(Members("db?passing"), IsEmpty());
}

TEST_F(ConsulApi, OnlyAnUnverifiedServiceHasNoEmptyList) {
  Put("n2", {{.name = "DB", .id = "db", .port = 5432}}, MemberState::kDead);
  UnixHttp& db = Begin(Blocking("health/service/db") + "&passing");
  Change([](consul::Snapshot& now) { now.state = now.state->WithStale({.unverified = {"db"}}); });
  EXPECT_EQ(db.ReadReply().status, 503);
  EXPECT_THAT(Members("unknown"), IsEmpty());
}

TEST_F(ConsulApi, AnIndexOfAnotherNodeWaits) {
  Start(0);  // every query that would wait is refused
  for (const std::string path : {"health/service/web?index=", "catalog/services?index="}) {
    for (const char* foreign : {"999", "999999"}) {
      EXPECT_THAT(Get(path + foreign).body, HasSubstr("API_BUSY")) << path << foreign;
    }
    for (const char* outdated : {"0", "1", "1000"}) EXPECT_EQ(Get(path + outdated).status, 200);
  }
}

TEST_F(ConsulApi, FiveHundredWaitingQueriesBlockNoOther) {
  rlimit files{};
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &files), 0);
  files.rlim_cur = std::max<rlim_t>(files.rlim_cur, 2048);  // both ends are in this process
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &files), 0);
  const std::string path = Blocking("health/service/web");
  for (int i = 0; i < 500; ++i) Begin(path);
  EXPECT_THAT(Members("web"), ElementsAre("n1", "n2"));
  Put("n2", {});
  for (UnixHttp& client : clients_) {
    ASSERT_THAT(Column(client.ReadReply(), "/Node/Node"), ElementsAre("n1"));
  }
}

TEST_F(ConsulApi, AClientThatDisconnectsFreesItsPlace) {
  Start(1);
  const std::string path = Blocking("catalog/services");
  Begin(path);
  EXPECT_THAT(Get(path).body, HasSubstr("API_BUSY"));
  EXPECT_EQ(Get("catalog/services").status, 200);
  clients_.clear();
  ASSERT_TRUE(
      Eventually([&] { return Get(path + "&wait=1ms").status == 200; }, std::chrono::seconds(20)));
  UnixHttp& open = Begin(path);
  server_.reset();
  EXPECT_TRUE(open.WaitForEnd());
}

}  // namespace
}  // namespace sotto
