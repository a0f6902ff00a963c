// Tests `sotto keys` when each host has its own store. The same key has a different generation on
// each host, and is copied between hosts in a file.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <boost/json.hpp>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "tests/cmd/sotto/fake_daemon.h"
#include "tests/support/raw_sqlite.h"
#include "tests/support/read_file.h"
#include "tests/support/temp_dir.h"

namespace sotto::testing {
namespace {

namespace json = boost::json;
using ::testing::HasSubstr;
using ::testing::Not;

std::string Envelope(const std::string& schema, const json::value& data) {
  return json::serialize(json::object{{"schema", "sotto." + schema + "/1"},
                                      {"observer", "gw-1"},
                                      {"as_of", "2026-11-21T14:02:11.120Z"},
                                      {"complete", true},
                                      {"data", data}});
}

const char kAsk[] = "GET /v1/keys/status?ask=1";
const char kNotSpread[] =
    R"({"status":409,"code":"KEY_NOT_SPREAD","title":"t","detail":"gw-2 lacks it","fix":"f"})";

// Key 2 is ACTIVE, and key 3 may be PREPARED. The CLI queries gw-1. gw-2 is alive and gw-3 is dead.
struct Apart {
  std::string active = "9f3c-21aa";
  bool is_next = false;
  json::value gw2_held = 2, gw3_held = 2;
  std::string gw2_held_id = "9f3c-21aa", gw3_held_id = "9f3c-21aa";  // empty: not reported
  std::string store = "sqlite:/var/lib/sotto/sotto.db";
  bool gw2_answers = true;
  bool is_shared = false;  // all members write to this store
};

std::string StatusApart(const Apart& apart) {
  const auto member = [&](const char* name, json::value held, const std::string& held_id) {
    const bool is_dead = std::string(name) == "gw-3";
    const bool is_self = std::string(name) == "gw-1";
    return json::object{{"name", name},
                        {"state", is_dead ? "dead" : "alive"},
                        {"living", !is_dead},
                        {"held", std::move(held)},
                        {"sealing", 2},
                        {"held_id", held_id.empty() ? json::value() : json::value(held_id)},
                        {"sealing_id", apart.active},
                        {"trouble", nullptr},
                        {"seen_s", 0.1},
                        {"in_store", is_self || apart.is_shared},
                        {"answered", is_self || (!is_dead && apart.gw2_answers)},
                        {"key_drops", nullptr},
                        {"keks", nullptr}};
  };
  json::value next;
  if (apart.is_next) {
    next = json::object{{"generation", 3}, {"id", "41d0-77be"}, {"automatic", false}};
  }
  return Envelope(
      "key_status",
      json::object{{"cluster", "edge-prod"},
                   {"store", json::object{{"url", apart.store}, {"ok", true}}},
                   {"active", json::object{{"generation", 2}, {"id", apart.active}}},
                   {"next", next},
                   {"retiring", json::array()},
                   {"members", json::array{member("gw-1", apart.is_next ? 3 : 2, apart.active),
                                           member("gw-2", apart.gw2_held, apart.gw2_held_id),
                                           member("gw-3", apart.gw3_held, apart.gw3_held_id)}},
                   {"key_agreed", true}});
}

std::string KeyRow(int generation, const char* id) {
  return R"({"generation":)" + std::to_string(generation) + R"(,"id":")" + id +
         R"(","state":"prepared"})";
}

class KeysApart : public ::testing::Test {
 protected:
  KeysApart() : daemon_(dir_.File("s")) {}

  RunResult Ask(std::vector<std::string> args) {
    args.insert(args.begin(), {"--target", "unix:" + dir_.File("s"), "keys"});
    return RunSotto(args);
  }

  std::vector<json::value> Posts() const {
    std::vector<json::value> posts;
    for (const auto& request : daemon_.requests()) {
      if (request.line.starts_with("POST ")) posts.push_back(json::parse(request.body));
    }
    return posts;
  }

  TempDir dir_;
  FakeDaemon daemon_;
};

TEST_F(KeysApart, StatusDoesNotClaimThatASilentMemberUsesAnotherKey) {
  json::value status = json::parse(StatusApart({}));
  status.at("data").at("key_agreed") = false;
  json::object& member = status.at("data").at("members").at(1).as_object();
  for (const char* field : {"held", "held_id", "sealing", "sealing_id"}) member[field] = nullptr;
  daemon_.Answer(kAsk, json::serialize(status));
  const std::string silent = Ask({"status"}).out;
  EXPECT_THAT(silent, HasSubstr("SOME KEYS ARE UNKNOWN"));
  EXPECT_THAT(silent, HasSubstr("check UDP"));

  member["sealing_id"] = "41d0-77be";
  daemon_.Answer(kAsk, json::serialize(status));
  EXPECT_THAT(Ask({"status"}).out, HasSubstr("MEMBERS USE DIFFERENT KEYS"));
}

TEST_F(KeysApart, StatusSaysThatOthersMayRotateUnlessAllSchedulesAreOff) {
  json::value status = json::parse(StatusApart({}));
  json::array& members = status.at("data").at("members").as_array();
  members[0].as_object()["has_schedule"] = false;
  daemon_.Answer(kAsk, json::serialize(status));
  EXPECT_THAT(Ask({"status"}).out, HasSubstr("other members may still rotate"));
  for (json::value& member : members) member.as_object()["has_schedule"] = false;
  daemon_.Answer(kAsk, json::serialize(status));
  EXPECT_THAT(Ask({"status"}).out, HasSubstr("no rotation is scheduled"));
}

TEST_F(KeysApart, StatusComparesSeparateDatabasesByFingerprint) {
  daemon_.Answer(kAsk,
                 StatusApart({.gw3_held = nullptr, .gw2_held_id = "41d0-77be", .gw3_held_id = ""}));
  const RunResult result = Ask({"status"});
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_THAT(result.out, Not(HasSubstr("separate")));
  EXPECT_THAT(result.out, HasSubstr("has key 41d0-77be, which is not in this database"));
  EXPECT_THAT(result.out, HasSubstr("has not reported its keys"));
  EXPECT_THAT(result.out, Not(HasSubstr("lacks")));
}

TEST_F(KeysApart, AnOldAnswerDoesNotProveThatAStoppedHostLacksTheKey) {
  daemon_.Answer(kAsk, StatusApart({.is_next = true}));
  const std::string out = Ask({"status"}).out;
  EXPECT_THAT(out, ::testing::ContainsRegex("gw-2[^\n]* lacks 41d0-77be"));
  EXPECT_THAT(out, ::testing::ContainsRegex("gw-3[^\n]* may lack 41d0-77be"));
}

TEST_F(KeysApart, StatusNotesMixedDatabases) {
  daemon_.Answer(kAsk, StatusApart({.store = "postgres://db/app"}));
  EXPECT_THAT(Ask({"status"}).out, HasSubstr("gw-2 and gw-3 use separate databases"));
}

TEST_F(KeysApart, AStoppedHostWithItsOwnDatabaseKeepsNoOldKey) {
  daemon_.Answer(std::string(kAsk) + "&dry_run=rotate", StatusApart({}));
  EXPECT_THAT(Ask({"rotate", "--dry-run", "--retire-after", "1h"}).out,
              HasSubstr("accept 9f3c-21aa for 1h\n"));
}

TEST_F(KeysApart, LsDistinguishesMissingKeysFromUnreportedOnes) {
  std::string rows = kKeysJson;
  const std::string dead = R"({"name":"gw-6","state":"dead","trouble":null})";
  const std::string unheard = R"({"name":"gw-6","state":"dead","trouble":null,"heard":false})";
  for (size_t at = 0; (at = rows.find(dead, at)) != std::string::npos; at += unheard.size()) {
    rows.replace(at, dead.size(), unheard);
  }
  rows.insert(rows.find("\"held_by\""), "\"other_stores\":2,");
  daemon_.Answer("GET /v1/keys?ask=1", rows);
  const RunResult result = Ask({"ls"});
  EXPECT_THAT(result.out,
              HasSubstr("missing on: gw-3 (KEK_MISSING); may be missing on: gw-6 (dead)"));
  EXPECT_THAT(result.out, HasSubstr("2 members use separate databases"));
}

TEST_F(KeysApart, AKeyCanBeSelectedByFingerprint) {
  daemon_.Answer(
      "GET /v1/keys?removed=1",
      Envelope("keys",
               json::parse("[" + KeyRow(4, "41d0-77be") + "," + KeyRow(3, "9f3c-21aa") + "," +
                           KeyRow(2, "0000-0001") + "," + KeyRow(1, "0000-0001") + "]")));
  daemon_.Answer("POST /v1/keys/activate",
                 Envelope("key_activate", json::object{{"generation", 4}}));
  daemon_.Answer("POST /v1/keys/remove", Envelope("key_remove", json::object{{"generation", 3}}));
  EXPECT_EQ(Ask({"activate", "41d0-77be"}).exit, 0);
  EXPECT_EQ(Ask({"activate", "41D0-77BE"}).exit, 0);
  EXPECT_THAT(Ask({"remove", "9f3c-21aa"}).out,
              HasSubstr("Key 9f3c-21aa (generation 3) is REMOVED"));
  const auto posts = Posts();
  ASSERT_EQ(posts.size(), 3u);
  EXPECT_EQ(posts[0], json::parse(R"({"generation":4})"));
  EXPECT_EQ(posts[1], json::parse(R"({"generation":4})"));
  EXPECT_EQ(posts[2], json::parse(R"({"generation":3})"));
  const RunResult unknown = Ask({"activate", "41d0-77bf"});
  EXPECT_EQ(unknown.exit, 1);
  EXPECT_THAT(unknown.err,
              HasSubstr("error KEY_UNKNOWN: this node's database has no key 41d0-77bf"));
  EXPECT_THAT(unknown.err, HasSubstr("sotto keys import --prepared --from FILE"));
  const RunResult two = Ask({"activate", "0000-0001"});
  EXPECT_EQ(two.exit, 2);
  EXPECT_THAT(two.err, HasSubstr("0000-0001 is the fingerprint of generations 2 and 1"));
  EXPECT_EQ(Posts().size(), 3u) << "nothing was asked for";
}

TEST_F(KeysApart, ActivateListsSeparateHostsThatLackTheKey) {
  daemon_.Answer("POST /v1/keys/activate",
                 Envelope("key_activate", json::object{{"generation", 3}}));
  daemon_.Answer("GET /v1/keys/status",
                 StatusApart({.is_next = true, .gw2_held = 3, .gw2_held_id = "41d0-77be"}));
  const RunResult result = Ask({"activate", "3"});
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_THAT(result.err, HasSubstr("gw-3 (dead) lacks the key"));
  EXPECT_THAT(result.err, Not(HasSubstr("gw-2")));
  // Members that share the store read the key from it.
  FakeDaemon shared(dir_.File("h"));
  shared.Answer("POST /v1/keys/activate",
                Envelope("key_activate", json::object{{"generation", 3}}));
  shared.Answer("GET /v1/keys/status", StatusApart({.is_next = true, .is_shared = true}));
  EXPECT_THAT(RunSotto({"--target", dir_.File("h"), "keys", "activate", "3"}).err,
              Not(HasSubstr("lack")));
}

TEST_F(KeysApart, ARefusedActivationSaysWhereToImportTheKey) {
  daemon_.Answer("POST /v1/keys/activate", kNotSpread, 409);
  daemon_.Answer("GET /v1/keys/status", StatusApart({.is_next = true}));
  const RunResult result = Ask({"activate", "3"});
  EXPECT_EQ(result.exit, 5);
  EXPECT_THAT(result.err, HasSubstr("run `sotto keys import --prepared --from FILE` on gw-2"));
  EXPECT_THAT(result.err, Not(HasSubstr("--skip")));
  // An embedded node does not report its keys, and has no store to import into.
  FakeDaemon program(dir_.File("p"));
  program.Answer("POST /v1/keys/activate", kNotSpread, 409);
  program.Answer("GET /v1/keys/status",
                 StatusApart({.is_next = true, .gw2_held = nullptr, .gw2_answers = false}));
  EXPECT_THAT(RunSotto({"--target", dir_.File("p"), "keys", "activate", "3"}).err,
              HasSubstr("sotto keys activate 3 --skip gw-2\n"));
}

// A host with a configuration, a store and a key that is in use.
class OneHost : public KeysApart {
 protected:
  void SetUp() override {
    ASSERT_EQ(Run({"config", "init", "--cluster", "edge-prod", "--name", "gw-1", "--bind",
                   "127.0.0.1:23090", "--create-store"})
                  .exit,
              0);
    old_id_ = Run({"keys", "generate", "--to", Old()}).out.substr(0, 9);
    new_id_ = Run({"keys", "generate", "--to", New()}).out.substr(0, 9);
  }
  // Creates sotto's own tables, as a node does.
  void Use() {
    ASSERT_EQ(Run({"keys", "import", "--from", Old()}).exit, 0);
    ASSERT_EQ(Run({"keys", "import", "--prepared", "--from", Old()}).exit, 5);
  }
  std::string Config() const { return dir_.File("c/sottod.toml"); }
  std::string Old() const { return dir_.File("old.key"); }
  std::string New() const { return dir_.File("new.key"); }
  std::string StoreUrl() const { return "sqlite:" + dir_.File("c/state/sotto.db"); }
  RunResult Run(std::vector<std::string> words, const RunOptions& options = {}) {
    words.insert(words.begin(), {"--config", Config(), "--target", "unix:" + dir_.File("s")});
    return RunSotto(words, options);
  }
  std::string InUse() {
    const std::string out = dir_.File("out.key");
    const RunResult result = Run({"keys", "export", "--to", out});
    unlink(out.c_str());
    return result.out.substr(0, 9);
  }

  std::string old_id_, new_id_;
};

TEST_F(OneHost, ReplacingAKeyThatLiveMembersUseRequiresConfirmation) {
  Use();
  daemon_.Answer(kAsk,
                 StatusApart({.active = old_id_, .gw2_held_id = old_id_, .store = StoreUrl()}));
  const std::vector<std::string> replace = {"keys", "import", "--from", New(), "--replace"};
  const RunResult refused = Run(replace);
  EXPECT_EQ(refused.exit, 5);
  EXPECT_THAT(refused.err, HasSubstr("refused CONFIRMATION_NEEDED"));
  EXPECT_THAT(refused.err, HasSubstr("gw-2"));
  EXPECT_THAT(refused.err, Not(HasSubstr("gw-3"))) << "it is dead";
  EXPECT_THAT(refused.err, HasSubstr("--yes"));
  EXPECT_EQ(InUse(), old_id_);
  const RunResult asked =
      Run(replace, {.in = "n\n", .err_is_terminal = true, .in_is_terminal = true});
  EXPECT_EQ(asked.exit, 5);
  EXPECT_THAT(asked.err, HasSubstr("cannot communicate with gw-2"));
  EXPECT_EQ(InUse(), old_id_);
  std::vector<std::string> sure = replace;
  sure.emplace_back("--yes");
  const RunResult done = Run(sure);
  EXPECT_EQ(done.exit, 0) << done.err;
  EXPECT_THAT(done.err, HasSubstr("sotto keys export --to FILE")) << "how to undo it";
  EXPECT_EQ(InUse(), new_id_);
}

TEST_F(OneHost, ReplacesTheKeyWithoutConfirmationIfNoMemberIsCutOff) {
  Use();
  // gw-2 already has the new key, or the daemon uses another store, or gw-2 shares the store.
  const Apart rows[] = {{.active = old_id_, .gw2_held_id = new_id_, .store = StoreUrl()},
                        {.active = old_id_, .gw2_held_id = old_id_, .store = "sqlite:/other.db"},
                        {.active = new_id_, .gw2_held_id = new_id_, .store = StoreUrl()}};
  for (const Apart& apart : rows) {
    FakeDaemon daemon(dir_.File("d"));
    daemon.Answer(kAsk, StatusApart(apart));
    const auto run = [&](const std::string& key) {
      return RunSotto({"--config", Config(), "--target", "unix:" + dir_.File("d"), "keys", "import",
                       "--replace", "--from", key});
    };
    EXPECT_EQ(run(New()).exit, 0);
    EXPECT_EQ(InUse(), new_id_);
    ASSERT_EQ(Run({"keys", "import", "--replace", "--yes", "--from", Old()}).exit, 0);
  }
  // No confirmation is needed either if no daemon is running.
  const RunResult alone = RunSotto({"--config", Config(), "--target", "unix:" + dir_.File("none"),
                                    "keys", "import", "--replace", "--from", New()});
  EXPECT_EQ(alone.exit, 0) << alone.err;
}

// Deleting the row is a deliberate way to replace the key without --replace, so it only warns.
TEST_F(OneHost, AnImportAfterTheRowWasDeletedSucceedsWithAWarning) {
  Use();
  daemon_.Answer(kAsk,
                 StatusApart({.active = old_id_, .gw2_held_id = old_id_, .store = StoreUrl()}));
  RawSqlite(dir_.File("c/state/sotto.db")).Run("DELETE FROM Systems");
  const RunResult result = Run({"keys", "import", "--from", New()});
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_THAT(result.err, HasSubstr("cannot communicate with gw-2"));
  EXPECT_THAT(result.err, HasSubstr("sotto keys export --to FILE"));
  EXPECT_EQ(InUse(), new_id_);
}

// A key was written directly into the row. A host with its own SQLite file does not adopt it.
TEST_F(OneHost, TheCommandsInTheRowChangedErrorResolveIt) {
  Use();
  RawSqlite store(dir_.File("c/state/sotto.db"));
  std::string text = ReadFile(New());
  text.pop_back();
  store.Run("UPDATE Systems SET Value = '" + text + "'");
  const std::string third = dir_.File("third.key");
  ASSERT_EQ(Run({"keys", "generate", "--to", third}).exit, 0);
  const std::vector<std::string> prepare = {"keys", "import", "--prepared", "--from", third};
  const RunResult refused = Run(prepare);
  EXPECT_EQ(refused.exit, 75);
  EXPECT_THAT(refused.err, HasSubstr("ROW_CHANGED"));
  EXPECT_THAT(refused.err, HasSubstr("sotto keys export --to FILE"));
  EXPECT_THAT(refused.err, HasSubstr("sotto keys import --from FILE --replace"));
  const std::string in_use = dir_.File("in_use.key");
  ASSERT_EQ(Run({"keys", "export", "--to", in_use}).exit, 0);
  ASSERT_EQ(Run({"keys", "import", "--from", in_use, "--replace"}).exit, 0);
  EXPECT_EQ(InUse(), old_id_);
  EXPECT_EQ(Run(prepare).exit, 0);
}

TEST_F(OneHost, AnImportExplainsHowToRemoveTheKeyFile) {
  EXPECT_THAT(Run({"keys", "import", "--from", Old()}).err, HasSubstr("shred -u " + Old()));
  EXPECT_THAT(Run({"keys", "import", "--prepared", "--from", New()}).err,
              HasSubstr("shred -u " + New()));
  const RunResult piped = Run({"keys", "import", "--from", "-"}, {.in = ReadFile(Old())});
  EXPECT_EQ(piped.exit, 0) << piped.err;
  EXPECT_THAT(piped.err, Not(HasSubstr("shred")));
}

// sottod does the same at startup.
TEST_F(OneHost, AnImportCreatesTheStoreOnlyIfTheConfigurationAllowsIt) {
  const std::string state = dir_.File("c/state");
  std::filesystem::remove_all(state);
  const RunResult unasked = Run({"keys", "import", "--from", Old()});
  EXPECT_THAT(unasked.err, HasSubstr("DB_MISSING"));
  EXPECT_FALSE(std::filesystem::exists(state));
  std::filesystem::create_directories(dir_.File("c/conf.d"));
  std::ofstream(dir_.File("c/conf.d/store.toml")) << "[store]\ncreate = true\n";
  EXPECT_THAT(Run({"keys", "export", "--to", dir_.File("x")}).err, HasSubstr("DB_MISSING"));
  EXPECT_FALSE(std::filesystem::exists(state)) << "who reads makes nothing";
  const RunResult early = Run({"keys", "import", "--prepared", "--from", Old()});
  EXPECT_THAT(early.err, HasSubstr("KEY_MISSING")) << "there is none to lie beside";
  std::filesystem::remove_all(state);
  const RunResult made = Run({"keys", "import", "--from", Old()});
  EXPECT_EQ(made.exit, 0) << made.err;
  EXPECT_EQ(InUse(), old_id_);
  EXPECT_EQ(std::filesystem::status(state).permissions(), std::filesystem::perms::owner_all);
}

}  // namespace
}  // namespace sotto::testing
