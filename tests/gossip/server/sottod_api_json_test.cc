#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <boost/json.hpp>
#include <functional>
#include <string>
#include <vector>

#include "gossip/agent/diagnostics/reach_findings.h"
#include "gossip/base/error_details.h"
#include "gossip/server/admin/admin_routes.h"
#include "gossip/server/admin/api_json.h"
#include "gossip/server/admin/api_keys_json.h"
#include "gossip/server/admin/health.h"
#include "gossip/server/codes/advice.h"
#include "gossip/server/codes/codes.h"
#include "sotto/endpoint_text.h"
#include "tests/gossip/server/api/api_schema.h"
#include "tests/gossip/server/fake_backend.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

boost::json::value Data(const std::string& body) { return boost::json::parse(body).at("data"); }

std::vector<std::string> Names(const std::string& members) {
  std::vector<std::string> names;
  const boost::json::value data = Data(members);
  for (const auto& member : data.as_array()) {
    names.emplace_back(member.at("name").as_string());
  }
  return names;
}

template <typename R>
absl::StatusOr<typename R::Request> Parsed(const R& route, std::string_view body,
                                           const std::string& query = "") {
  typename R::Request request;
  const api::Target target = api::ParseTarget(route.method, std::string(route.path) + query);
  if (absl::Status status = api::ParseRequest(target, body, &request); !status.ok()) return status;
  return request;
}

TEST(ApiJson, EveryAnswerFitsTheSchema) {
  const DaemonSnapshot s = MakeSnapshot();
  const Observer observer{"gw-1", s.unix_ms};
  EventRing ring;
  RingEvent event;
  event.event = "suspected";
  event.member = "gw-3";
  event.by = {"gw-2"};
  event.unix_ms = s.unix_ms;
  ring.Append(event);
  const std::vector<std::string> answers = {
      VersionJson(observer, "0.1.0"),
      StatusJson(s),
      MembersJson(s, false),
      MembersJson(s, true),
      MemberJson(s, "gw-3", {}).value(),
      EventsJson(observer, ring.Read(1, 10)),
      Respond(api::kPostJoin, observer, {2}),
      Respond(api::kPostLeave, observer, {true}),
      Respond(api::kPostForget, observer, {"gw-2"}),
      TagsJson(observer, {{"k", "v"}}),
      CertsJson(s),
      Respond(api::kPostReload, observer, {{"log.level"}, {}, {}}),
      ProblemJson(404, MemberJson(s, "gw-9", {}).status())};
  for (const std::string& answer : answers) EXPECT_EQ(CheckAnswer(answer), "") << answer;
}

TEST(ApiJson, OnlyAChangeOfTagsSaysWhetherTheyChanged) {
  const Observer observer{"gw-1", MakeSnapshot().unix_ms};
  const std::vector<Tag> tags = {{"k", "v"}};
  EXPECT_THAT(TagsJson(observer, tags), testing::EndsWith(R"("complete":true,"data":{"k":"v"}})"));
  EXPECT_THAT(TagsJson(observer, tags, false),
              testing::EndsWith(R"("complete":true,"data":{"k":"v"},"changed":false})"));
  EXPECT_THAT(TagsJson(observer, tags, true), testing::EndsWith(R"(},"changed":true})"));
  EXPECT_EQ(CheckAnswer(TagsJson(observer, tags, true)), "");
}

TEST(ApiJson, EveryAnswerAboutKeysFitsTheSchema) {
  const Observer observer{"gw-1", MakeSnapshot().unix_ms};
  FakeKeys keys;
  const auto overview = [&] { return *keys.Keys(false, true); };
  std::vector<std::string> answers = {KeysJson(observer, overview()),
                                      KeyStatusJson(observer, overview())};
  const PrepareOutcome prepared = *keys.PrepareKey({"uid 0"});
  answers.push_back(KeyPrepareJson(observer, prepared));
  answers.push_back(KeysJson(observer, overview()));
  answers.push_back(KeyStatusJson(observer, overview()));
  SOTTO_ASSERT_OK(keys.ActivateKey({13, {}, std::nullopt, "uid 0"}));
  SOTTO_ASSERT_OK(keys.RemoveKey({12, {}, "uid 0"}));
  keys.Change([](KeyOverview& view) {
    view.store = CodedError(absl::StatusCode::kUnavailable, "DB_REFUSED", "nobody listens");
    view.blocked = CodedError(absl::StatusCode::kFailedPrecondition, "KEY_RING_FULL", "four");
    view.members[0].state = std::nullopt;
  });
  answers.push_back(KeysJson(observer, overview()));
  answers.push_back(KeyStatusJson(observer, overview()));
  answers.push_back(Respond(api::kPostKeyActivate, observer, {13}));
  answers.push_back(Respond(api::kPostKeyRemove, observer, {12}));
  answers.push_back(KeyHistoryJson(observer, *keys.KeyHistory(10)));
  answers.push_back(KeyVerifyJson(observer, *keys.VerifyKeys(true, "uid 0")));
  for (const std::string& answer : answers) EXPECT_EQ(CheckAnswer(answer), "") << answer;
}

TEST(ApiJson, KeyHistoryShowsAKeysOrigin) {
  const auto row_of = [](const KeyProvenance& made) {
    const std::string answer =
        KeyHistoryJson({"gw-1", 1'000}, {{1'000, "a member", "prepare", "", 2, KeyId{1}, made}});
    return boost::json::parse(answer).at("data").at(0).as_object();
  };
  const auto leak = row_of({KeyProvenance::kLeak, "007", "uid 0", 1'000, {"gw-3"}});
  EXPECT_EQ(leak.at("detail"), "leak by uid 0 on 007; may lock out gw-3");
  EXPECT_EQ(leak.at("origin").at("host"), "007");
  EXPECT_EQ(row_of({}).at("origin").at("reason"), "unknown");
}

TEST(ApiJson, KeyStatusSaysWhereARotationStands) {
  const Observer observer{"gw-1", MakeSnapshot().unix_ms};
  FakeKeys keys;
  const auto status = [&] { return Data(KeyStatusJson(observer, *keys.Keys(false, false))); };
  EXPECT_TRUE(status().at("next").is_null());
  EXPECT_TRUE(status().at("key_agreed").as_bool());
  SOTTO_ASSERT_OK(keys.PrepareKey({"uid 0"}));
  EXPECT_EQ(status().at("next").at("generation").as_int64(), 13);
  EXPECT_EQ(status().at("active").at("generation").as_int64(), 12);
  const boost::json::value rows = Data(KeysJson(observer, *keys.Keys(false, false)));
  EXPECT_EQ(rows.at(0).at("held_by").as_int64(), 0);
  EXPECT_EQ(rows.at(0).at("missing").as_array().size(), 4u);
  EXPECT_EQ(rows.at(1).at("seals_for").as_int64(), 4);
  SOTTO_ASSERT_OK(keys.ActivateKey({13, {}, std::nullopt, "uid 0"}));
  EXPECT_FALSE(status().at("key_agreed").as_bool()) << "nobody seals with it yet";
  // The dead need not.
  keys.Change([](KeyOverview& view) {
    for (size_t i = 0; i < 3; ++i) view.members[i].sealing = 13;
  });
  EXPECT_TRUE(status().at("key_agreed").as_bool());
  EXPECT_EQ(status().at("retiring").as_array().size(), 1u);
}

TEST(ApiJson, AnOldKeyCountsOnlyTheMembersThatAreKnownToHoldIt) {
  KeyOverview keys;
  keys.keys = {{.generation = 3, .state = "active"},
               {.generation = 2, .state = "retired"},
               {.generation = 1, .state = "removed"}};
  keys.members = {{.name = "self", .held = 3, .sealing = 3, .in_store = true},
                  {.name = "joined-later", .held = 3, .sealing = 3},
                  {.name = "behind", .held = 3, .sealing = 2}};
  const boost::json::value rows = Data(KeysJson({"self", 0}, keys));
  EXPECT_EQ(rows.at(0).at("held_by").as_int64(), 3);
  EXPECT_EQ(rows.at(1).at("held_by").as_int64(), 2);
  EXPECT_EQ(rows.at(2).at("held_by").as_int64(), 0);
}

TEST(ApiJson, OrdersAboutKeysAreChecked) {
  const auto activate =
      Parsed(api::kPostKeyActivate, R"({"generation":13,"skip":["gw-3"],"retire_after_s":0})");
  SOTTO_ASSERT_OK(activate);
  EXPECT_EQ(activate->generation, 13u);
  EXPECT_THAT(activate->skip, ElementsAre("gw-3"));
  EXPECT_EQ(activate->retire_after_s, 0);
  EXPECT_EQ(Parsed(api::kPostKeyActivate, R"({"generation":13})")->retire_after_s, std::nullopt);
  for (const char* body :
       {"", "{}", "[]", R"({"generation":0})", R"({"generation":-1})", R"({"generation":"13"})",
        R"({"generation":1.5})", R"({"generation":13,"skip":"gw-3"})",
        R"({"generation":13,"retire_after_s":-1})", R"({"generation":13,"more":1})"}) {
    EXPECT_THAT(Parsed(api::kPostKeyActivate, body), HasCode("API_BAD_REQUEST")) << body;
  }
  EXPECT_THAT(Parsed(api::kPostKeyRemove, R"({"generation":12,"lock_out":["gw-6"]})")->lock_out,
              ElementsAre("gw-6"));
  EXPECT_THAT(Parsed(api::kPostKeyRemove, R"({"lock_out":[]})"), HasCode("API_BAD_REQUEST"));
  EXPECT_TRUE(Parsed(api::kPostKeyVerify, R"({"repair":true})")->repair);
  EXPECT_FALSE(Parsed(api::kPostKeyVerify, "{}")->repair);
  EXPECT_THAT(Parsed(api::kPostKeyVerify, R"({"repair":1})"), HasCode("API_BAD_REQUEST"));
}

TEST(ApiJson, TheCheckerFindsWhatIsWrong) {
  std::string members = MembersJson(MakeSnapshot(), false);
  members.replace(members.find("\"suspect\""), 9, "\"asleep!\"");
  EXPECT_THAT(CheckAnswer(members), HasSubstr("state"));
  EXPECT_THAT(CheckAnswer(R"({"schema":"sotto.join/1","observer":"a","as_of":"2026-11-21T14:02:11Z",
      "complete":true,"data":{"answered":1.5}})"),
              HasSubstr("integer"));
  EXPECT_THAT(CheckAnswer(R"({"schema":"sotto.join/1","observer":"a","as_of":"2026-11-21T14:02:11Z",
      "complete":true,"data":{"answered":1,"more":1}})"),
              HasSubstr("not in the schema"));
  EXPECT_THAT(CheckAnswer(R"({"schema":"sotto.join/1","observer":"a","complete":true,
      "data":{"answered":1}})"),
              HasSubstr("as_of"));
}

TEST(ApiJson, TheEventWordsOfTheSchemaAreThoseOfTheLibrary) {
  std::vector<std::string> words;
  const boost::json::value schema = ApiSchemaText();
  for (const auto& word :
       schema.at("$defs").at("event").at("properties").at("event").at("enum").as_array()) {
    words.emplace_back(word.as_string());
  }
  std::vector<std::string> kinds;
  for (int kind = 0; kind <= static_cast<int>(EventKind::kEventsMissed); ++kind) {
    kinds.emplace_back(ToString(static_cast<EventKind>(kind)));
  }
  kinds.insert(kinds.end(), {"user_event", "query"});  // what members say to each other
  kinds.insert(kinds.end(), {"lock_acquired", "lock_released", "lock_expired", "cluster_changed"});
  kinds.insert(kinds.end(),
               {"service_passing", "service_failing", "service_draining", "service_removed"});
  EXPECT_THAT(words, testing::UnorderedElementsAreArray(kinds));
}

TEST(ApiJson, MembersWithoutAllLeavesOutTheForgottenAndTheLongGone) {
  const DaemonSnapshot s = MakeSnapshot();
  EXPECT_THAT(Names(MembersJson(s, false)), ElementsAre("gw-1", "gw-2", "gw-3"));
  EXPECT_THAT(Names(MembersJson(s, true)), ElementsAre("gw-1", "gw-2", "gw-3", "gw-4", "gw-5"));
}

TEST(ApiJson, AMemberIsTold) {
  const auto member = Data(MemberJson(MakeSnapshot(), "gw-3", {}).value());
  EXPECT_EQ(member.at("state"), "suspect");
  EXPECT_DOUBLE_EQ(member.at("since_s").as_double(), 1.2);
  EXPECT_DOUBLE_EQ(member.at("dies_in_s").as_double(), 3.8);
  EXPECT_TRUE(member.at("rtt_s").is_null());
  EXPECT_EQ(boost::json::serialize(member.at("suspected_by")), R"(["gw-2","gw-5"])");
  EXPECT_EQ(member.at("addresses").at(0), "127.0.0.3:7950");
  EXPECT_EQ(member.at("certificate_sha256").as_string().size(), 64u);
  const auto other = Data(MemberJson(MakeSnapshot(), "gw-2", {}).value());
  EXPECT_DOUBLE_EQ(other.at("rtt_s").as_double(), 0.0004);
  EXPECT_TRUE(other.at("dies_in_s").is_null());
  EXPECT_THAT(MemberJson(MakeSnapshot(), "gw-9", {}), HasCode("MEMBER_UNKNOWN"));
}

TEST(ApiJson, NumbersAreWrittenWithoutExponents) {
  EXPECT_THAT(MemberJson(MakeSnapshot(), "gw-2", {}).value(), HasSubstr("\"rtt_s\":0.0004,"));
  EXPECT_THAT(MemberJson(MakeSnapshot(), "gw-3", {}).value(), HasSubstr("\"dies_in_s\":3.8,"));
  EXPECT_THAT(StatusJson(MakeSnapshot()), HasSubstr("\"up_s\":3600,"));
}

TEST(ApiJson, StatusCountsAndNamesDrops) {
  const auto data = Data(StatusJson(MakeSnapshot()));
  EXPECT_EQ(data.at("health"), "healthy");
  EXPECT_EQ(data.at("members").at("alive"), 2);
  EXPECT_EQ(data.at("frames").at("dropped").at("bad_tag"), 4);
  EXPECT_EQ(data.at("frames").at("dropped").as_object().size(), kDropReasons - 1);
  EXPECT_EQ(data.at("sync").at("refused").at("CERT_UNTRUSTED"), 2);
  EXPECT_EQ(data.at("views").at("set_hash"), "9c31a0f2d4418877");
  EXPECT_EQ(data.at("key").at("id"), "9f3c-21aa");
  EXPECT_TRUE(data.at("store").at("code").is_null());
}

TEST(ApiJson, BytesThatAreNoTextBecomeText) {
  DaemonSnapshot s = MakeSnapshot();
  s.refusals = {{s.unix_ms, "TLS_FAILED", "10.0.0.9:1", "said \xff\xc3\x28 and \x01"}};
  EXPECT_EQ(CheckAnswer(StatusJson(s)), "");
}

TEST(ApiJson, AProblemBringsThePageOfItsCode) {
  const auto problem = boost::json::parse(
      ProblemJson(404, CodedError(absl::StatusCode::kNotFound, "MEMBER_UNKNOWN", "no gw-9")));
  EXPECT_EQ(problem.at("status"), 404);
  EXPECT_EQ(problem.at("code"), "MEMBER_UNKNOWN");
  EXPECT_EQ(problem.at("detail"), "no gw-9");
  ASSERT_NE(FindCode("MEMBER_UNKNOWN"), nullptr);
  EXPECT_EQ(problem.at("fix").as_string(), FindAdvice("MEMBER_UNKNOWN").fix);
}

// ---- health -----------------------------------------------------------------------------------

struct HealthCase {
  std::string name;
  std::function<void(DaemonSnapshot&)> change;
  std::string code;
  std::string health;
  std::string consequence{};  // the code of a second note
};

class Health : public testing::TestWithParam<HealthCase> {};

TEST_P(Health, OneCauseGivesItsNoteAndLevel) {
  ASSERT_THAT(FindHealthNotes(MakeSnapshot()), testing::IsEmpty());
  DaemonSnapshot s = MakeSnapshot();
  GetParam().change(s);
  const std::vector<HealthNote> notes = FindHealthNotes(s);
  ASSERT_EQ(notes.size(), GetParam().consequence.empty() ? 1u : 2u);
  EXPECT_EQ(notes[0].code, GetParam().code);
  EXPECT_EQ(notes.size() > 1 ? notes[1].code : "", GetParam().consequence);
  EXPECT_FALSE(notes[0].text.empty());
  EXPECT_EQ(OverallHealth(notes), GetParam().health);
}

TEST(InboundHealth, NamesConntrackOnlyBehindNat) {
  for (const bool is_behind_nat : {false, true}) {
    DaemonSnapshot s = MakeSnapshot();
    s = WithView(s, [&](NodeView& v) {
      v.standing.inbound = Inbound::kStreamsOnly;
      v.bound = v.advertised;
      if (is_behind_nat) ++v.bound.at(0).port;
    });
    EXPECT_EQ(FindHealthNotes(s).at(0).text.contains("conntrack"), is_behind_nat);
  }
}

// Of a life of 800 days.
void CertificateEndsIn(DaemonSnapshot& s, int64_t seconds) {
  s.certificates[0].not_after_unix_s = s.unix_ms / 1000 + seconds;
  s.certificates[0].not_before_unix_s = s.certificates[0].not_after_unix_s - 800 * 86'400;
}

const HealthCase kHealthCases[] = {
    {"Isolated", [](auto& s) { s = WithView(s, [](NodeView& v) { v.standing.isolated = true; }); },
     "ISOLATED", "critical"},
    {"Minority", [](auto& s) { s = WithView(s, [](NodeView& v) { v.standing.minority = true; }); },
     "MINORITY", "critical"},
    {"NameConflict",
     [](auto& s) { s = WithView(s, [](NodeView& v) { v.standing.name_conflict = true; }); },
     "NAME_CONFLICT", "critical"},
    {"NotAnnounced",
     [](auto& s) { s = WithView(s, [](NodeView& v) { v.standing.announced = false; }); },
     "NOT_ANNOUNCED", "warning"},
    {"Slow", [](auto& s) { s = WithView(s, [](NodeView& v) { v.standing.health_score = 4; }); },
     "SLOW_NODE", "warning"},
    {"Left", [](auto& s) { s = WithView(s, [](NodeView& v) { v.standing.left = true; }); }, "LEFT",
     "warning"},
    {"ViewsDiffer", [](auto& s) { s = WithView(s, [](NodeView& v) { v.views_agree = 1; }); },
     "VIEWS_DIFFER", "healthy"},
    {"NobodyReachesIt",
     [](auto& s) { s = WithView(s, [](NodeView& v) { v.standing.inbound = Inbound::kNothing; }); },
     "ADVERTISE_UNREACHED", "critical"},
    {"OnlyStreamsReachIt",
     [](auto& s) {
       s = WithView(s, [](NodeView& v) { v.standing.inbound = Inbound::kStreamsOnly; });
     },
     "ADVERTISE_UNREACHED", "warning"},
    {"OftenUnreached",
     [](auto& s) {
       s = WithView(s, [](NodeView& v) { v.standing.doubted_by = {"gw-2", "gw-3"}; });
     },
     "ADVERTISE_UNREACHED", "warning"},
    {"TopicsBlocked",
     [](auto& s) { s = WithView(s, [](NodeView& v) { v.unreachable_for_topics = {"gw-2"}; }); },
     "MEMBER_UNREACHABLE", "warning"},
    {"ABrokenLink",
     [](auto& s) { s = WithView(s, [](NodeView& v) { v.standing.relayed = {"gw-2"}; }); },
     "MEMBER_UNREACHABLE", "warning"},
    {"AMemberFlaps", [](auto& s) { s.flapping = {"gw-2"}; }, "MEMBER_FLAPS", "healthy"},
    {"SendsRefused",
     [](auto& s) { s = WithView(s, [](NodeView& v) { v.standing.sends_refused = 2; }); },
     "SENDS_REFUSED", "warning"},
    {"KeyTrouble",
     [](auto& s) {
       s = WithView(s, [](NodeView& v) { v.standing.has_key_errors = true; });
       s.key_trouble_s_ago = 3;
     },
     "KEY_TROUBLE", "critical"},
    {"DatabaseAway",
     [](auto& s) {
       s.store.ok = false;
       s.store.code = "DB_LOCKED";
     },
     "DB_LOCKED", "warning"},
    {"KeyRowGone",
     [](auto& s) {
       s.store.ok = false;
       s.store.code = "KEY_MISSING";
     },
     "KEY_MISSING", "critical"},
    {"CertificateSoon", [](auto& s) { CertificateEndsIn(s, 60 * 86'400 - 1); }, "CERT_EXPIRES_SOON",
     "warning"},
    {"CertificateOver", [](auto& s) { CertificateEndsIn(s, 0); }, "CERT_EXPIRED", "critical"},
    {"ListPastItsDate",
     [](auto& s) {
       s.certificates.push_back({"crl", "O=edge-prod", "O=edge-prod", "01", "", 1, 2, {}, true});
     },
     "CRL_EXPIRED", "warning"},
    {"Refusals",
     [](auto& s) {
       s.refusals = {{s.unix_ms - 1000, "CERT_UNTRUSTED", "10.0.0.9:1", "no"}};
     },
     "PEERS_REFUSED", "healthy"},
    {"AnotherKeyAmongOthers",
     [](auto& s) {
       s.refusals = {{s.unix_ms - 1000, "KEY_MISMATCH", "10.0.0.9:1", "no"}};
     },
     "PEERS_REFUSED", "healthy"},
    {"AnotherKeyAndAlone",
     [](auto& s) {
       s = WithView(s, [](NodeView& v) {
         std::erase_if(v.members, [](const MemberInfo& member) { return !member.is_self; });
       });
       s.refusals = {{s.unix_ms - 1000, "KEY_MISMATCH", "10.0.0.9:1", "no"}};
     },
     "KEY_SPLIT", "warning", "PEERS_REFUSED"},
    {"RevokedAtOneOfMany",
     [](auto& s) {
       s.refusals = {{s.unix_ms - 1000, "TLS_REFUSED_REVOKED", "gw-2", "no"}};
     },
     "PEERS_REFUSED", "healthy"},
    {"Lasting",
     [](auto& s) {
       s.lasting_notes = {{"BAD_ADVERTISE", NoteLevel::kYellow, "loopback"}};
     },
     "BAD_ADVERTISE", "warning"},
};

INSTANTIATE_TEST_SUITE_P(All, Health, testing::ValuesIn(kHealthCases),
                         [](const auto& test) { return test.param.name; });

absl::Status DialFailure(std::string_view code, std::string_view message) {
  return CodedError(absl::StatusCode::kUnavailable, code, message);
}

// Two contacts that fail, each in its way, and one that is this node.
DaemonSnapshot WithSilentContacts(bool is_alone) {
  return WithView(MakeSnapshot(), [&](NodeView& v) {
    v.contacts = {
        {.address = "gw-1:7950", .configured = true, .is_self = true},
        {.address = "10.9.0.2:7950",
         .configured = true,
         .failure = WithDetail(DialFailure("DIAL_FAILED", "any wording"), ErrorDetail::kSystemError,
                               "Connection refused")},
        {.address = "gw-9:7950",
         .configured = true,
         .failure = DialFailure("CONTACT_NOT_RESOLVED", "cannot resolve contact gw-9:7950: no")},
    };
    if (!is_alone) return;
    std::erase_if(v.members, [](const MemberInfo& member) { return !member.is_self; });
  });
}

TEST(HealthContacts, NoneReachedIsToldWithWhatHappenedAtEach) {
  for (const bool is_alone : {true, false}) {
    const DaemonSnapshot s = WithSilentContacts(is_alone);
    const std::vector<HealthNote> notes = FindHealthNotes(s);
    ASSERT_EQ(notes.size(), 1u) << is_alone;
    EXPECT_EQ(notes[0].code, "CONTACTS_UNREACHED");
    EXPECT_EQ(notes[0].level, NoteLevel::kYellow);
    EXPECT_THAT(notes[0].text, HasSubstr("10.9.0.2:7950 (connection refused), gw-9:7950 (name not "
                                         "found)"));
    EXPECT_EQ(notes[0].text.find("gw-1:7950"), std::string::npos);
  }
}

TEST(HealthContacts, AreNoFaultOnceOneAnsweredNorAtTheStartNorWithoutAny) {
  // `sotto wait --healthy` reads from it that the node has not joined yet.
  const auto is_awaited = [](const DaemonSnapshot& s) {
    const std::vector<HealthNote> notes = FindHealthNotes(s);
    return notes.size() == 1 && notes[0].code == "CONTACTS_UNREACHED" &&
           notes[0].level == NoteLevel::kNote && !CheckReadiness(s, notes).back().ok;
  };
  DaemonSnapshot young = WithSilentContacts(true);
  young.up_s = 5;
  EXPECT_TRUE(is_awaited(young));
  young = WithSilentContacts(false);
  young.up_s = 30;  // others found it first; it dials its contacts anew
  EXPECT_THAT(FindHealthNotes(young), testing::IsEmpty());
  const auto with = [](const std::function<void(NodeView&)>& change) {
    return WithView(WithSilentContacts(true), change);
  };
  EXPECT_TRUE(is_awaited(with([](NodeView& v) { v.contacts[1].answered = true; })));
  EXPECT_TRUE(is_awaited(with([](NodeView& v) {
    for (ContactInfo& contact : v.contacts) contact.configured = false;
  })));
  EXPECT_THAT(FindHealthNotes(with([](NodeView& v) { v.contacts.resize(1); })), testing::IsEmpty());
}

TEST(HealthAddresses, OneThatAnInterfaceHasLostIsToldWithTheNewOne) {
  const std::vector<HostView::Address> before = {{"lo", *ParseIp("127.0.0.1")},
                                                 {"eth0", *ParseIp("10.0.3.11")}};
  const std::vector<HostView::Address> after = {{"lo", *ParseIp("127.0.0.1")},
                                                {"eth0", *ParseIp("10.0.3.57")}};
  const std::vector<Endpoint> own = {*ParseEndpoint("10.0.3.11:7950")};
  const std::vector<HealthNote> notes = FindLostAddresses(own, before, after);
  ASSERT_EQ(notes.size(), 1u);
  EXPECT_EQ(notes[0].code, "ADVERTISE_UNREACHED");
  EXPECT_EQ(notes[0].level, NoteLevel::kRed);
  EXPECT_THAT(notes[0].text,
              HasSubstr("10.0.3.11:7950, but interface eth0 no longer has that address"));
  EXPECT_THAT(notes[0].text, HasSubstr("It now has 10.0.3.57:7950."));
  const std::vector<HealthNote> down = FindLostAddresses(own, before, {before[0]});
  ASSERT_EQ(down.size(), 1u);
  EXPECT_THAT(down[0].text, HasSubstr("It now has no address."));
  EXPECT_THAT(FindLostAddresses(own, before, before), testing::IsEmpty());
  // Behind address translation it was never this machine's.
  EXPECT_THAT(FindLostAddresses({*ParseEndpoint("192.0.2.7:7950")}, before, after),
              testing::IsEmpty());
}

TEST(HealthNotes, BordersAndOldFindings) {
  DaemonSnapshot s =
      WithView(MakeSnapshot(), [](NodeView& v) { v.standing.has_key_errors = true; });
  CertificateEndsIn(s, 60 * 86'400);
  s.refusals = {{s.unix_ms - 11 * 60 * 1000, "CERT_UNTRUSTED", "10.0.0.9:1", "no"}};
  s.key_trouble_s_ago = 61;
  // Peers that gave up, and lines that broke.
  s.refusals.push_back({s.unix_ms, "TLS_PEER_CLOSED", "10.0.0.9:1", "closed"});
  s.refusals.push_back({s.unix_ms, "STREAM_TIMEOUT", "10.0.0.9:1", "slow"});
  EXPECT_THAT(FindHealthNotes(s), testing::IsEmpty());
}

TEST(HealthNotes, KeyTroubleEndsWithTheErrorsUnlessTheNodeIsCutOff) {
  DaemonSnapshot s = MakeSnapshot();
  s.key_trouble_s_ago = 10;
  EXPECT_THAT(FindHealthNotes(s), testing::IsEmpty());
  s = WithView(s, [](NodeView& v) { v.standing.isolated = true; });
  EXPECT_EQ(std::ranges::count(FindHealthNotes(s), "KEY_TROUBLE", &HealthNote::code), 1);
}

TEST(HealthNotes, TheWorstStandsFirst) {
  DaemonSnapshot s =
      WithView(MakeSnapshot(), [](NodeView& v) { v.standing.has_key_errors = true; });
  CertificateEndsIn(s, 86'400);
  s.key_trouble_s_ago = 1;
  s.refusals = {{s.unix_ms, "CERT_UNTRUSTED", "10.0.0.9:1", "no"}};
  std::vector<std::string> codes;
  for (const HealthNote& note : FindHealthNotes(s)) codes.push_back(note.code);
  EXPECT_THAT(codes, ElementsAre("KEY_TROUBLE", "CERT_EXPIRES_SOON", "PEERS_REFUSED"));
}

// First of the red ones, since it is why the others came about.
TEST(HealthNotes, TellsAThrownOutNodeThatItIs) {
  DaemonSnapshot s = WithView(MakeSnapshot(), [](NodeView& v) { v.standing.isolated = true; });
  s.refusals = {{s.unix_ms - 1000, "TLS_REFUSED_REVOKED", "gw-2", "no"},
                {s.unix_ms, "CERT_UNTRUSTED", "10.0.0.9:1", "no"}};
  const std::vector<HealthNote> notes = FindHealthNotes(s);
  ASSERT_FALSE(notes.empty());
  EXPECT_EQ(notes[0].code, "EVICTED");
  EXPECT_THAT(notes[0].text, HasSubstr("gw-2"));
}

// ---- what comes in ------------------------------------------------------------------------------

TEST(ApiRequest, TargetsAreDecodedStrictly) {
  const auto target = api::ParseTarget("GET", "/v1/members/gw%2D1?all=1&x=a%20b&flag");
  SOTTO_ASSERT_OK(target.status);
  EXPECT_EQ(target.path, "/v1/members/gw-1");
  EXPECT_EQ(target.query.at("x"), "a b");
  EXPECT_EQ(target.query.at("flag"), "1");
  for (const char* bad : {"", "v1", "/a%2", "/a%zz", "/a%00", "/a?x=1&x=2", "/a?%0a=1"}) {
    EXPECT_THAT(api::ParseTarget("GET", bad).status, HasCode("API_BAD_REQUEST")) << bad;
  }
  EXPECT_THAT(api::ParseTarget("GET", "/" + std::string(2048, 'a')).status,
              HasCode("API_BAD_REQUEST"));
}

TEST(ApiRequest, NumbersAreWholeAndBounded) {
  for (const char* bad : {"", "-1", "1.5", "0x1", "9999999999999999999", "1 "}) {
    EXPECT_THAT(Parsed(api::kGetEvents, "", std::string("?since=") + bad),
                HasCode("API_BAD_REQUEST"))
        << bad;
  }
  const auto request = Parsed(api::kGetEvents, "", "?since=999999999999999999");
  SOTTO_ASSERT_OK(request);
  EXPECT_EQ(request->since, 999'999'999'999'999'999u);
  EXPECT_EQ(request->limit, std::nullopt);
}

TEST(ApiRequest, BodiesThatMakeNoSenseAreRefused) {
  const std::string deep = std::string(100, '[') + std::string(100, ']');
  for (const std::string& bad :
       {std::string("["), std::string("[]"), std::string("{\"contacts\":\"a:1\"}"),
        std::string("{\"contacts\":[]}"), std::string("{\"contacts\":[1]}"),
        std::string("{\"contact\":[\"a:1\"]}"),
        std::string("{\"contacts\":[\"a:1\"],\"timeout_s\":0}"),
        std::string("{\"contacts\":[\"a:1\"],\"timeout_s\":61}"),
        std::string("{\"contacts\":[\"a:1\"],\"timeout_s\":\"5\"}"),
        std::string("{\"contacts\":[\"a:1\"],\"timeout_s\":1e999}"),
        "{\"contacts\":[\"" + std::string(301, 'a') + "\"]}", "{\"contacts\":" + deep + "}"}) {
    EXPECT_THAT(Parsed(api::kPostJoin, bad), HasCode("API_BAD_REQUEST")) << bad;
  }
  const auto good = Parsed(api::kPostJoin, "{\"contacts\":[\"a:1\"],\"timeout_s\":0.25}");
  SOTTO_ASSERT_OK(good);
  EXPECT_EQ(good->timeout_s, 0.25);
  const auto query =
      QueryParamsOf({api::ParseTarget("POST", "/v1/query"), R"({"name":"load","timeout_s":0.25})"});
  SOTTO_ASSERT_OK(query);
  EXPECT_EQ(query->timeout, std::chrono::milliseconds(250));
  EXPECT_THAT(Parsed(api::kPostForget, "{}"), HasCode("API_BAD_REQUEST"));
  EXPECT_THAT(Parsed(api::kPostForget, "{\"name\":\"" + std::string(129, 'a') + "\"}"),
              HasCode("API_BAD_REQUEST"));
  EXPECT_THAT(Parsed(api::kPostTags, "{\"set\":{\"k\":1}}"), HasCode("API_BAD_REQUEST"));
  EXPECT_THAT(Parsed(api::kPostTags, "{\"set\":[\"k\"]}"), HasCode("API_BAD_REQUEST"));
  SOTTO_EXPECT_OK(Parsed(api::kPostLeave, ""));
  EXPECT_THAT(Parsed(api::kPostReload, "{\"x\":1}"), HasCode("API_BAD_REQUEST"));
}

TEST(ReachFindings, AnEarlierSuccessDoesNotProveAOneWayBlock) {
  ReachReport report;
  report.members = {"a", "b"};
  report.rows["a"] = {Reach::kNotAsked, Reach::kNothing};
  report.rows["b"] = {Reach::kDatagram, Reach::kNotAsked};
  const std::vector<ReachFinding> findings = FindReachFaults(report, {});
  ASSERT_EQ(findings.size(), 1U);
  EXPECT_TRUE(
      findings[0].text.ends_with("b -> a worked in a recent probe, but may have failed since"))
      << findings[0].text;
  EXPECT_TRUE(findings[0].fix.starts_with("on b: sotto ping a.")) << findings[0].fix;
}

TEST(Readiness, OnlyTheNodesOwnMissingCaKeyCounts) {
  DaemonSnapshot s = MakeSnapshot();
  s.lasting_notes = {{"ISSUER_PENDING", NoteLevel::kYellow, s.node + " sends it", {"other"}}};
  EXPECT_THAT(StatusJson(s), HasSubstr(R"("ready":true)"));
  s.lasting_notes = {{"ISSUER_PENDING", NoteLevel::kYellow, "any wording", {s.node}}};
  EXPECT_THAT(StatusJson(s), HasSubstr(R"("ready":false,"not_ready_reason":"the node has not)"));
}

TEST(Expiry, TheFindingAndTheCertificateListAgree) {
  DaemonSnapshot s = MakeSnapshot();
  CertificateEndsIn(s, 7 * 86'400);
  EXPECT_THAT(FindHealthNotes(s).at(0).members, ElementsAre(s.node));
  EXPECT_THAT(CertsJson(s), HasSubstr(R"("expiry":"soon")"));
  s.certificates[0].issued_unix_s = s.unix_ms / 1000;
  EXPECT_THAT(FindHealthNotes(s), testing::IsEmpty());
  EXPECT_THAT(CertsJson(s), testing::Not(HasSubstr(R"("expiry":"soon")")));
}

TEST(Advice, AMessageWithItsOwnAdviceGetsNoGeneralFix) {
  const absl::Status error =
      AdvisedError(absl::StatusCode::kPermissionDenied, "NOT_PERMITTED", "choose another id");
  EXPECT_THAT(ProblemJson(403, WithContext(error, "web")),
              HasSubstr(R"("fix":null,"detail_has_fix":true)"));
}

}  // namespace
}  // namespace sotto
