// The DNS server: names, error codes, truncation, the cache and the limits of TCP.
#include <stdbool.h>
// Keep this after <stdbool.h>.
#include <ldns/ldns.h>
//
#include <arpa/inet.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <cstdlib>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "cmd/sottod/dns/server.h"
#include "cmd/sottod/dns/zone_source.h"
#include "gossip/base/descriptor.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/state_update.h"
#include "tests/cmd/sottod/changing_catalog.h"

namespace sotto::dns {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::IsSubsetOf;
using ::testing::StartsWith;
using ::testing::UnorderedElementsAre;
using Wire = std::vector<uint8_t>;
using Texts = std::vector<std::string>;

Wire QueryFor(const std::string& name, uint8_t type, uint16_t edns_bytes = 0) {
  Wire wire = {0x12, 0x34, 1, 0, 0, 1, 0, 0, 0, 0, 0, edns_bytes != 0};
  for (const std::string& label : Texts(absl::StrSplit(name, '.'))) {
    wire.push_back(static_cast<uint8_t>(label.size()));
    wire.insert(wire.end(), label.begin(), label.end());
  }
  wire.insert(wire.end(), {0, 0, type, 0, 1});
  if (edns_bytes != 0) {
    wire.insert(wire.end(), {0, 0, 41, static_cast<uint8_t>(edns_bytes >> 8),
                             static_cast<uint8_t>(edns_bytes), 0, 0, 0, 0, 0, 0});
  }
  return wire;
}

Texts RecordsOf(const ldns_rr_list* list) {
  Texts records;
  for (size_t i = 0; i < ldns_rr_list_rr_count(list); ++i) {
    const std::unique_ptr<char, decltype(&std::free)> text(ldns_rr2str(ldns_rr_list_rr(list, i)),
                                                           &std::free);
    records.push_back(
        absl::StrReplaceAll(text.get(), {{"\t0\tIN\t", " "}, {"\t", " "}, {"\n", ""}}));
  }
  return records;
}

struct Reply {
  explicit Reply(const Wire& wire) : size(wire.size()) {
    ldns_pkt* packet = nullptr;
    if (ldns_wire2pkt(&packet, wire.data(), wire.size()) != LDNS_STATUS_OK) {
      ADD_FAILURE() << "the reply is malformed";
      return;
    }
    EXPECT_EQ(ldns_pkt_id(packet), 0x1234);
    EXPECT_FALSE(ldns_pkt_ra(packet));
    rcode = static_cast<Rcode>(ldns_pkt_edns_extended_rcode(packet) << 4 | (wire[3] & 15));
    truncated = ldns_pkt_tc(packet);
    answer = RecordsOf(ldns_pkt_answer(packet));
    authority = RecordsOf(ldns_pkt_authority(packet));
    additional = RecordsOf(ldns_pkt_additional(packet));
    ldns_pkt_free(packet);
  }

  size_t size;
  Rcode rcode = Rcode::kNoError;
  bool truncated = false;
  Texts answer, authority, additional;
};

ZoneInstance Instance(const std::string& service, const std::string& address, bool passing = true,
                      bool live = true) {
  return {service, *ParseEndpoint(address), 256, live, passing};
}

std::vector<ZoneInstance> ManyInstances(int count) {
  std::vector<ZoneInstance> instances;
  for (int i = 0; i < count; ++i) {
    instances.push_back(Instance("web", absl::StrCat("10.0.", i / 250, ".", i % 250 + 1, ":80")));
  }
  return instances;
}

class DnsAnswers : public ::testing::Test {
 protected:
  DnsAnswers() {
    Serve({Instance("web", "10.0.0.1:80"), Instance("web", "10.0.0.1:81"),
           Instance("web", "10.0.0.2:80"), Instance("web", "[fd00::1]:80"),
           Instance("web", "10.0.0.3:80", false), Instance("web", "10.0.0.4:80", true, false),
           Instance("db", "10.0.0.3:5432", false)});
  }
  void Serve(const std::vector<ZoneInstance>& instances, const std::string& salt = "n1") {
    zone_ = std::make_shared<const Zone>(instances, salt);
  }
  Reply Ask(const std::string& name, uint8_t type, uint16_t edns_bytes = 0,
            Transport transport = Transport::kUdp) {
    return Reply(responder_.Answer(QueryFor(name, type, edns_bytes), transport));
  }
  Rcode RcodeOf(const Wire& query) {
    return Reply(responder_.Answer(query, Transport::kUdp)).rcode;
  }

  std::shared_ptr<const Zone> zone_;
  Responder responder_{"s.test", [this](const Labels&) { return zone_; }};
};

TEST_F(DnsAnswers, ListsEachServedAddressOnce) {
  EXPECT_THAT(Ask("web.s.test", LDNS_RR_TYPE_A).answer,
              UnorderedElementsAre("web.s.test. A 10.0.0.1", "web.s.test. A 10.0.0.2"));
  EXPECT_THAT(Ask("web.s.test", LDNS_RR_TYPE_AAAA).answer, ElementsAre("web.s.test. AAAA fd00::1"));
}

TEST_F(DnsAnswers, AllAddsFailingInstancesButNotThoseOfDeadMembers) {
  EXPECT_THAT(Ask("web.all.s.test", LDNS_RR_TYPE_A).answer,
              UnorderedElementsAre("web.all.s.test. A 10.0.0.1", "web.all.s.test. A 10.0.0.2",
                                   "web.all.s.test. A 10.0.0.3"));
  EXPECT_THAT(Ask("_db._tcp.all.s.test", LDNS_RR_TYPE_SRV).answer,
              ElementsAre("_db._tcp.all.s.test. SRV 1 256 5432 0a000003.addr.s.test."));
}

TEST_F(DnsAnswers, SrvTargetsComeWithTheirAddressesAndResolve) {
  const Reply reply = Ask("_web._tcp.s.test", LDNS_RR_TYPE_SRV);
  EXPECT_EQ(reply.answer.size(), 4u);
  EXPECT_THAT(reply.additional,
              ElementsAre("0a000001.addr.s.test. A 10.0.0.1", "0a000002.addr.s.test. A 10.0.0.2",
                          "fd000000000000000000000000000001.addr.s.test. AAAA fd00::1"));
  EXPECT_THAT(Ask("0a000002.addr.s.test", LDNS_RR_TYPE_A).answer, ElementsAre(reply.additional[1]));
}

TEST_F(DnsAnswers, AnExistingNameWithoutRecordsIsNoErrorWithSoa) {
  for (const char* name : {"db.s.test", "_web._tcp.s.test", "_tcp.s.test", "all.s.test",
                           "_tcp.all.s.test", "addr.s.test", "s.test"}) {
    const Reply reply = Ask(name, LDNS_RR_TYPE_A);
    EXPECT_EQ(reply.rcode, Rcode::kNoError) << name;
    EXPECT_THAT(reply.answer, IsEmpty()) << name;
    EXPECT_THAT(reply.authority, ElementsAre(StartsWith("s.test. SOA "))) << name;
  }
  EXPECT_THAT(Ask("s.test", LDNS_RR_TYPE_SOA).answer, ElementsAre(StartsWith("s.test. SOA ")));
}

TEST(DnsNames, MayIncludeTheDatacenter) {
  const std::vector<ZoneMember> members = {{"n1", {*ParseEndpoint("10.0.0.9:1")}}};
  auto zone = std::make_shared<const Zone>(ManyInstances(1), "n1", false, members);
  Responder responder("consul", [&zone](const Labels&) { return zone; }, {.datacenter = "dc1"});
  const auto ask = [&responder](const std::string& name) {
    return Reply(responder.Answer(QueryFor(name, LDNS_RR_TYPE_A), Transport::kUdp));
  };
  for (const char* name : {"web.service.dc1.consul", "n1.node.dc1.consul"}) {
    EXPECT_EQ(ask(name).answer.size(), 1U) << name;
  }
  for (const char* name : {"dc1.consul", "service.dc1.consul"}) {
    EXPECT_EQ(ask(name).rcode, Rcode::kNoError) << name;
  }
  for (const char* name : {"web.service.dc2.consul", "web.dc1.consul"}) {
    EXPECT_EQ(ask(name).rcode, Rcode::kNameError) << name;
  }
}

TEST_F(DnsAnswers, UnknownAndForeignNamesDiffer) {
  for (const char* name : {"nope.s.test", "x.web.s.test", "08080808.addr.s.test"}) {
    EXPECT_EQ(Ask(name, LDNS_RR_TYPE_A).rcode, Rcode::kNameError) << name;
  }
  for (const char* name : {"example.com", "test", "web.xs.test"}) {
    EXPECT_EQ(Ask(name, LDNS_RR_TYPE_A).rcode, Rcode::kRefused) << name;
  }
  EXPECT_EQ(Ask("s.test", LDNS_RR_TYPE_AXFR, 0, Transport::kTcp).rcode, Rcode::kRefused);
}

TEST_F(DnsAnswers, SelectsByTagAndNamesMembers) {
  ZoneInstance blue = Instance("My_Web", "10.0.0.1:80"), reserved = Instance("node", "10.0.0.9:80");
  blue.tags = {"Blue", "v1.2", "rule=Host(`a`)"};
  reserved.tags = {"gw-1"};
  const std::vector<ZoneMember> members = {
      {"GW-1", {blue.endpoint}}, {"a.b", {blue.endpoint}}, {"dead", {}}};
  zone_ = std::make_shared<const Zone>(
      std::vector{blue, reserved, Instance("My_Web", "10.0.0.2:80")}, "", false, members);
  for (const std::string name :
       {"blue.my_web", "v1.2.my_web", "blue.my_web.service", "gw-1.node", "a.b.node"}) {
    EXPECT_THAT(Ask(name + ".s.test", LDNS_RR_TYPE_A).answer,
                ElementsAre(name + ".s.test. A 10.0.0.1"));
  }
  EXPECT_EQ(Ask("_my_web._blue.s.test", LDNS_RR_TYPE_SRV).answer.size(), 1u);
  EXPECT_EQ(Ask("green.my_web.s.test", LDNS_RR_TYPE_A).rcode, Rcode::kNameError);
  EXPECT_THAT(Ask("dead.node.s.test", LDNS_RR_TYPE_A).answer, IsEmpty());
}

TEST_F(DnsAnswers, NotReadyIsAServerFailure) {
  Responder starting("s.test", FollowState([] { return std::make_shared<ClusterState>(); }, ""));
  EXPECT_EQ(Reply(starting.Answer(QueryFor("web.s.test", LDNS_RR_TYPE_A), Transport::kUdp)).rcode,
            Rcode::kServerFailure);
}

TEST_F(DnsAnswers, AllOmitsTheHiddenDocumentOfALiveMember) {
  const auto entries = std::make_shared<const StateEntries>(
      *ApplyStateUpdate({}, {.offer = {{.name = "web", .address = "10.0.0.1", .port = 80}}}));
  ClusterStateRef state = std::make_shared<ClusterState>();
  Responder responder("s.test", FollowState([&state] { return state; }, ""));
  for (const bool visible : {true, false}) {
    state = state->With({{"a", StateDocument{"a", 1, entries, visible}}}, true);
    const Reply reply(
        responder.Answer(QueryFor("web.all.s.test", LDNS_RR_TYPE_A), Transport::kUdp));
    EXPECT_EQ(reply.rcode, Rcode::kNoError);
    EXPECT_EQ(reply.answer.size(), visible ? 1u : 0u);
  }
}

TEST(DnsZones, AChangeKeepsTheZonesAndRepliesOfOtherServices) {
  ClusterStateRef state = std::make_shared<ClusterState>();
  const auto offer = [&state](uint16_t db_port) {
    const auto entries = std::make_shared<const StateEntries>(
        *ApplyStateUpdate({}, {.offer = {{"web", "1", "10.0.0.1", 80},
                                         {"web", "2", "10.0.0.2", 80},
                                         {"db", "db", "10.0.0.3", db_port}}}));
    state = state->With({{"a", StateDocument{"a", 1, entries, true}}}, true);
  };
  const ZoneSource source = FollowState([&state] { return state; }, "");
  Responder responder("s.test", std::cref(source));
  const auto first_address = [&responder] {
    const Wire query = QueryFor("web.s.test", LDNS_RR_TYPE_A);
    return Reply(responder.Answer(query, Transport::kUdp)).answer.at(0);
  };
  offer(1);
  const auto web = source({"web"}), db = source({"db"});
  const std::string first = first_address();
  offer(2);
  EXPECT_EQ(source({"web"}), web);
  EXPECT_NE(source({"db"}), db);
  EXPECT_NE(first_address(), first) << "a new reply would restart the rotation";
}

TEST(DnsZones, ASharedNameFollowsServicesThatNobodyQueried) {
  ClusterStateRef state = std::make_shared<ClusterState>();
  const ZoneSource source = FollowState([&state] { return state; }, "");
  const auto exists = [&source](const Labels& name) { return source(name)->Find(name) != nullptr; };
  const auto address = [](int host) { return Labels{absl::StrCat("0a0000", host), "addr"}; };
  for (int host = 10; host < 100; ++host) {
    // Each step replaces a service with one of another name. `host` is read as hexadecimal.
    const std::string ip = absl::StrCat("10.0.0.", host / 10 * 16 + host % 10);
    const auto entries = std::make_shared<const StateEntries>(*ApplyStateUpdate(
        {},
        {.offer = {{"web", "web", "10.0.0.1", 80}, {absl::StrCat("job", host), "job", ip, 80}}}));
    state = state->With({{"a", StateDocument{"a", 1, entries, true}}}, true);
    ASSERT_TRUE(exists({"web"}));
    if (host % 10 > 1) continue;  // so that the names of removed services accumulate
    EXPECT_TRUE(exists(address(host))) << host;
    EXPECT_FALSE(exists(address(host - 1))) << host;
  }
}

TEST(DnsZones, AMembersZoneOutlastsTheChangesOfOthers) {
  std::shared_ptr<const NodeView> view;
  const auto claims = std::make_shared<const AliveClaims>();
  const auto publish = [&](MemberState state_of_b) {
    const auto next = std::make_shared<NodeView>();
    next->members = {{.name = "a", .claims = claims},
                     {.name = "b", .state = state_of_b, .claims = claims}};
    IndexView(view.get(), *next);
    view = next;
  };
  const ClusterStateRef state = ClusterState().With({}, true);
  const ZoneSource source = FollowState([&] { return state; }, "", [&] { return view; });
  publish(MemberState::kAlive);
  const auto a = source({"a", "node"});
  EXPECT_NE(source({"b", "node"})->Find({"b", "node"}), nullptr);
  publish(MemberState::kLeft);
  EXPECT_EQ(source({"a", "node"}), a);
  EXPECT_EQ(source({"b", "node"})->Find({"b", "node"}), nullptr);
}

Zone WholeZone(const ClusterState& state, const NodeView& view) {
  std::vector<ZoneInstance> instances;
  const auto all = state.Instances("", InstanceFilter::kAll);
  for (const ServiceInstance& one : *all) {
    const bool is_partial =
        state.stale()->unverified.contains(absl::AsciiStrToLower(one.service.name));
    instances.push_back({one.service.name, one.endpoint, 256,
                         one.served || state.StateOf(one.member) != nullptr, one.served,
                         one.service.tags, is_partial, one.member_state, one.stale, one.fallback,
                         one.unchecked});
  }
  std::vector<ZoneMember> members;
  for (const MemberInfo& member : view.members) {
    if (member.state > MemberState::kDead) continue;
    members.push_back({member.name, {}});
    if (member.state != MemberState::kDead) members.back().addresses = member.claims->addresses;
  }
  return Zone(instances, "", state.stale()->is_cut_off, members);
}

TEST(DnsZones, AnswerAsOneZoneOfAllInstancesWould) {
  Texts names = {"_tcp",        "_tcp.all",      "_blue",         "_red",          "_._tcp",
                 "dc1",         "0a000001.addr", "0a000002.addr", "0a000009.addr", "n1.node",
                 "n2.node.dc1", "x.n1.node",     "x.node",        "n.node"};
  for (const std::string service : ChangingCatalog::kServices) {
    for (const char* form : {"$", "$.all", "$.service", "$.service.dc1", "blue.$", "_$._tcp",
                             "_$._blue", "_$._tcp.all.service"}) {
      names.push_back(absl::StrReplaceAll(form, {{"$", service}}));
    }
  }
  ChangingCatalog catalog;
  const ReplyOptions options{.datacenter = "dc1"};
  Responder responder(
      "s.test", FollowState([&] { return catalog.state(); }, "", [&] { return catalog.view(); }),
      options);
  for (int step = 0; step < 400; ++step) {
    catalog.Change();
    const auto whole = std::make_shared<const Zone>(WholeZone(*catalog.state(), *catalog.view()));
    Responder reference("s.test", [&whole](const Labels&) { return whole; }, options);
    for (const std::string& name : names) {
      if (catalog.Pick(2) == 0) continue;  // so that some zones miss several changes
      const Wire query =
          QueryFor(name + ".s.test", name[0] == '_' ? LDNS_RR_TYPE_SRV : LDNS_RR_TYPE_A);
      const Reply reply(responder.Answer(query, Transport::kTcp));
      const Reply expected(reference.Answer(query, Transport::kTcp));
      ASSERT_EQ(reply.rcode, expected.rcode) << name << " at step " << step;
      ASSERT_THAT(reply.answer, ::testing::UnorderedElementsAreArray(expected.answer)) << step;
    }
  }
}

TEST_F(DnsAnswers, ACachedReplyKeepsTheLetterCaseOfEachQuery) {
  for (const std::string name : {"wEb.S.tEsT", "WEB.s.TEST"}) {
    EXPECT_THAT(Ask(name, LDNS_RR_TYPE_AAAA).answer, ElementsAre(name + ". AAAA fd00::1"));
  }
}

TEST_F(DnsAnswers, HasAnNsRecordAndSrvAtThePlainName) {
  EXPECT_THAT(Ask("s.test", LDNS_RR_TYPE_NS).answer, ElementsAre("s.test. NS s.test."));
  EXPECT_EQ(Ask("web.s.test", LDNS_RR_TYPE_SRV).answer.size(), 4u);
}

TEST_F(DnsAnswers, ACutOffNodeFailsInsteadOfDenyingAService) {
  zone_ = std::make_shared<const Zone>(
      std::vector{Instance("web", "10.0.0.1:80"), Instance("db", "10.0.0.2:80", false)}, "", true);
  for (const char* name : {"db.s.test", "_db._tcp.s.test", "unknown.s.test"}) {
    EXPECT_EQ(Ask(name, LDNS_RR_TYPE_A).rcode, Rcode::kServerFailure) << name;
  }
  EXPECT_EQ(Ask("web.s.test", LDNS_RR_TYPE_AAAA).rcode, Rcode::kNoError);
  EXPECT_EQ(Ask("_tcp.s.test", LDNS_RR_TYPE_A).rcode, Rcode::kNoError);
}

TEST_F(DnsAnswers, ALimitedReplyRotatesThroughAllAddresses) {
  Serve(ManyInstances(300));
  Responder limited("s.test", [this](const Labels&) { return zone_; },
                    {.ttl_s = 5, .addresses_max = 2});
  std::set<std::string> first;
  for (int i = 0; i < 300; ++i) {
    const Reply reply(limited.Answer(QueryFor("web.s.test", LDNS_RR_TYPE_A, 512), Transport::kUdp));
    ASSERT_EQ(reply.answer.size(), 2u);
    EXPECT_FALSE(reply.truncated);
    first.insert(reply.answer[0]);
  }
  EXPECT_EQ(first.size(), 300u);
  EXPECT_THAT(*first.begin(), StartsWith("web.s.test. 5 IN A "));
  const Reply all(limited.Answer(QueryFor("web.all.s.test", LDNS_RR_TYPE_A), Transport::kTcp));
  EXPECT_EQ(all.answer.size(), 300u);
}

TEST_F(DnsAnswers, EachAddressComesFirstInTurn) {
  Serve(ManyInstances(5));
  std::set<std::string> first;
  for (int i = 0; i < 5; ++i) first.insert(Ask("web.s.test", LDNS_RR_TYPE_A, 1232).answer.at(0));
  EXPECT_EQ(first.size(), 5u);
}

TEST_F(DnsAnswers, TruncatesToTheSizeThatTheClientAccepts) {
  Serve(ManyInstances(2000));
  for (const auto& [edns_bytes, transport, limit] :
       std::vector<std::tuple<uint16_t, Transport, size_t>>{{0, Transport::kUdp, 512},
                                                            {100, Transport::kUdp, 512},
                                                            {1232, Transport::kUdp, 1232},
                                                            {65535, Transport::kUdp, 8192},
                                                            {512, Transport::kTcp, 65535}}) {
    const Reply reply = Ask("_web._tcp.s.test", LDNS_RR_TYPE_SRV, edns_bytes, transport);
    EXPECT_TRUE(reply.truncated);
    EXPECT_LE(reply.size, limit);
    EXPECT_GT(reply.size, limit - 80);
    EXPECT_EQ(reply.additional.size(), reply.answer.size());
  }
}

TEST_F(DnsAnswers, ATruncatedReplyIsStableAndDiffersBetweenNodes) {
  Serve(ManyInstances(100));
  const Texts subset = Ask("_web._tcp.s.test", LDNS_RR_TYPE_SRV).answer;
  EXPECT_FALSE(Ask("_web._tcp.s.test", LDNS_RR_TYPE_SRV, 8192).truncated);
  Serve(ManyInstances(100), "n2");
  EXPECT_NE(Ask("_web._tcp.s.test", LDNS_RR_TYPE_SRV).answer, subset);
  // One more instance replaces at most one record.
  Serve(ManyInstances(101));
  EXPECT_THAT(Texts(subset.begin(), subset.end() - 1),
              IsSubsetOf(Ask("_web._tcp.s.test", LDNS_RR_TYPE_SRV).answer));
}

TEST_F(DnsAnswers, BadQueriesGetAnErrorOrNothing) {
  const Wire good = QueryFor("web.s.test", LDNS_RR_TYPE_A, 1232);
  const auto with = [&good](size_t at, uint8_t value) {
    Wire changed = good;
    changed[at] = value;
    return changed;
  };
  EXPECT_EQ(RcodeOf(with(2, 5 << 3)), Rcode::kNotImplemented);
  EXPECT_EQ(RcodeOf(with(5, 2)), Rcode::kFormatError);
  EXPECT_EQ(RcodeOf(with(good.size() - 5, 1)), Rcode::kBadVersion);
  EXPECT_EQ(RcodeOf(with(good.size() - 12, LDNS_RR_CLASS_CH)), Rcode::kRefused);
  EXPECT_EQ(RcodeOf(Wire(good.begin(), good.begin() + 15)), Rcode::kFormatError);
  EXPECT_THAT(responder_.Answer(with(2, 0x80), Transport::kUdp), IsEmpty());
  EXPECT_THAT(responder_.Answer(Wire(11), Transport::kUdp), IsEmpty());
}

TEST_F(DnsAnswers, TheCacheIsBounded) {
  for (int i = 0; i < 10'000; ++i) {
    responder_.Answer(QueryFor(absl::StrCat(i, ".s.test"), LDNS_RR_TYPE_A), Transport::kUdp);
    ASSERT_LE(responder_.cache_bytes(), Responder::kCacheBytesMax);
  }
}

class DnsOverTcp : public ::testing::Test {
 protected:
  void Start(const ServerLimits& limits) {
    server_ = *Server::Open(*ParseIp("127.0.0.1"), limits);
    const auto zone = std::make_shared<const Zone>(ManyInstances(1), "");
    server_->Start(Responder("s.test", [zone](const Labels&) { return zone; }));
  }

  Descriptor Connect() const {
    Descriptor fd(socket(AF_INET, SOCK_STREAM, 0));
    const timeval limit{.tv_sec = 30};
    setsockopt(fd.get(), SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    const sockaddr_in address{AF_INET, htons(server_->bound().port), {htonl(INADDR_LOOPBACK)}};
    EXPECT_EQ(connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
    return fd;
  }

  static void Send(const Descriptor& fd, const Wire& bytes) {
    EXPECT_GT(send(fd.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL), 0);
  }

  // Sends all queries before it reads the first reply.
  static void ExpectAnswers(const Descriptor& fd, int count) {
    const Wire query = QueryFor("web.s.test", LDNS_RR_TYPE_A);
    for (int i = 0; i < count; ++i) {
      Send(fd, {0, static_cast<uint8_t>(query.size())});
      Send(fd, query);
    }
    for (int i = 0; i < count; ++i) {
      Wire wire(2);
      ASSERT_EQ(recv(fd.get(), wire.data(), 2, MSG_WAITALL), 2);
      wire.resize(wire[1]);
      ASSERT_GT(recv(fd.get(), wire.data(), wire.size(), MSG_WAITALL), 0);
      EXPECT_THAT(Reply(wire).answer, ElementsAre("web.s.test. A 10.0.0.1"));
    }
  }

  static bool IsClosed(const Descriptor& fd) {
    char byte = 0;
    return recv(fd.get(), &byte, 1, 0) == 0;
  }

  std::unique_ptr<Server> server_;
};

TEST_F(DnsOverTcp, ANewClientReplacesTheOneThatWaitedLongest) {
  Start({.connections_max = 2, .deadline = std::chrono::hours(1)});
  const Descriptor first = Connect(), second = Connect();
  ExpectAnswers(second, 1);
  ExpectAnswers(first, 3);
  const Descriptor third = Connect();
  ExpectAnswers(third, 1);
  EXPECT_TRUE(IsClosed(second));
  ExpectAnswers(first, 1);
}

TEST_F(DnsOverTcp, ASlowClientIsDisconnected) {
  Start({.deadline = std::chrono::milliseconds(20)});
  EXPECT_TRUE(IsClosed(Connect()));
}

TEST_F(DnsOverTcp, AnOversizedQueryEndsTheConnection) {
  Start({.deadline = std::chrono::hours(1)});
  const Descriptor client = Connect();
  Send(client, {0xff, 0xff});
  EXPECT_TRUE(IsClosed(client));
}

TEST_F(DnsOverTcp, ABusyAddressIsAnError) {
  Start({});
  EXPECT_EQ(ErrorCode(Server::Open(server_->bound()).status()), "ADDRESS_IN_USE");
}

}  // namespace
}  // namespace sotto::dns
