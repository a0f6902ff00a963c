// Tests the requests that `sotto evict` sends to the daemon and the follow-up steps that it prints.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/json.hpp>
#include <cstdlib>
#include <string>
#include <vector>

#include "tests/cmd/sotto/fake_daemon.h"
#include "tests/support/temp_dir.h"

namespace sotto::testing {
namespace {

namespace json = boost::json;
using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

std::string Envelope(const std::string& schema, const std::string& data) {
  return R"({"schema":"sotto.)" + schema +
         R"(/1","observer":"gw-1","as_of":"2026-11-21T14:02:11.120Z","complete":true,"data":)" +
         data + "}";
}

std::string KeyStatus() {
  return Envelope("key_status", R"({"security":{},
    "cluster":"edge-prod","store":{"ok":true},"active":{"generation":13,"id":"41d0-77be"},
    "members":[{"name":"gw-1","state":"alive","living":true,"held":13,"sealing":13},
               {"name":"gw-2","state":"alive","living":true,"held":13,"sealing":13}]})");
}

class Evict : public ::testing::Test {
 protected:
  Evict() : daemon_(dir_.File("s")) { daemon_.Answer("GET /v1/members?all=1", kMembersJson); }

  void AnswersKeyStatus() { daemon_.Answer("GET /v1/keys/status", KeyStatus()); }
  // Both live members already encrypt with the key that replaces the exposed one.
  void AnswersAKeyChange() {
    daemon_.Answer("GET /v1/keys/status?ask=1", KeyStatus());
    daemon_.Answer("POST /v1/keys/replace",
                   Envelope("key_prepare", R"({"generation":13,"id":"41d0-77be","resumed":true,)"
                                           R"("active":{"generation":12,"id":"9f3c-21aa"}})"));
  }
  std::vector<json::value> Posted(const std::string& path) const {
    std::vector<json::value> bodies;
    for (const auto& request : daemon_.requests()) {
      if (request.line == "POST " + path) bodies.push_back(json::parse(request.body));
    }
    return bodies;
  }
  void Answers(const std::string& data) {
    daemon_.Answer("POST /v1/evict", Envelope("evict", data));
  }
  RunResult Run(std::vector<std::string> words) {
    std::vector<std::string> all = {"--target", dir_.File("s"), "evict"};
    all.insert(all.end(), words.begin(), words.end());
    return RunSotto(all);
  }

  TempDir dir_;
  FakeDaemon daemon_;
};

TEST_F(Evict, ReportsConfirmationsAndSecretsThatTheHostStillHas) {
  AnswersKeyStatus();
  Answers(R"({"name":"gw-3","refused_by":["gw-1","gw-2"],"unheard":["gw-5"],)"
          R"("ended_invitations":1,"still_knows":["encryption.kek","store.password"]})");
  const RunResult result = Run({"gw-3", "--yes", "--keep-key", "--timeout", "1s"});
  EXPECT_EQ(result.exit, 3) << result.err;
  EXPECT_THAT(result.out, HasSubstr("Evicted gw-3. 2 of 3 live members confirmed it."));
  EXPECT_THAT(result.err,
              AllOf(HasSubstr("gw-5 did not confirm the eviction of gw-3"),
                    HasSubstr("sotto invite"), HasSubstr("key-encryption key (encryption.kek)"),
                    HasSubstr("database password (store.password)")));
  EXPECT_EQ(Posted("/v1/evict").front(), json::parse(R"({"name":"gw-3","rekey":false})"));
}

TEST_F(Evict, SaysThatTheListOfAdmittedHostsIsIncomplete) {
  AnswersKeyStatus();
  Answers(R"({"name":"gw-3","refused_by":["gw-1"],"unheard":[],"admitted_hosts":["web-1"],)"
          R"("admitted_hosts_truncated":true})");
  EXPECT_THAT(Run({"gw-3", "--yes", "--keep-key"}).err,
              AllOf(HasSubstr("also admitted web-1"), HasSubstr("tokens_revoked")));
}

TEST_F(Evict, RequiresConfirmation) {
  const RunResult result = Run({"gw-3"});
  EXPECT_EQ(result.exit, 5);
  EXPECT_THAT(result.err, HasSubstr("nothing was changed"));
  for (const auto& request : daemon_.requests()) EXPECT_THAT(request.line, Not(HasSubstr("POST")));
}

TEST_F(Evict, AnUnknownNameRequiresTheForgottenFlag) {
  const RunResult result = Run({"gw-33", "--yes", "--keep-key"});
  EXPECT_NE(result.exit, 0);
  EXPECT_THAT(result.err, AllOf(HasSubstr("MEMBER_UNKNOWN"), HasSubstr("did you mean gw-3?"),
                                HasSubstr("--forgotten")));
  AnswersKeyStatus();
  Answers(R"({"name":"gw-33","refused_by":["gw-1"],"unheard":[]})");
  EXPECT_EQ(Run({"gw-33", "--yes", "--keep-key", "--forgotten"}).exit, 0);
}

TEST_F(Evict, FailsIfTheCaDirectoryIsMissing) {
  AnswersKeyStatus();
  const RunResult result = Run({"gw-3", "--yes", "--ca-dir", dir_.File("none")});
  EXPECT_NE(result.exit, 0);
  EXPECT_THAT(result.err, HasSubstr("FILE_MISSING"));
}

TEST_F(Evict, WaitsForEveryMemberAndThenForTheNewKey) {
  AnswersKeyStatus();
  AnswersAKeyChange();
  Answers(R"({"name":"gw-3","refused_by":["gw-1"],"unheard":["gw-2"]})");
  Answers(R"({"name":"gw-3","refused_by":["gw-1","gw-2"],"unheard":[]})");
  const RunResult result = Run({"gw-3", "--yes"});
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_THAT(result.out, AllOf(HasSubstr("2 of 2 live members confirmed it"), HasSubstr("Done")));
  EXPECT_THAT(Posted("/v1/evict"), ElementsAre(json::parse(R"({"name":"gw-3","rekey":true})"),
                                               json::parse(R"({"name":"gw-3","check":true})")));
  ASSERT_EQ(Posted("/v1/keys/replace").size(), 1u);
  EXPECT_FALSE(Posted("/v1/keys/replace")[0].at("leaked").as_bool());
}

TEST_F(Evict, RepeatsAnOrderThatMissesAnAdmissionAndNamesIssuersThatAreDown) {
  AnswersKeyStatus();
  Answers(R"({"name":"gw-3","refused_by":["gw-1"],"unheard":["gw-2"]})");
  Answers(R"({"name":"gw-3","refused_by":[],"unheard":["gw-1","gw-2"],"uncovered_unix_ms":9})");
  Answers(R"({"name":"gw-3","refused_by":["gw-1","gw-2"],"unheard":[],"issuers_down":["gw-4"]})");
  const RunResult result = Run({"gw-3", "--yes", "--keep-key"});
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_THAT(result.err, HasSubstr("Issuers that are down: gw-4."));
  const json::value order = json::parse(R"({"name":"gw-3","rekey":false})");
  EXPECT_THAT(Posted("/v1/evict"),
              ElementsAre(order, json::parse(R"({"name":"gw-3","check":true})"), order));
}

TEST_F(Evict, AMemberThatCannotSaveTheEvictionIsExit3) {
  AnswersKeyStatus();
  Answers(R"({"name":"gw-3","refused_by":["gw-1"],"unheard":["gw-2"],"unwritable":["gw-2"]})");
  const RunResult result = Run({"gw-3", "--yes", "--timeout", "1s"});
  EXPECT_EQ(result.exit, 3);
  EXPECT_THAT(result.err, AllOf(HasSubstr("EVICTION_UNCONFIRMED: gw-2 did not confirm"),
                                HasSubstr("gw-2 blocked gw-3 but cannot save the eviction"),
                                HasSubstr("change the key without this command")));
  EXPECT_TRUE(Posted("/v1/keys/replace").empty());
}

TEST_F(Evict, WarnsThatAnEvictedIssuerHasTheCaKey) {
  AnswersKeyStatus();
  AnswersAKeyChange();
  Answers(R"({"name":"gw-3","refused_by":["gw-1","gw-2"],"unheard":[],"was_issuer":true})");
  const RunResult result = Run({"gw-3", "--yes"});
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_THAT(result.err, AllOf(HasSubstr("gw-3 was an issuer and may still have the CA key"),
                                HasSubstr("`sotto ca rotate --compromised`")));
}

TEST_F(Evict, WarnsOfDatabaseAccessUntilItIsRemoved) {
  AnswersKeyStatus();
  AnswersAKeyChange();
  Answers(R"({"name":"gw-3","refused_by":["gw-1","gw-2"],"unheard":[],"has_store_access":true})");
  Answers(R"({"name":"gw-3","refused_by":["gw-1","gw-2"],"unheard":[]})");
  const RunResult evicted = Run({"gw-3", "--yes"});
  EXPECT_EQ(evicted.exit, 0) << evicted.err;
  EXPECT_THAT(evicted.err,
              AllOf(HasSubstr("gw-3 may still read new keys from the shared database"),
                    HasSubstr("pg_terminate_backend"), HasSubstr("KILL USER"),
                    HasSubstr("pgbouncer"), HasSubstr("`sotto evict gw-3 --access-removed`")));
  const RunResult removed = Run({"gw-3", "--access-removed"});
  EXPECT_EQ(removed.exit, 0) << removed.err;
  EXPECT_THAT(removed.out, HasSubstr("Recorded that gw-3 has no database access"));
  EXPECT_EQ(Posted("/v1/evict").back(),
            json::parse(R"({"name":"gw-3","rekey":true,"access_removed":true})"));
  EXPECT_EQ(Posted("/v1/keys/replace").size(), 2u) << "the key changes again";
}

TEST_F(Evict, AccessRemovedNamesTheNextHostAfterARestore) {
  json::value status = json::parse(KeyStatus());
  status.at("data").at("store") =
      json::parse(R"({"ok":false,"code":"STORE_EXPOSED","message":"gw-4 may log in"})");
  daemon_.Answer("GET /v1/keys/status", json::serialize(status));
  Answers(R"({"name":"gw-3","refused_by":["gw-1","gw-2"],"unheard":[]})");
  const RunResult result = Run({"gw-3", "--access-removed"});
  EXPECT_EQ(result.exit, 3) << result.err;
  EXPECT_THAT(result.err, HasSubstr("gw-4 may log in"));
  EXPECT_TRUE(Posted("/v1/keys/replace").empty());
}

TEST_F(Evict, AccessRemovedFailsWhileTheDatabaseIsExposed) {
  json::value status = json::parse(KeyStatus());
  status.at("data").at("security") = json::parse(
      R"({"unmet":[{"code":"STORE_EXPOSED","message":"gw-3 wrote","members":["gw-3"]}]})");
  AnswersKeyStatus();
  AnswersAKeyChange();
  daemon_.Answer("GET /v1/keys/status?ask=1", json::serialize(status));
  Answers(R"({"name":"gw-3","refused_by":["gw-1","gw-2"],"unheard":[]})");
  const RunResult result = Run({"gw-3", "--access-removed"});
  EXPECT_EQ(result.exit, 3) << result.err;
  EXPECT_THAT(result.err, AllOf(HasSubstr("STORE_EXPOSED"), HasSubstr("gw-3 wrote")));
}

TEST_F(Evict, AccessRemovedDoesNotComeFromTheEnvironment) {
  setenv("SOTTO_ACCESS_REMOVED", "1", 1);
  const RunResult result = Run({"gw-3"});
  unsetenv("SOTTO_ACCESS_REMOVED");
  EXPECT_EQ(result.exit, 5) << "it asks for confirmation, as without the variable";
  EXPECT_TRUE(Posted("/v1/evict").empty());
}

}  // namespace
}  // namespace sotto::testing
