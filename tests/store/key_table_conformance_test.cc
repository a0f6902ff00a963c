// The steps of a rotation in the database, on each of the three.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "crypto/kek/envelope.h"
#include "sotto/coded_error.h"
#include "store/cluster_key.h"
#include "store/open_store.h"
#include "store/schema.h"
#include "store/systems_rows.h"
#include "store/tables/first_key.h"
#include "store/tables/key_table.h"
#include "tests/store/store_under_test.h"
#include "tests/support/status_matchers.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

using testing::Eq;
using testing::HasSubstr;
using testing::SizeIs;

constexpr char kCluster[] = "edge";
constexpr char kKeyA[] = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
constexpr char kKeyB[] = "gIWKj5SZnqOorbK3vMHGy9DV2t/k6e7z";  // 24 bytes
constexpr int64_t kDayMs = 86'400'000;

StoreUnderTest& Store() { return StoreUnderTest::Get(); }
SqlTime Soon() { return std::chrono::steady_clock::now() + std::chrono::seconds(20); }

KekRingRef Keks(uint8_t seed) {
  std::vector<uint8_t> bytes(32);
  for (size_t i = 0; i < bytes.size(); ++i) bytes[i] = static_cast<uint8_t>(seed + 7 * i);
  return *KekRing::Create(*Kek::Create(SecretBytes(bytes)), {});
}

class KeyTableConformance : public testing::Test {
 protected:
  KeyTableConformance() : database_(NewStore()) {
    SOTTO_EXPECT_OK(EnsureSchema(*OpenBase(database_), Soon()));
    SOTTO_EXPECT_OK(OpenTable(database_)->InsertIfAbsent("ClusterEncryptionKey", kKeyA));
  }

  KeyTable Table() {
    return KeyTable(OpenBase(database_), kCluster, [this] { return now_ms_.load(); });
  }
  ClusterRows Read() {
    KeyTable table = Table();
    absl::StatusOr<ClusterRows> rows = table.Read();
    SOTTO_EXPECT_OK(rows);
    return rows.ok() ? *std::move(rows) : ClusterRows();
  }
  std::string States() {
    std::string out;
    for (const KeyRow& key : Read().keys) {
      out += std::to_string(key.generation) + ":" + std::string(ToString(key.state)) + " ";
    }
    return out;
  }
  std::string Run(const std::string& sql) { return Store().Session(database_)->Run(sql); }
  std::string Value() { return Run("SELECT Value FROM Systems WHERE Name='ClusterEncryptionKey'"); }
  void SetValue(const std::string& value) {
    Run("UPDATE Systems SET Value = '" + value + "' WHERE Name = 'ClusterEncryptionKey'");
  }
  void Ack(const std::string& name, uint64_t held, uint64_t sealing) {
    SOTTO_ASSERT_OK(Table().Acknowledge({name, held, sealing, "", now_ms_}));
  }
  // The invariant of key_table.h.
  void ExpectMirrored() {
    const ClusterRows rows = Read();
    ASSERT_NE(rows.active(), nullptr) << States();
    EXPECT_EQ(rows.value, rows.active()->value);
  }

  KeyPolicy policy_;
  std::atomic<int64_t> now_ms_ = 1'764'000'000'000;
  const std::string database_;
};

TEST_F(KeyTableConformance, AdoptsWhatSystemsHolds) {
  EXPECT_THAT(Table().Prepare(policy_, {}), HasCode("KEY_TABLE_EMPTY"));
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-2"));
  EXPECT_EQ(States(), "1:ACTIVE ");
  ExpectMirrored();
  EXPECT_THAT(Table().History(10), IsOkAndHolds(SizeIs(1)));
  // Another cluster in the same database is another cluster.
  KeyTable other(OpenBase(database_), "other");
  EXPECT_THAT(other.Prepare(policy_, {}), HasCode("KEY_TABLE_EMPTY"));
}

TEST_F(KeyTableConformance, RotatesStepByStepAndEachStepAgain) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  Ack("gw-1", 1, 1);
  Ack("gw-2", 1, 1);
  const auto prepared = Table().Prepare(policy_, {.actor = "uid 0"});
  SOTTO_ASSERT_OK(prepared);
  EXPECT_EQ(prepared->generation, 2u);
  EXPECT_FALSE(prepared->resumed);
  const auto again = Table().Prepare(policy_, {.actor = "uid 1"});
  SOTTO_ASSERT_OK(again);
  EXPECT_TRUE(again->resumed);
  EXPECT_EQ(again->id, prepared->id);
  ExpectMirrored();
  EXPECT_EQ(Value(), kKeyA);

  const auto activate = [&] {
    return Table().Activate(policy_, {2, {"gw-1", "gw-2"}, kDayMs, "uid 0"});
  };
  Ack("gw-1", 2, 1);
  EXPECT_THAT(activate(), HasCode("KEY_NOT_SPREAD"));
  EXPECT_THAT(std::string(activate().message()), HasSubstr("not installed yet on gw-2"));
  EXPECT_EQ(States(), "1:ACTIVE 2:PREPARED ");
  Ack("gw-2", 2, 1);
  SOTTO_EXPECT_OK(activate());
  SOTTO_EXPECT_OK(activate());
  EXPECT_EQ(States(), "1:RETIRED 2:ACTIVE ");
  ExpectMirrored();
  EXPECT_NE(Value(), kKeyA);
  EXPECT_EQ(Read().Find(1)->retire_at_ms, now_ms_ + kDayMs);

  EXPECT_THAT(Table().Remove({2, {}, "uid 0"}), HasCode("KEY_IN_USE"));
  EXPECT_THAT(Table().Remove({7, {}, "uid 0"}), HasCode("KEY_UNKNOWN"));
  Ack("gw-1", 2, 2);
  EXPECT_THAT(Table().Remove({1, {}, "uid 0"}), HasCode("KEY_STILL_NEEDED"));
  SOTTO_EXPECT_OK(Table().Remove({1, {"gw-2"}, "uid 0"}));
  SOTTO_EXPECT_OK(Table().Remove({1, {}, "uid 0"}));
  EXPECT_EQ(States(), "1:REMOVED 2:ACTIVE ");
  EXPECT_EQ(Run("SELECT count(*) FROM ClusterKeys WHERE Value IS NULL"), "1");
  EXPECT_THAT(Table().Activate(policy_, {1, {}, 0, ""}), HasCode("KEY_STATE"));

  const auto history = Table().History(10);
  SOTTO_ASSERT_OK(history);
  std::vector<std::string> actions;
  for (const KeyEvent& event : *history) actions.push_back(event.action);
  EXPECT_THAT(actions, testing::UnorderedElementsAre("remove", "activate", "prepare", "adopt"));
}

TEST_F(KeyTableConformance, HoldsFourKeysAndNamesWhoIsInTheWay) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  Ack("gw-6", 1, 1);
  for (uint64_t generation = 2; generation <= 4; ++generation) {
    SOTTO_ASSERT_OK(Table().Prepare(policy_, {}));
    SOTTO_ASSERT_OK(Table().Activate(policy_, {generation, {}, kDayMs, ""}));
  }
  const absl::Status full = Table().Prepare(policy_, {}).status();
  EXPECT_THAT(full, HasCode("KEY_RING_FULL"));
  EXPECT_THAT(std::string(full.message()), HasSubstr("gw-6"));
  SOTTO_ASSERT_OK(Table().ForgetMember("gw-6"));
  SOTTO_ASSERT_OK(Table().Remove({1, {}, ""}));
  SOTTO_EXPECT_OK(Table().Prepare(policy_, {}));
}

TEST_F(KeyTableConformance, TakesARawUpdate) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  SOTTO_EXPECT_OK(Table().TakeExternal(policy_));
  EXPECT_EQ(Read().next(), nullptr);
  SetValue(kKeyB);
  EXPECT_THAT(Table().Prepare(policy_, {}), HasCode("ROW_CHANGED"));
  SOTTO_EXPECT_OK(Table().TakeExternal(policy_));
  SOTTO_EXPECT_OK(Table().TakeExternal(policy_));
  EXPECT_EQ(States(), "1:ACTIVE 2:PREPARED ");
  EXPECT_TRUE(Read().next()->automatic);
  EXPECT_EQ(Value(), kKeyB) << "what the operator wrote stands";
  SOTTO_ASSERT_OK(Table().Activate(policy_, {2, {}, 0, "leader"}));
  ExpectMirrored();
  EXPECT_EQ(Value(), kKeyB);

  // Back to the old key, by hand or by an old copy of the row: never.
  SetValue(kKeyA);
  EXPECT_THAT(Table().TakeExternal(policy_), HasCode("KEY_RETURNS"));
  SetValue(kKeyB);
  SOTTO_ASSERT_OK(Table().Remove({1, {}, ""}));
  SetValue(kKeyA);
  EXPECT_THAT(Table().TakeExternal(policy_), HasCode("KEY_RETURNS"));
  EXPECT_EQ(States(), "1:REMOVED 2:ACTIVE ");
}

// Hosts with a store each do not follow the row: the key comes in a file, too.
TEST_F(KeyTableConformance, PreparesTheKeyThatTheRowHoldsAndNoOther) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  SetValue(kKeyB);
  EXPECT_THAT(Table().Prepare(policy_, {.key = *DrawClusterKey(kCluster, 2), .actor = "uid 0"}),
              HasCode("ROW_CHANGED"));
  const ClusterKeyRef brought = *ParseClusterKey(kKeyB, kCluster, policy_);
  const auto prepared = Table().Prepare(policy_, {.key = brought, .actor = "uid 0"});
  SOTTO_ASSERT_OK(prepared);
  EXPECT_EQ(prepared->id, brought->id());
  EXPECT_EQ(States(), "1:ACTIVE 2:PREPARED ");
  SOTTO_ASSERT_OK(Table().Activate(policy_, {2, {}, kDayMs, "uid 0"}));
  ExpectMirrored();
}

TEST_F(KeyTableConformance, TheRowOfAMemberWithAnotherStoreKeepsNoKey) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  Ack("gw-2", 1, 1);
  SOTTO_ASSERT_OK(Table().Prepare(policy_, {}));
  SOTTO_ASSERT_OK(Table().Activate(policy_, {2, {}, kDayMs, "uid 0"}));
  EXPECT_THAT(Table().Remove({1, {}, "uid 0"}), HasCode("KEY_STILL_NEEDED"));
  SOTTO_ASSERT_OK(Table().Remove({1, {}, "uid 0", {"gw-2"}}));
  EXPECT_EQ(States(), "1:REMOVED 2:ACTIVE ");
}

TEST_F(KeyTableConformance, ChangesNothingForAValueThatIsNoKey) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  const std::pair<const char*, const char*> rows[] = {{"", "KEY_EMPTY"},
                                                      {"not base64!", "KEY_BAD_BASE64"},
                                                      {"AAEC", "KEY_BAD_LENGTH"},
                                                      {"sottok1:x:2:y", "KEY_CORRUPT"}};
  for (const auto& [value, code] : rows) {
    SetValue(value);
    EXPECT_THAT(Table().TakeExternal(policy_), HasCode(code)) << value;
    EXPECT_EQ(States(), "1:ACTIVE ");
    EXPECT_EQ(Value(), value);
  }
  KeyPolicy with_kek;
  with_kek.keks = Keks(3);
  for (const char* value : {"AAEC", "000102030405060708090a0b0c0d0e0f"}) {
    SetValue(value);
    EXPECT_THAT(std::string(Table().Prepare(policy_, {}).status().message()),
                testing::ContainsRegex("ClusterEncryptionKey.*Systems.*UPDATE.*rotate --now"));
    EXPECT_THAT(std::string(Table().TakeExternal(with_kek).message()),
                HasSubstr(". Run `sotto keys rotate --now`"));
  }
  // The step that mends it.
  const auto key = ParseClusterKey(kKeyA, kCluster, policy_);
  SOTTO_ASSERT_OK(Table().Restore(policy_, std::vector<KeyTable::HeldKey>{{*key}}, 1, "uid 0"));
  ExpectMirrored();
  EXPECT_THAT(Table().Restore(policy_, std::vector<KeyTable::HeldKey>{{*key}}, 1, "uid 0"),
              HasCode("KEY_STATE"));
  Run("DELETE FROM Systems");
  EXPECT_THAT(Table().TakeExternal(policy_), HasCode("KEY_MISSING"));
  SOTTO_ASSERT_OK(Table().Restore(policy_, std::vector<KeyTable::HeldKey>{{*key}}, 1, "uid 0"));
  ExpectMirrored();
}

// A host whose key is not that of the others gives it up for theirs, whatever it knows of it.
TEST_F(KeyTableConformance, ReplacesItsKeyByAnyOther) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  const auto replace = [&](const char* text) {
    return Table().Replace(policy_, KeyTable::ReplaceReason::kImport,
                           {*ParseClusterKey(text, kCluster, policy_), kDayMs, "uid 0"});
  };
  const auto first = replace(kKeyB);
  SOTTO_ASSERT_OK(first);
  EXPECT_FALSE(first->resumed);
  EXPECT_EQ(States(), "1:RETIRED 2:ACTIVE ");
  EXPECT_EQ(Value(), kKeyB);
  ExpectMirrored();
  const auto again = replace(kKeyB);
  SOTTO_ASSERT_OK(again);
  EXPECT_TRUE(again->resumed);
  EXPECT_EQ(again->generation, 2u);
  // The operator has tried to mend it in SQL, or by taking the row away.
  SetValue(kKeyA);
  SOTTO_ASSERT_OK(replace(kKeyB));
  ExpectMirrored();
  Run("DELETE FROM Systems");
  SOTTO_ASSERT_OK(replace(kKeyB));
  ExpectMirrored();
  // Back to a key that was removed here.
  Ack("gw-1", 2, 2);
  SOTTO_ASSERT_OK(Table().Remove({1, {}, ""}));
  SOTTO_ASSERT_OK(replace(kKeyA));
  EXPECT_EQ(States(), "2:RETIRED 3:ACTIVE ");
  EXPECT_EQ(Value(), kKeyA);
  ExpectMirrored();
  EXPECT_THAT(Read().malformed, testing::IsEmpty());
  // A full ring makes room.
  for (uint64_t generation = 4; generation <= 5; ++generation) {
    SOTTO_ASSERT_OK(Table().Prepare(policy_, {}));
    SOTTO_ASSERT_OK(Table().Activate(policy_, {generation, {}, kDayMs, ""}));
  }
  SOTTO_ASSERT_OK(replace(kKeyB));
  EXPECT_EQ(States(), "3:RETIRED 4:RETIRED 5:RETIRED 6:ACTIVE ");
}

TEST_F(KeyTableConformance, ANewClusterKeepsAFormerKeyOnlyBesideAnotherProgram) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  const auto plan = [this](Database& database) {
    FirstKeyAction action = FirstKeyAction::kKeep;
    const auto read = [&](SqlTransaction& transaction) {
      const auto planned = PlanFirstKey(transaction, "next", policy_);
      if (planned.ok()) action = planned->action;
      return planned.status();
    };
    SOTTO_EXPECT_OK(database.Transact(SqlMode::kRead, read));
    return action;
  };
  EXPECT_EQ(plan(*OpenBase(database_)), FirstKeyAction::kReplace);
  Run("CREATE TABLE Posts (Id INTEGER)");
  EXPECT_EQ(plan(*OpenBase(database_)), FirstKeyAction::kReuse);
  if (Store().dialect() != SqlDialect::kMysql) return;

  // This user cannot see Posts.
  Run(std::string("CREATE USER narrow IDENTIFIED BY '") + DatabaseServer::kPassword + "'");
  Run("GRANT SELECT ON Systems TO narrow");
  for (const auto& table : kSchemaTables)
    Run("GRANT SELECT ON " + std::string(table) + " TO narrow");
  const DatabaseServer& server = *Store().server();
  const auto narrow = OpenDatabase(server.SocketUrl(database_, "narrow"), server.Options());
  SOTTO_ASSERT_OK(narrow);
  EXPECT_EQ(plan(**narrow), FirstKeyAction::kReuse);
}

TEST_F(KeyTableConformance, SeesWhoElseUsesTheTableAndTheKey) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  EXPECT_EQ(Read().foreign_row, "");
  EXPECT_THAT(Read().same_key, testing::IsEmpty());
  KeyTable other(OpenBase(database_), "other");
  SOTTO_ASSERT_OK(other.Adopt(policy_, "gw-1"));
  EXPECT_THAT(Read().same_key, testing::IsEmpty()) << "it has no members";
  SOTTO_ASSERT_OK(other.Acknowledge({"gw-1", 1, 1, "", 1}));
  EXPECT_THAT(Read().same_key, testing::ElementsAre("other"));
  SOTTO_EXPECT_OK(OpenTable(database_)->InsertIfAbsent("ClusterEncryptionKey:other", kKeyB));
  SOTTO_ASSERT_OK(other.TakeExternal(policy_));
  SOTTO_ASSERT_OK(other.Activate(policy_, {2, {}, kDayMs, ""}));
  EXPECT_THAT(Read().same_key, testing::IsEmpty());
  EXPECT_EQ(Read().foreign_row, "") << "rows of both are sotto's";
  SOTTO_EXPECT_OK(OpenTable(database_)->InsertIfAbsent("DiagnosticId", "x"));
  EXPECT_EQ(Read().foreign_row, "DiagnosticId");
}

TEST_F(KeyTableConformance, GivesUpAPreparedKey) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  SetValue(kKeyB);
  SOTTO_ASSERT_OK(Table().TakeExternal(policy_));
  SOTTO_ASSERT_OK(Table().Remove({2, {}, "uid 0"}));
  EXPECT_EQ(States(), "1:ACTIVE 2:REMOVED ");
  EXPECT_EQ(Value(), kKeyA);
  SetValue(kKeyB);
  EXPECT_THAT(Table().TakeExternal(policy_), HasCode("KEY_RETURNS"));
}

TEST_F(KeyTableConformance, WrapsUnderAKek) {
  policy_.keks = Keks(3);
  SOTTO_ASSERT_OK(Table().database().Transact(SqlMode::kLocked, [&](SqlTransaction& transaction) {
    const auto key = ParseClusterKeyText(kKeyA, kCluster, policy_);
    return SetSystemsRow(transaction, "ClusterEncryptionKey",
                         *WrapKey(**key, *policy_.keks->active()));
  }));
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  SOTTO_ASSERT_OK(Table().Prepare(policy_, {}));
  const std::string wrapped = Read().next()->value;
  EXPECT_TRUE(IsWrappedKey(wrapped));
  SOTTO_ASSERT_OK(Table().Activate(policy_, {2, {}, 0, ""}));
  EXPECT_EQ(Value(), wrapped);

  // Whoever can write the database must not choose the key, in either table.
  SetValue(kKeyB);
  EXPECT_THAT(Table().TakeExternal(policy_), HasCode("KEY_PLAIN_REFUSED"));
  SetValue(wrapped);
  Run("UPDATE ClusterKeys SET Value = '" + std::string(kKeyB) + "' WHERE Generation = 2");
  EXPECT_THAT(KeyOfRow(*Read().Find(2), kCluster, policy_), HasCode("KEY_PLAIN_REFUSED"));
  // A wrapped value of one row in another, of another cluster, or under another KEK.
  Run("UPDATE ClusterKeys SET Value = '" + wrapped + "' WHERE Generation = 1");
  EXPECT_THAT(KeyOfRow(*Read().Find(1), kCluster, policy_), HasCode("KEY_CORRUPT"));
  Run("UPDATE ClusterKeys SET Value = '" + wrapped + "' WHERE Generation = 2");
  SOTTO_EXPECT_OK(KeyOfRow(*Read().Find(2), kCluster, policy_));
  EXPECT_THAT(KeyOfRow(*Read().Find(2), "other", policy_), HasCode("KEY_CORRUPT"));
  KeyPolicy strange = policy_;
  strange.keks = Keks(4);
  EXPECT_THAT(KeyOfRow(*Read().Find(2), kCluster, strange), HasCode("KEK_MISSING"));
  std::string flipped = wrapped;
  flipped[flipped.size() - 8] = flipped[flipped.size() - 8] == 'A' ? 'B' : 'A';
  Run("UPDATE ClusterKeys SET Value = '" + flipped + "' WHERE Generation = 2");
  EXPECT_THAT(KeyOfRow(*Read().Find(2), kCluster, policy_), HasCode("KEY_CORRUPT"));
}

TEST_F(KeyTableConformance, RefusesWhatAnOldBackupSays) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  SOTTO_ASSERT_OK(Table().Prepare(policy_, {}));
  const ClusterRows rows = Read();
  const auto old_key = KeyOfRow(*rows.Find(1), kCluster, policy_);
  const auto new_key = KeyOfRow(*rows.Find(2), kCluster, policy_);
  SOTTO_ASSERT_OK(new_key);
  // The table as it was before, to a node that has used generation 2.
  Run("DELETE FROM ClusterKeys WHERE Generation = 2");
  policy_.generation_seen = 2;
  EXPECT_THAT(Table().Prepare(policy_, {}), HasCode("KEY_ROLLBACK"));
  EXPECT_THAT(Table().TakeExternal(policy_), HasCode("KEY_ROLLBACK"));
  SOTTO_ASSERT_OK(Table().Restore(
      policy_,
      std::vector<KeyTable::HeldKey>{{*old_key, KeyState::kRetired}, {*new_key, KeyState::kActive}},
      1, "uid 0"));
  EXPECT_EQ(States(), "1:RETIRED 2:ACTIVE ");
  ExpectMirrored();
  SOTTO_EXPECT_OK(Table().Prepare(policy_, {}));
}

TEST_F(KeyTableConformance, ARepairKeepsANewKeyButNotAFormerOne) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  SetValue(kKeyB);
  const auto restore = [&](uint64_t generation, const std::set<KeyId>& known) {
    const KeyTable::HeldKey held[] = {{*DrawClusterKey(kCluster, generation)}};
    return Table().Restore(policy_, held, 1, "repair", false, known);
  };
  SOTTO_ASSERT_OK(restore(2, {}));
  EXPECT_EQ(Value(), kKeyB);
  KeyTable::ReplaceParams params{*DrawClusterKey(kCluster, 1), 1, "repair"};
  SOTTO_ASSERT_OK(Table().Replace(policy_, KeyTable::ReplaceReason::kRepair, params));
  EXPECT_EQ(Value(), kKeyB);
  policy_.keks = Keks(3);  // the node now refuses the key, and must be able to report it
  SOTTO_ASSERT_OK(restore(4, {}));
  EXPECT_EQ(Value(), kKeyB);
  SOTTO_ASSERT_OK(restore(5, {(*ParseClusterKey(kKeyB, kCluster, {}))->id()}));
  EXPECT_TRUE(IsWrappedKey(Value()));
}

TEST_F(KeyTableConformance, OnlyTheReasonDecidesHowAKeyIsReplaced) {
  using Reason = KeyTable::ReplaceReason;
  const struct {
    Reason reason;
    const char* history_text;
    bool keeps_unknown_key;
  } cases[] = {{Reason::kImport, "the other members' key, imported from a file", false},
               {Reason::kCaReset, "a new key", false},
               {Reason::kRepair, "a new key", true}};
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  for (const auto& one : cases) {
    for (const bool has_optional_fields : {false, true}) {
      SCOPED_TRACE(testing::Message()
                   << static_cast<int>(one.reason) << " " << has_optional_fields);
      SetValue(kKeyB);
      KeyTable::ReplaceParams params{*DrawClusterKey(kCluster, 1), 1, "test"};
      if (has_optional_fields) {
        params.before_row = [](const ClusterKey&) { return absl::OkStatus(); };
        params.known = {params.key->id()};
      }
      const auto replaced = Table().Replace(policy_, one.reason, params);
      SOTTO_ASSERT_OK(replaced);
      EXPECT_EQ(Value() == kKeyB, one.keeps_unknown_key);
      EXPECT_EQ(
          Run("SELECT Detail FROM ClusterKeyHistory WHERE Action = 'replace' AND Generation = " +
              std::to_string(replaced->generation)),
          one.history_text);
    }
  }
}

TEST_F(KeyTableConformance, TheHistoryNamesAKeyThatAnOperatorReplacedBeforeItsImport) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  SetValue(kKeyB);
  SOTTO_ASSERT_OK(Table().Replace(policy_, KeyTable::ReplaceReason::kImport,
                                  {*DrawClusterKey(kCluster, 1), 1, "uid 0"}));
  ExpectMirrored();
  EXPECT_EQ(Run("SELECT KeyId FROM ClusterKeyHistory WHERE Action = 'remove'"),
            ToString((*ParseClusterKey(kKeyB, kCluster, policy_))->id()));
}

TEST_F(KeyTableConformance, RecordsAnswersOnlyOfThoseWhoShareIt) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  Ack("gw-1", 1, 1);
  const KeyMember of_row{"gw-1", 2, 1, "KEK_MISSING", now_ms_ + 10};
  const KeyMember late{"gw-1", 1, 1, "", now_ms_ + 5};
  const KeyMember outsider{"gw-9", 2, 2, "", now_ms_ + 10};
  SOTTO_ASSERT_OK(Table().Record(std::vector<KeyMember>{of_row, outsider, late}));
  const ClusterRows rows = Read();
  ASSERT_EQ(rows.members.size(), 1u);
  EXPECT_EQ(rows.members[0].held, 2u);
  EXPECT_EQ(rows.members[0].trouble, "KEK_MISSING");
}

TEST_F(KeyTableConformance, LeavesOutWhatItCannotRead) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  Run("INSERT INTO ClusterKeys (ClusterName, Generation, KeyId, State, Value, CreatedAt, "
      "Automatic) "
      "VALUES ('edge', 2, 'nonsense', 'ACTIVE', 'x', 1, 0)");
  const ClusterRows rows = Read();
  EXPECT_EQ(rows.malformed, "table ClusterKeys, the row of generation 2");
  EXPECT_EQ(rows.keys.size(), 1u);
  EXPECT_THAT(Table().Prepare(policy_, {}), HasCode("KEY_TABLE_MALFORMED"));
  Run("UPDATE ClusterKeys SET KeyId = '00000000' WHERE Generation = 2");
  EXPECT_FALSE(Read().malformed.empty());
  Run("UPDATE ClusterKeys SET KeyId = '0000-0001' WHERE Generation = 2");
  EXPECT_EQ(Read().active(), nullptr) << "two ACTIVE keys are none";
  EXPECT_THAT(Table().Prepare(policy_, {}), HasCode("KEY_STATE"));
}

TEST_F(KeyTableConformance, OneIdIsOneKeys) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  const std::string id = ToString(Read().active()->id);
  for (const char* generation : {"7", "1000000000001"}) {
    Run("DELETE FROM ClusterKeys WHERE Generation > 1");
    Run(
        absl::StrCat("INSERT INTO ClusterKeys (ClusterName, Generation, KeyId, State, Value, "
                     "CreatedAt, Automatic) VALUES ('edge', ",
                     generation, ", '", id, "', 'REMOVED', NULL, 1, 0)"));
    const ClusterRows rows = Read();
    EXPECT_THAT(rows.malformed, HasSubstr(generation));
    ASSERT_NE(rows.active(), nullptr);
    EXPECT_EQ(rows.keys.size(), 1u);
  }
}

// A value that was damaged is written anew from the key itself, in both tables.
TEST_F(KeyTableConformance, RestoresADamagedValueAndNeverSpreadsIt) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  const std::string good = Value();
  const ClusterRows before = Read();
  const ClusterKeyRef key = *KeyOfRow(*before.active(), kCluster, policy_);
  const KeyTable::HeldKey held[] = {{key, KeyState::kActive}};
  EXPECT_THAT(Table().Restore(policy_, held, 1, "uid 0"), HasCode("KEY_STATE"));
  Run("UPDATE ClusterKeys SET Value = 'zzz' WHERE Generation = 1");
  SOTTO_ASSERT_OK(Table().Restore(policy_, held, 1, "uid 0"));
  SetValue("junk");
  Run("UPDATE ClusterKeys SET Value = 'zzz' WHERE Generation = 1");
  SOTTO_ASSERT_OK(Table().Restore(policy_, held, 1, "uid 0"));
  const ClusterRows after = Read();
  for (const std::string& value : {after.active()->value, Value()}) {
    const auto again = ParseClusterKey(value, kCluster, policy_);
    SOTTO_ASSERT_OK(again);
    EXPECT_TRUE((*again)->secret() == key->secret());
  }
}

TEST_F(KeyTableConformance, ARemovedKeyIsNotRestored) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  const auto prepared = Table().Prepare(policy_, {});
  SOTTO_ASSERT_OK(prepared);
  const ClusterRows rows = Read();
  const ClusterKeyRef key = *KeyOfRow(*rows.next(), kCluster, policy_);
  // A member seals with it before it is ACTIVE: it is not given up under its feet.
  SOTTO_ASSERT_OK(Table().Acknowledge({"gw-2", 2, 2, "", 1}));
  EXPECT_THAT(Table().Remove({2, {}, ""}), HasCode("KEY_IN_USE"));
  SOTTO_ASSERT_OK(Table().ForgetMember("gw-2"));
  SOTTO_ASSERT_OK(Table().Remove({2, {}, ""}));
  const KeyTable::HeldKey held[] = {{key, KeyState::kActive}};
  EXPECT_THAT(Table().Restore(policy_, held, 1, "uid 0"), HasCode("KEY_RETURNS"));
}

// The columns are narrower than names of many members.
TEST_F(KeyTableConformance, LongNamesStopNoStep) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, std::string(128, 'a')));
  const std::string actor = "schedule (" + std::string(128, 'b') + ")";
  SOTTO_ASSERT_OK(Table().Prepare(policy_, {nullptr, false, actor}));
  std::vector<std::string> names;
  for (int i = 0; i < 40; ++i) names.push_back(absl::StrCat(std::string(100, 'c'), i));
  // Cut between characters, not within.
  names[0] = "\xc3\xa4" + names[0];
  SOTTO_ASSERT_OK(Table().Activate(policy_, {2, {}, 0, actor, names}));
  SOTTO_ASSERT_OK(Table().Remove({1, names, actor}));
  const auto history = Table().History(10);
  SOTTO_ASSERT_OK(history);
  EXPECT_EQ(history->size(), 4u);
}

// A clock that was ahead by a year must not keep a member's word out for a year.
TEST_F(KeyTableConformance, AWordOfTheFutureIsReplaced) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  constexpr int64_t kYear = int64_t{365} * 86'400'000;
  SOTTO_ASSERT_OK(Table().Acknowledge({"gw-2", 1, 1, "", 1'000 + kYear}));
  const KeyMember said[] = {{"gw-2", 2, 1, "", 1'000}};
  SOTTO_ASSERT_OK(Table().Record(said));
  EXPECT_EQ(Read().FindMember("gw-2")->held, 2u);
  // But what is a little older is older.
  const KeyMember late[] = {{"gw-2", 1, 1, "", 900}};
  SOTTO_ASSERT_OK(Table().Record(late));
  EXPECT_EQ(Read().FindMember("gw-2")->held, 2u);
}

TEST_F(KeyTableConformance, APartialReadTellsUnreadRowsFromMissingOnes) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  // A server may sort these names differently from their bytes.
  const std::multiset<std::string> names = {"B", "Z.1", "a", "a-2", "a1", "b", "c"};
  for (const std::string& name : names) SOTTO_ASSERT_OK(Table().Acknowledge({name, 1, 1, "", 1}));
  std::multiset<std::string> paged;
  MemberQuery query{.page_rows = 3};
  for (int page = 0; page < 3; ++page) {
    const KeyRows rows = Table().ReadWith(query).value();
    EXPECT_FALSE(ClusterRows::IfComplete(rows).has_value());
    for (const KeyMember& row : rows.seen_members()) paged.insert(row.name);
    query.after = rows.next_page();
  }
  EXPECT_EQ(paged, names);
  EXPECT_EQ(query.after, "");
  EXPECT_FALSE(Table().ReadWith({.page_rows = 7})->has_all_members());
  EXPECT_TRUE(Table().ReadWith({.page_rows = 8})->has_all_members());

  const KeyRows rows =
      Table().ReadWith({.names = {"1", "2", "3", "4", "5", "6", "7", "B", "c"}}).value();
  EXPECT_EQ(rows.seen_members().size(), 2u);
  EXPECT_NE(rows.LookUpMember("c").value(), nullptr);
  EXPECT_EQ(rows.LookUpMember("7").value(), nullptr);
  EXPECT_FALSE(rows.LookUpMember("b").has_value());
}

TEST_F(KeyTableConformance, RefusesOnceItHasMoved) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  Run("INSERT INTO ClusterMoves (ClusterName, MovedTo, MovedAt) VALUES ('edge', 'postgres://db', "
      "1)");
  EXPECT_EQ(Read().moved_to, "postgres://db");
  EXPECT_THAT(Table().Prepare(policy_, {}), HasCode("STORE_MOVED"));
  EXPECT_THAT(Table().Activate(policy_, {1, {}, 0, ""}), HasCode("STORE_MOVED"));
  SOTTO_EXPECT_OK(Table().Acknowledge({"gw-1", 1, 1, "", 1}));
}

// Who listens hears of each change and of nothing else: otherwise every node that looks after a raw
// UPDATE would wake all the others.
TEST_F(KeyTableConformance, TellsWhoListensOfChangesAlone) {
  const auto listener = Table().database().Connect(Soon());
  SOTTO_ASSERT_OK(listener);
  if (Store().dialect() != SqlDialect::kPostgres) {
    EXPECT_THAT((*listener)->Listen(kKeysChannel, Soon()), HasCode("DB_NO_NOTIFY"));
    return;
  }
  SOTTO_ASSERT_OK((*listener)->Listen(kKeysChannel, Soon()));
  const auto hears = [&](std::chrono::milliseconds limit) {
    const auto note =
        (*listener)->WaitForNotification(std::chrono::steady_clock::now() + limit, -1);
    return note.ok() && note->has_value() && (*note)->payload == kCluster;
  };
  constexpr std::chrono::milliseconds kLong{20'000}, kShort{200};
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  EXPECT_TRUE(hears(kLong));
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-2"));
  SOTTO_ASSERT_OK(Table().TakeExternal(policy_));
  EXPECT_FALSE(hears(kShort)) << "nothing has changed";
  SetValue(kKeyB);
  SOTTO_ASSERT_OK(Table().TakeExternal(policy_));
  EXPECT_TRUE(hears(kLong));
  SOTTO_ASSERT_OK(Table().TakeExternal(policy_));
  SOTTO_ASSERT_OK(Table().Prepare(policy_, {}));
  Ack("gw-1", 2, 1);
  EXPECT_FALSE(hears(kShort)) << "it was prepared before";
  SOTTO_ASSERT_OK(Table().Activate(policy_, {2, {}, 0, ""}));
  EXPECT_TRUE(hears(kLong));
  SOTTO_ASSERT_OK(Table().Activate(policy_, {2, {}, 0, ""}));
  EXPECT_FALSE(hears(kShort));
}

// Two operators, two leaders: whoever is second finds what the first one did.
TEST_F(KeyTableConformance, ManyAtOnceEndWithOneKey) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  std::atomic<int> made = 0;
  const auto all = [&](const std::function<void(KeyTable&, int)>& step) {
    std::vector<std::thread> threads;
    for (int i = 0; i < 4; ++i) {
      threads.emplace_back([&, i] {
        KeyTable table = Table();
        step(table, i);
      });
    }
    for (std::thread& thread : threads) thread.join();
  };
  all([&](KeyTable& table, int i) {
    const auto prepared = table.Prepare(policy_, {.actor = std::to_string(i)});
    SOTTO_ASSERT_OK(prepared);
    EXPECT_EQ(prepared->generation, 2u);
    made += prepared->resumed ? 0 : 1;
  });
  EXPECT_EQ(made, 1);
  all([&](KeyTable& table, int i) {
    SOTTO_EXPECT_OK(table.Activate(policy_, {2, {}, kDayMs, std::to_string(i)}));
  });
  EXPECT_EQ(States(), "1:RETIRED 2:ACTIVE ");
  ExpectMirrored();
  EXPECT_THAT(Table().History(10), IsOkAndHolds(SizeIs(3)));
}

TEST_F(KeyTableConformance, AKeysProvenanceIsStoredOnceAndAppearsInTheHistory) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  const KeyProvenance made{KeyProvenance::kCommand, "gw-2", "uid 7", ++now_ms_};
  const KeyId id = Table().Prepare(policy_, {.provenance = made}).value().id;
  SOTTO_ASSERT_OK(Table().CopyProvenance(id, {KeyProvenance::kSchedule}));
  const std::vector<KeyEvent> history = Table().History(10).value();
  ASSERT_THAT(history, SizeIs(2));
  EXPECT_EQ(history[0].provenance, made);
  EXPECT_EQ(history[1].provenance, KeyProvenance());
}

// Killed in the middle of a step, while it waits for the row that another session holds.
TEST_F(KeyTableConformance, AKilledStepLeavesNothing) {
  SOTTO_ASSERT_OK(Table().Adopt(policy_, "gw-1"));
  SOTTO_ASSERT_OK(Table().Prepare(policy_, {}));
  const auto holder = Store().Session(database_);
  Store().LockSystems(*holder);
  const pid_t child = fork();
  if (child == 0) {
    KeyTable table = Table();
    const absl::Status status = table.Activate(policy_, {2, {}, kDayMs, "killed"});
    _exit(status.ok() ? 0 : 1);
  }
  ASSERT_GT(child, 0);
  int code = 0;
  ASSERT_FALSE(Eventually([&] { return waitpid(child, &code, WNOHANG) != 0; },
                          std::chrono::milliseconds(500)))
      << "it did not wait for the row";
  kill(child, SIGKILL);
  ASSERT_EQ(waitpid(child, &code, 0), child);
  Store().Unlock(*holder);
  EXPECT_EQ(States(), "1:ACTIVE 2:PREPARED ");
  ExpectMirrored();
  SOTTO_EXPECT_OK(Table().Activate(policy_, {2, {}, kDayMs, "rerun"}));
  EXPECT_EQ(States(), "1:RETIRED 2:ACTIVE ");
}

}  // namespace
}  // namespace sotto
