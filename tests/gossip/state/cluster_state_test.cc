// Updates, service records, snapshots, watchers and placement, without a node.
#include "sotto/cluster_state.h"

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "gossip/state/cluster_state_internals.h"
#include "gossip/state/placement.h"
#include "gossip/state/state_board.h"
#include "sotto/endpoint_text.h"
#include "sotto/state_update.h"
#include "sotto/state_watch.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

Service Web() { return {.name = "web", .port = 80}; }

ClusterStateRef With(const ClusterState& state, const std::string& member,
                     const StateUpdate& update, bool visible = true) {
  const StateDocument document{
      .member = member,
      .version = 1,
      .entries = std::make_shared<const StateEntries>(ApplyStateUpdate({}, update).value()),
      .visible = visible,
      .address = *ParseEndpoint("10.0.0.1:7950")};
  return state.With({{member, document}}, true);
}

ClusterStateRef WebOn(int members) {
  ClusterStateRef state = std::make_shared<const ClusterState>();
  for (int i = 0; i < members; ++i) {
    state = With(*state, "m" + std::to_string(i), {.offer = {Web()}});
  }
  return state;
}

std::string MembersOf(const std::vector<ServiceInstance>& instances) {
  std::string text;
  for (const ServiceInstance& instance : instances) text += instance.member + " ";
  return text;
}

TEST(StateUpdateTest, EachLimitAllowsItsValueAndRefusesOneMore) {
  const auto set = [](StateEntries keys) { return ApplyStateUpdate({}, {.set = std::move(keys)}); };
  SOTTO_EXPECT_OK(set({{std::string(128, 'k'), std::string(16'384, '\0')}}));
  EXPECT_THAT(set({{"k", std::string(16'385, 'v')}}), HasCode("STATE_TOO_LARGE"));
  for (const std::string& key : {std::string(129, 'k'), std::string(), std::string("a b")}) {
    EXPECT_THAT(set({{key, "v"}}), HasCode("STATE_KEY_INVALID"));
  }
  EXPECT_THAT(set({{"_sotto/x", "v"}}), HasCode("STATE_KEY_RESERVED"));
  EXPECT_THAT(ApplyStateUpdate({}, {.unset = {"_sotto/service/web"}}),
              HasCode("STATE_KEY_RESERVED"));
  StateEntries many, large;
  for (int i = 0; i < 512; ++i) many[std::to_string(i)];
  for (const char* key : {"a", "b", "c", "d"}) large[key].assign(16'383, 'v');
  for (const StateEntries& full : {many, large}) {
    SOTTO_EXPECT_OK(set(full));
    EXPECT_EQ(DecodeStateEntries(EncodeStateEntries(full)), full);
    EXPECT_THAT(ApplyStateUpdate(full, {.set = {{"e", ""}}}), HasCode("STATE_TOO_LARGE"));
    StateEntries over = full;
    over["e"];
    EXPECT_EQ(DecodeStateEntries(EncodeStateEntries(over)), std::nullopt);
  }
  StateUpdate services;
  for (int i = 0; i < 64; ++i) services.offer.push_back({"web", std::to_string(i), "", 80});
  SOTTO_EXPECT_OK(ApplyStateUpdate({}, services));
  services.offer.push_back(Web());
  EXPECT_THAT(ApplyStateUpdate({}, services), HasCode("STATE_TOO_LARGE"));
  EXPECT_THAT(ApplyStateUpdate({}, {.offer = {Web(), Web()}}), HasCode("SERVICE_INVALID"));
}

TEST(StateUpdateTest, AFullDocumentDropsItsChecksInsteadOfAnInstance) {
  const Service web{.name = "web", .port = 80, .check = {.kind = SharedCheck::Kind::kConnect}};
  const auto offer_with_room = [&web](size_t room) {
    const StateEntries filled{{"k", std::string(kStateBytesMax - 1 - room, 'x')}};
    return ApplyStateUpdate(filled, {.offer = {web}});
  };
  const auto kind_with_room = [&](size_t room) {
    return DecodeServiceRecord("web", offer_with_room(room)->at(ServiceKey("web")))->check.kind;
  };
  const size_t with_check = ServiceKey("web").size() + EncodeServiceRecord(web).size();
  const size_t without_check = with_check - std::string_view("check=tcp 0\n").size();
  ASSERT_TRUE(offer_with_room(without_check).ok());
  EXPECT_EQ(kind_with_room(without_check), SharedCheck::Kind::kUnknown);
  EXPECT_EQ(kind_with_room(with_check), SharedCheck::Kind::kConnect);
  EXPECT_FALSE(offer_with_room(without_check - 1).ok());
}

TEST(ServiceRecordTest, EveryHealthRoundTripsAtTheSameLength) {
  Service service{"web", "web-1", "2001:db8::1", 8080, 256, {{"zone", "a=b/c"}, {"empty", ""}}};
  const size_t length = EncodeServiceRecord(service).size();
  for (int status = 0; status <= static_cast<int>(ServiceStatus::kDraining); ++status) {
    for (int reason = 0; reason <= static_cast<int>(ServiceReason::kError); ++reason) {
      service.status = static_cast<ServiceStatus>(status);
      service.reason = static_cast<ServiceReason>(reason);
      EXPECT_EQ(EncodeServiceRecord(service).size(), length);
      EXPECT_EQ(DecodeServiceRecord("web-1", EncodeServiceRecord(service)), service);
    }
  }
}

TEST(ServiceRecordTest, AReceiverRejectsTextThatCouldActInAConfigurationFile) {
  const std::string good = "name=web\nport=80\nstatus=passing\n";
  EXPECT_TRUE(DecodeServiceRecord("web", good + "later=field\n"));
  EXPECT_EQ(DecodeServiceRecord("web", good + "status=later\n")->status, ServiceStatus::kFailing);
  EXPECT_FALSE(DecodeServiceRecord("a;b", good));
  EXPECT_FALSE(DecodeServiceRecord("", good));
  EXPECT_FALSE(DecodeServiceRecord("web", good + std::string("address=::1\0;", 13)));
  for (const char* line : {"name=_web",
                           "tag=",
                           "tag=a\rb",
                           "tag=\xff",
                           "meta.a-b=c;",
                           "name=a.b",
                           "name=-a",
                           "port=0",
                           "port=65536",
                           "port=80;",
                           "weight=0",
                           "weight=257",
                           "address=example.com",
                           "address=fe80::1%;x",
                           "address=0.0.0.0",
                           "label.a=b;",
                           "label.a=b c",
                           "label.a=$x",
                           "label.a=b,c",
                           "label.a=\r",
                           "label.__a=b",
                           "label.=b",
                           "x"}) {
    EXPECT_FALSE(DecodeServiceRecord("web", good + line)) << line;
  }
}

TEST(ServiceRecordTest, TagsAndNewLabelKeysUseFieldsThatOlderNodesSkip) {
  Service service{.name = "node_exporter",
                  .id = "host:9100",
                  .port = 80,
                  .labels = {{"app.version", "1"}, {"zone", "a"}},
                  .tags = {"rule=Host(`a`) && b", "blue"}};
  const std::string record = EncodeServiceRecord(service);
  EXPECT_THAT(record, ::testing::HasSubstr("meta.app.version=1\nlabel.zone=a\ntag=rule="));
  EXPECT_EQ(DecodeServiceRecord(service.id, record), service);
  service.tags.assign(8, std::string(kServiceTagBytesMax, 't'));
  SOTTO_EXPECT_OK(ValidateService(service));
  service.tags.emplace_back("t");
  EXPECT_THAT(ValidateService(service), HasCode("SERVICE_INVALID"));
  service.tags = {"a\nport=1"};
  EXPECT_THAT(ValidateService(service), HasCode("SERVICE_INVALID"));
}

TEST(ServiceRecordTest, AReceiverRepeatsOnlyAValidCheck) {
  using Kind = SharedCheck::Kind;
  Service service{.name = "web", .id = "web", .port = 80};
  for (const SharedCheck& check :
       {SharedCheck(), SharedCheck{Kind::kUnknown}, SharedCheck{Kind::kConnect, 81},
        SharedCheck{Kind::kHttp, 0, "/a=b"}, SharedCheck{Kind::kHttp, 81, "/", {200, 429}, 500}}) {
    service.check = check;
    EXPECT_EQ(DecodeServiceRecord("web", EncodeServiceRecord(service)), service);
  }
  const std::string record = "name=web\nport=80\nstatus=passing\n";
  EXPECT_EQ(DecodeServiceRecord("web", record)->check.kind, Kind::kUnknown);
  for (const char* text :
       {"later 1", "tcp", "tcp 65536", "http 0 1", "http 0 1 http://a/", "http 0 1 /a\rHost:b",
        "http 0 1 / HTTP/1.0", "http 0 1 /a?b", "http 0 1 / 100", "http 0 -1 /"}) {
    EXPECT_EQ(DecodeServiceRecord("web", record + "check=" + text)->check, SharedCheck()) << text;
  }
  service.check.path = "/\nport=1";
  EXPECT_THAT(ValidateService(service), HasCode("SERVICE_INVALID"));
}

TEST(ServiceRecordTest, ACheckHasItsPaceInOwnFieldsUnlessThatIsTheDefault) {
  Service service{.name = "web", .id = "web", .port = 80};
  service.check = {.kind = SharedCheck::Kind::kHttp, .path = "/"};
  EXPECT_EQ(EncodeServiceRecord(service).find("check."), std::string::npos);
  service.check.interval_ms = 30'000;
  service.check.fall = 3;
  const std::string record = EncodeServiceRecord(service);
  EXPECT_NE(record.find("\ncheck=http 0 2000 /\ncheck.interval_ms=30000\ncheck.fall=3\n\n"),
            std::string::npos);
  EXPECT_EQ(DecodeServiceRecord("web", record), service);
  EXPECT_EQ(DecodeServiceRecord("web", record + "check.rise=-1\ncheck.fall=9x\n"), service);
}

// Sets the member's state, and gives it an instance of web with `tag`.
ClusterStateRef WithMember(const ClusterState& state, const std::string& member,
                           MemberState member_state, const std::string& tag = "any") {
  Service service = Web();
  service.tags = {tag};
  const ClusterStateRef offered = With(state, member, {.offer = {service}});
  StateDocument document = *offered->StateOf(member);
  document.member_state = member_state;
  document.visible = member_state != MemberState::kDead;
  return state.With({{member, document}}, true);
}

TEST(ClusterStateTest, UncheckedInstancesAreServedWhereTheyOutnumberThePassingOnes) {
  StaleSet stale;
  for (const char* member : {"b", "c"}) {
    stale.accepting.emplace(member, "web", *ParseEndpoint("10.0.0.1:80"));
  }
  stale.unchecked = stale.accepting;
  ClusterStateRef state = ClusterState().WithStale(stale);
  state = WithMember(*state, "a", MemberState::kAlive, "primary");
  state = WithMember(*state, "b", MemberState::kDead, "primary");
  EXPECT_EQ(MembersOf(*state->Instances("web")), "a ");
  for (const MemberState third : {MemberState::kSuspect, MemberState::kDead}) {
    state = WithMember(*state, "c", third, "replica");
    EXPECT_EQ(MembersOf(*state->Instances("web")), "a b c ");
    EXPECT_EQ(MembersOf(*state->InstancesWithTag("web", "primary")), "a ");
  }
  state = WithMember(*state, "d", MemberState::kSuspect);
  EXPECT_EQ(MembersOf(*state->Instances("web")), "a b c d ");
  state = WithMember(*state, "d", MemberState::kAlive);
  EXPECT_EQ(MembersOf(*state->Instances("web")), "a d ");
  EXPECT_EQ(MembersOf(*state->InstancesWithTag("web", "replica")), "c ");
}

TEST(ClusterStateTest, ASuspicionDoesNotReviveAMemberThatIsKnownToBeDead) {
  const StaleSet dead{.known_dead = {"a"}};
  const ClusterStateRef suspected = WithMember(ClusterState(), "a", MemberState::kSuspect);
  for (const ClusterStateRef& state :
       {suspected->WithStale(dead),
        WithMember(*ClusterState().WithStale(dead), "a", MemberState::kSuspect)}) {
    EXPECT_TRUE(state->Instances("web", InstanceFilter::kLiving)->empty());
    EXPECT_THAT(state->Owners("web", "key"), HasCode("TOO_FEW_INSTANCES"));
    EXPECT_EQ(MembersOf(*WithMember(*state, "a", MemberState::kAlive)->Instances("web")), "a ");
    EXPECT_EQ(MembersOf(*state->WithStale({})->Instances("web")), "a ");
  }
}

using Names = std::set<std::string>;

TEST(ClusterStateTest, OnlyTheServiceOfAChangedInstanceCountsAsChanged) {
  Service db{.name = "DB", .port = 5432};
  const ClusterStateRef both = With(*WebOn(2), "m0", {.offer = {Web(), db}});
  const auto changed_by = [&both](const StateUpdate& update) {
    return ClusterStateInternals::ChangedServices(*both, *With(*both, "m0", update));
  };
  EXPECT_EQ(ClusterStateInternals::ChangedServices(ClusterState(), *both), (Names{"db", "web"}));
  EXPECT_EQ(changed_by({.set = {{"k", "v"}}, .offer = {Web(), db}}), Names{});
  EXPECT_EQ(changed_by({.offer = {Web()}}), Names{"db"});
  EXPECT_EQ(changed_by({.offer = {Web(), db, {.name = "api", .port = 1}}}), Names{"api"});
  db.status = ServiceStatus::kDraining;
  EXPECT_EQ(changed_by({.offer = {Web(), db}}), Names{"db"});
  EXPECT_EQ(
      ClusterStateInternals::ChangedServices(*both, *both->With({{"m1", {.member = "m1"}}}, true)),
      Names{"web"});

  // A draining instance is equal in a hidden document, but kLiving omits it.
  const ClusterStateRef shown = With(*both, "m2", {.offer = {db}});
  EXPECT_EQ(
      ClusterStateInternals::ChangedServices(*shown, *With(*shown, "m2", {.offer = {db}}, false)),
      Names{"db"});
}

TEST(ClusterStateTest, EachProbeResultChangesItsService) {
  const ClusterStateRef state = WebOn(1);
  const std::tuple key(std::string("m9"), std::string("DB"), *ParseEndpoint("10.0.0.9:1"));
  const StaleSet restored{.restored = {{.service = {.name = "DB"}, .member = "m9"}}};
  for (const StaleSet& stale :
       {StaleSet{.accepting = {key}}, StaleSet{.fallbacks = {key}}, StaleSet{.unchecked = {key}},
        StaleSet{.unverified = {"db"}}, restored}) {
    const ClusterStateRef probed = state->WithStale(stale);
    EXPECT_EQ(ClusterStateInternals::ChangedServices(*state, *probed), Names{"db"});
    EXPECT_EQ(ClusterStateInternals::ChangedServices(*probed, *state), Names{"db"});
    EXPECT_EQ(ClusterStateInternals::ChangedServices(*probed, *probed->WithStale(stale)), Names{});
  }
  const ClusterStateRef before = state->WithStale(restored);
  EXPECT_EQ(
      ClusterStateInternals::ChangedServices(*before, *With(*before, "m9", {.set = {{"k", "v"}}})),
      Names{"db"});
  const ClusterStateRef suspected = WithMember(*state, "a", MemberState::kSuspect);
  EXPECT_EQ(ClusterStateInternals::ChangedServices(*suspected,
                                                   *suspected->WithStale({.known_dead = {"a"}})),
            Names{"web"});
}

TEST(ClusterStateTest, OnlyOneLookupIgnoresTheCaseOfAName) {
  const ClusterStateRef state = With(*WebOn(1), "m1", {.offer = {{.name = "WEB", .port = 80}}});
  EXPECT_EQ(MembersOf(*state->Instances("web")), "m0 ");
  EXPECT_EQ(MembersOf(state->Owners("WEB", "key", 2)->owners), "m1 ");
  EXPECT_EQ(MembersOf(ClusterStateInternals::InstancesIgnoringCase(*state, "Web")), "m1 m0 ");
  EXPECT_EQ(MembersOf(ClusterStateInternals::InstancesIgnoringCase(*state, "")), "");
}

TEST(ClusterStateTest, ATagLimitsTheOwners) {
  Service blue = Web();
  blue.tags = {"blue"};
  const ClusterStateRef state = With(*WebOn(3), "m1", {.offer = {blue}});
  EXPECT_EQ(MembersOf(state->Owners("web", "key", 3, 1, "blue")->owners), "m1 ");
  EXPECT_THAT(state->Owners("web", "key", 1, 1, "green"), HasCode("TOO_FEW_INSTANCES"));
}

TEST(ClusterStateTest, NotReadyIsAnErrorAndNotAnEmptyList) {
  const ClusterStateRef state = WebOn(1)->With({}, false);
  EXPECT_THAT(state->Instances("web"), HasCode("STATE_NOT_READY"));
  EXPECT_THAT(state->Owners("web", "key"), HasCode("STATE_NOT_READY"));
  EXPECT_TRUE(WebOn(1)->Instances("db")->empty());
}

TEST(ClusterStateTest, FiltersSelectByStatusAndVisibility) {
  Service draining = Web();
  draining.status = ServiceStatus::kDraining;
  draining.address = "2001:DB8:0::1";
  ClusterStateRef state = With(*WebOn(1), "m1", {.offer = {draining}});
  state = With(*state, "m2", {.offer = {Web()}}, false);
  EXPECT_EQ(MembersOf(*state->Instances("web")), "m0 ");
  EXPECT_EQ(MembersOf(*state->Instances("web", InstanceFilter::kLiving)), "m0 m1 ");
  const std::vector<ServiceInstance> all = *state->Instances("", InstanceFilter::kAll);
  ASSERT_EQ(MembersOf(all), "m0 m1 m2 ");
  EXPECT_EQ(ToString(all[0].endpoint), "10.0.0.1:80");
  EXPECT_EQ(all[1].service.address, "2001:db8::1");
  EXPECT_EQ(state->StateOf("m2"), nullptr);
  EXPECT_EQ(With(*state, "m0", {.set = {{"k", "v"}}, .offer = {Web()}})->services_revision(),
            state->services_revision());
}

TEST(StateWatchTest, APrefixWatcherGetsOnlyItsKeys) {
  std::vector<std::string> calls;
  const StateWatcher watcher = WatchPrefix("a/", [&](const std::vector<StateChange>& changes) {
    std::string& text = calls.emplace_back();
    for (const StateChange& change : changes) {
      for (const auto& [key, value] : change.set) text += "+" + key + "=" + value;
      for (const std::string& key : change.unset) text += "-" + key;
    }
  });
  const ClusterStateRef start = WebOn(1);
  watcher(start->With({}, false));
  watcher(start);
  watcher(With(*start, "m", {.set = {{"a/1", "x"}, {"a/2", "x"}, {"b", "x"}}}));
  watcher(With(*start, "m", {.set = {{"a/1", "x"}, {"a/2", "x"}, {"b", "y"}}}));
  watcher(With(*start, "m", {.set = {{"a/2", "y"}}}));
  watcher(With(*start, "m", {.set = {{"a/2", "y"}}}, false));
  EXPECT_EQ(calls, (std::vector<std::string>{"", "+a/1=x+a/2=x", "+a/2=y-a/1", "-a/2"}));
  EXPECT_TRUE(SelectStateKeys(*start->StateOf("m0")->entries, "_").empty());
  EXPECT_EQ(SelectStateKeys(*start->StateOf("m0")->entries, "_sotto/").size(), 1u);
}

// A separate implementation of docs/internals/protocol.md produced these values. They must never
// change.
TEST(PlacementTest, FrozenVectors) {
  const ClusterStateRef state = WebOn(5);
  EXPECT_EQ(PlacementScore("web", "gw-1", "web", "user:42"), 0x14ab602ece569012u);
  EXPECT_EQ(PlacementScore("web", "gw-2", "web", "user:42"), 0xeb59c5e9542cf7feu);
  EXPECT_EQ(PlacementScore("cache", "gw-1", "a", ""), 0xcfe871500db64e34u);
  EXPECT_EQ(MembersOf(state->Owners("web", "a", 9)->owners), "m4 m3 m1 m0 m2 ");
  EXPECT_EQ(MembersOf(state->Owners("web", "user:42", 9)->owners), "m1 m4 m2 m3 m0 ");
  EXPECT_EQ(state->Owners("web", "a")->candidates_hash, 0xe05afdc443482c0du);
}

TEST(PlacementTest, KeysSpreadEvenlyAndOnlyTheLeaversKeysMove) {
  constexpr int kKeys = 30'000;
  const ClusterStateRef ten = WebOn(10), nine = WebOn(9);
  std::map<std::string, int> load;
  for (int i = 0; i < kKeys; ++i) {
    const std::string key = std::to_string(i);
    const Placement before = *ten->Owners("web", key, 2);
    ++load[before.owners[0].member];
    if (i % 10 != 0) continue;
    const size_t heir = before.owners[0].member == "m9" ? 1 : 0;
    ASSERT_EQ(nine->Owners("web", key)->owners[0].member, before.owners[heir].member);
  }
  for (const auto& [member, keys] : load) EXPECT_LE(keys, kKeys / 10 * 105 / 100) << member;
  EXPECT_THAT(nine->Owners("web", "key", 1, 10), HasCode("TOO_FEW_INSTANCES"));
  EXPECT_THAT(nine->Owners("db", "key", 1, 0), HasCode("TOO_FEW_INSTANCES"));
  EXPECT_THAT(nine->Owners("", "key"), HasCode("SERVICE_INVALID"));
}

StateDocument WebAt(const std::string& address, const std::string& advertised) {
  Service web = Web();
  web.address = address;
  return {.member = "m",
          .entries = std::make_shared<const StateEntries>(*ApplyStateUpdate({}, {.offer = {web}})),
          .visible = true,
          .address = *ParseIp(advertised)};
}

TEST(ServiceAddressTest, AnotherHostsLocalAddressNeedsAnAdvertisedAddressOfTheSameKind) {
  const auto count = [](const StateDocument& document) {
    return ClusterState()
        .With({{"m", document}}, true)
        ->Instances("", InstanceFilter::kAll)
        ->size();
  };
  for (const char* local : {"127.0.0.2", "::1", "::ffff:127.0.0.1", "169.254.1.1", "febf::1"}) {
    StateDocument document = WebAt(local, "10.0.0.1");
    EXPECT_EQ(count(document), 0u) << local;
    document.is_self = true;
    EXPECT_EQ(count(document), 1u) << local;
  }
  EXPECT_EQ(count(WebAt("127.0.0.2", "127.0.0.1")), 1u);
  EXPECT_EQ(count(WebAt("169.254.1.1", "169.254.1.2")), 1u);
  EXPECT_EQ(count(WebAt("169.254.1.1", "127.0.0.1")), 0u);
  EXPECT_EQ(count(WebAt("127.0.0.1", "fe80::1")), 0u);
  EXPECT_EQ(count(WebAt("10.0.0.2", "127.0.0.1")), 1u);
}

TEST(ServiceAddressTest, UnchangedRecordsStillFollowTheirMember) {
  StateDocument document = WebAt("", "10.0.0.1");
  ClusterStateRef state = ClusterState().With({{"m", document}}, true);
  const auto apply = [&] {
    state = state->With({{"m", document}}, true);
    return state->Instances("web", InstanceFilter::kAll)->at(0);
  };
  const uint64_t revision = state->services_revision();
  document.entries = std::make_shared<const StateEntries>(
      *ApplyStateUpdate(*document.entries, {.set = {{"load", "1"}}}));
  EXPECT_TRUE(apply().served);
  EXPECT_EQ(state->services_revision(), revision);
  document.address = *ParseIp("10.0.0.2");
  EXPECT_EQ(apply().service.address, "10.0.0.2");
  document.member_state = MemberState::kSuspect;
  EXPECT_EQ(apply().member_state, MemberState::kSuspect);
  document.visible = false;
  EXPECT_FALSE(apply().served);
}

TEST(StateBoardTest, ADocumentThatNobodyReadLeavesNoPendingChange) {
  StateBoard board;
  board.Put(WebAt("", "10.0.0.1"));
  board.Put({.member = "m"});
  EXPECT_EQ(board.Snapshot()->revision(), 0u);
  board.Put(WebAt("", "10.0.0.1"));
  EXPECT_EQ(board.Snapshot()->Documents().size(), 1u);
  board.Put({.member = "m"});
  EXPECT_TRUE(board.Snapshot()->Documents().empty());
}

}  // namespace
}  // namespace sotto
