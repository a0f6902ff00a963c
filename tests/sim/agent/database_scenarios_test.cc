// Scripted runs of the agent simulation: a shared database is restored, lost or edited.
#include <algorithm>
#include <filesystem>

#include "gossip/agent/enroll/host_store.h"
#include "gossip/agent/keys/exchange/join_secrets.h"
#include "gossip/agent/keys/key_notes.h"
#include "gtest/gtest.h"
#include "sotto/coded_error.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/key_scripts.h"
#include "tests/sim/agent/network.h"
#include "tests/sim/agent/node.h"
#include "tests/sim/agent/runs.h"

namespace sotto::agent_sim {
namespace {

// Returns the first value of the result, or an empty string.
std::string Sql(const Host& host, const std::string& sql) {
  const SqlResult result = host.database->Run(sql, {}, SqlTime::max()).value();
  const std::string* text = result.Text(0, 0);
  return text == nullptr ? "" : *text;
}

TEST(MovedTable, ARotationReportsTheMoveAndNoDiskFault) {
  Play({kOwn}, [](World& world, Host& a, Host& b, Host&, Host&) {
    const KeyId before = KeyOf(a);
    Sql(b, "INSERT INTO ClusterMoves VALUES ('sim', 'postgres://database.invalid/sim', 1, 'test')");
    RotateOn(world, a);
    Wait(world, 8);
    EXPECT_GT(world.result.counts["key_not_stored"], 0U);
    EXPECT_EQ(ErrorCode(b.node->reconciler()->Report().status), "STORE_MOVED");
    EXPECT_FALSE(Reports(*b.node, "STATE_UNWRITABLE"));
    Sql(b, "DELETE FROM ClusterMoves");
    ExpectSameKey(world, a, b);
    EXPECT_NE(KeyOf(b), before);
  });
}

TEST(SharedTable, AHostThatSwitchesKeysDuringAnOutageListsOneActiveKey) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host& d) {
    uint64_t next = 0;
    a.node->Run([&] { next = AgentOf(a).admin.keys().PrepareKey({.actor = "test"})->generation; });
    Wait(world, 15);
    d.storage.is_database_away = true;
    a.node->Run([&] {
      EXPECT_TRUE(AgentOf(a).admin.keys().ActivateKey({.generation = next, .actor = "test"}).ok());
    });
    Wait(world, 15);
    EXPECT_EQ(KeyOf(d), KeyOf(a));
    d.node->Run([&d] {
      const KeyOverview overview = AgentOf(d).admin.keys().Keys(false, false).value();
      EXPECT_EQ(overview.keys.size(), 2U);
      for (const KeyRowView& key : overview.keys) {
        EXPECT_EQ(key.state, key.id == KeyOf(d) ? "active" : "retired");
      }
    });
    d.storage.is_database_away = false;
  });
}

TEST(SharedTable, ALaggingOrLostTableGetsTheKeyBack) {
  for (const bool is_lost : {false, true}) {
    Play({kShared, kSharedWithKek}, [is_lost](World& world, Host& a, Host& b, Host&, Host&) {
      const std::string backup = is_lost ? "" : BackUpTable(world);
      FinishRotateNow(world, a);
      const KeyId key = KeyOf(a);
      RestoreTable(world, backup);
      b.node = nullptr;
      StartHost(world, b);
      EXPECT_EQ(b.node, nullptr);
      Wait(world, 30);
      ASSERT_NE(b.node, nullptr);
      EXPECT_EQ(KeyOf(b), key);
      EXPECT_EQ(world.result.counts["store_repaired"], 1U);
    });
  }
}

TEST(SharedTable, AStartingNodeDoesNotActivateAKeyThatALiveMemberLacks) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host&, Host& d) {
    const KeyId before = KeyOf(a);
    d.storage.is_database_away = true;
    RotateOn(world, a);
    Wait(world, 3);
    b.side = 1;  // its first sync takes longer than its first read of the table
    RestartHost(world, b);
    Wait(world, 2);
    b.side = 0;
    Wait(world, 30);
    EXPECT_EQ(KeyOf(a), before);
    d.storage.is_database_away = false;
    ExpectSameKey(world, a, d);
    EXPECT_NE(KeyOf(a), before);
  });
}

TEST(SeparateTables, AStartingNodeDoesNotActivateAKeyThatALiveMemberLacks) {
  for (const bool has_made_key : {false, true}) {
    Play({kOwn}, [has_made_key](World& world, Host& a, Host& b, Host&, Host& d) {
      const KeyId before = KeyOf(a);
      d.side = 2;  // it does not get the key, and is not yet declared dead
      RotateOn(world, a);
      Wait(world, 1);
      Host& starting = has_made_key ? a : b;
      ASSERT_NE(starting.node->Rows()->next(), nullptr);
      starting.side = 1;  // delays its first sync
      RestartHost(world, starting);
      Wait(world, 2);
      EXPECT_EQ(KeyOf(starting), before);
      starting.side = d.side = 0;
      Wait(world, 30);
      ExpectSameKey(world, starting, d);
      EXPECT_NE(KeyOf(d), before);
    });
  }
}

TEST(SharedTable, ANodeThatGotItsKeyFromAMemberRepairsWithANewKey) {
  Play({kSharedWithKek}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    d.storage.is_database_away = true;
    const KeyId key = RotateAndWait(world, a);
    for (Host* host : {&a, &b, &c}) host->node = nullptr;
    RestoreTable(world, "");
    d.storage.is_database_away = false;
    Wait(world, 30);
    EXPECT_EQ(world.result.counts["store_repaired"], 1U);
    EXPECT_NE(KeyOf(d), key);
  });
}

TEST(SharedTable, ARefusedStartTellsTheNodeThatMissedTheLeak) {
  Play({kShared, kSharedWithKek}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    const std::string backup = BackUpTable(world);
    const KeyId leaked = KeyOf(d);
    d.node = nullptr;
    FinishRotateNow(world, a);
    for (Host* host : {&a, &b, &c}) host->node = nullptr;
    RestoreTable(world, backup);
    StartHost(world, d);
    StartHost(world, a);
    Wait(world, 60);
    EXPECT_NE(a.node, nullptr);
    EXPECT_EQ(world.result.counts["accept_rollback"], 0U);
    EXPECT_EQ(d.node->ring().Find(leaked), nullptr);
  });
}

TEST(SharedTable, AStartingNodeGivesNoKeyInExchangeForADestroyedOne) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host& d) {
    KeyPeer thief;
    thief.known = {KeyOf(d)};
    d.node = nullptr;
    FinishRotateNow(world, a);
    StartHost(world, d);
    ASSERT_EQ(KeyOf(d), KeyOf(a));
    EXPECT_EQ(d.node->courier()->OfferTo(KeyOf(d), thief), "");
    ASSERT_TRUE(d.node->Rows().ok());
    EXPECT_EQ(d.node->courier()->OfferTo(KeyOf(d), thief), "");
    Wait(world, 10);
    EXPECT_EQ(d.node->courier()->OfferTo(KeyOf(d), thief), "");
    thief.known = {KeyOf(d)};
    const KeyId next = RotateAndWait(world, a);
    EXPECT_NE(d.node->courier()->OfferTo(next, thief), "") << "a key that has not leaked counts";
  });
}

TEST(SharedTable, ARepairByTheLockedOutSideDoesNotActivateADestroyedKey) {
  Play({kShared, kSharedWithKek}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    const std::string backup = BackUpTable(world);
    d.side = 1;
    d.storage.is_database_away = true;
    Wait(world, 30);
    for (int i = 0; i < 2; ++i) FinishRotateNow(world, a, {d.name});
    const KeyId destroyed = KeyOf(a);
    for (Host* host : {&b, &c}) host->node = nullptr;
    a.storage.is_database_away = true;
    RestoreTable(world, backup);
    d.storage.is_database_away = false;
    FinishRotateNow(world, d, {a.name, b.name, c.name});
    d.storage.is_database_away = true;
    a.storage.is_database_away = false;
    for (int i = 0; i < 60'000 && world.result.counts["store_repaired"] == 0; ++i) {
      world.RunUntil(world.now_ms + 1);
    }
    a.node = nullptr;
    ASSERT_EQ(d.node->ring().Find(destroyed), nullptr);
    ASSERT_EQ(world.result.counts["store_repaired"], 1U);
    d.storage.is_database_away = false;
    Wait(world, 40);
    EXPECT_FALSE(d.had.contains(destroyed));
    d.side = 0;
  });
}

TEST(SharedTable, ADestroyedKeyInTheSystemsRowIsOverwritten) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host&) {
    const std::string restore = "UPDATE Systems SET Value = '" + a.node->Rows()->value + "'";
    FinishRotateNow(world, a);
    const std::string value = a.node->Rows()->value;
    EXPECT_TRUE(a.database->Run(restore, {}, SqlTime::max()).ok());
    Wait(world, 25);
    EXPECT_EQ(a.node->Rows()->value, value);
  });
}

TEST(SharedTable, ADeletedSystemsRowGetsTheKeyBack) {
  Play({kShared, kOwnWithKek}, [](World& world, Host& a, Host&, Host&, Host&) {
    const KeyId key = KeyOf(a);
    Sql(a, "DELETE FROM Systems");
    Wait(world, 25);
    EXPECT_TRUE(a.node->Rows()->row_status.ok());
    EXPECT_EQ(KeyOf(a), key);
  });
}

TEST(SharedTable, AKeyThatIsWrittenAfterARestoreTakesEffect) {
  for (const bool has_only_systems : {false, true}) {
    Play({kShared}, [&](World& world, Host& a, Host& b, Host&, Host&) {
      const std::string backup = BackUpTable(world);
      RotateAndWait(world, a);
      RestoreTable(world, backup);
      if (has_only_systems) Sql(a, "DELETE FROM ClusterKeys");
      const KeyId key = UpdateRowOn(world, a);
      RestartHost(world, b);
      Wait(world, 60);
      EXPECT_EQ(KeyOf(a), key);
    });
  }
}

TEST(SharedTable, TheRepairWaitsForAnotherProgramsData) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host&) {
    Sql(a, "INSERT INTO Systems VALUES ('Version', '9')");
    const std::string backup = BackUpTable(world);
    const KeyId key = RotateAndWait(world, a);
    RestoreTable(world, "");
    Wait(world, 60);
    EXPECT_EQ(Sql(a, "SELECT Name FROM Systems UNION SELECT Name FROM ClusterMembers"), "");
    RestoreTable(world, backup);
    Wait(world, 30);
    EXPECT_EQ(a.node->Rows()->active()->id, key);
    Sql(a, "DELETE FROM Systems WHERE Name = 'Version'");
  });
}

constexpr char kAddOwnRow[] = "INSERT INTO Systems SELECT Name || ':sim', Value FROM Systems";
constexpr char kDeleteOwnRow[] = "DELETE FROM Systems WHERE Name = 'ClusterEncryptionKey:sim'";

void ExpectOnlyOwnRowRepaired(World& world, const Host& host, KeyId key) {
  const std::string select = "SELECT Value FROM Systems WHERE Name = 'ClusterEncryptionKey";
  const std::string shared = Sql(host, select + "'");
  Wait(world, 30);
  EXPECT_EQ(KeyOf(host), key);
  EXPECT_EQ(Sql(host, select + "'"), shared);
  EXPECT_EQ(Sql(host, select + ":sim'"), host.node->Rows()->active()->value);
}

TEST(SharedTable, AMistypedOwnRowCanBeDeleted) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host&) {
    Sql(a, "INSERT INTO Systems VALUES ('ClusterEncryptionKey:sim', 'mistyped')");
    Wait(world, 30);
    Sql(a, kDeleteOwnRow);
    Wait(world, 30);
    EXPECT_EQ(a.node->Rows()->row, "ClusterEncryptionKey");
  });
}

TEST(SharedTable, ALostOwnRowDoesNotOverwriteTheSharedRow) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host&) {
    Sql(a, kAddOwnRow);
    FinishRotateNow(world, a);
    Sql(a, kDeleteOwnRow);
    ExpectOnlyOwnRowRepaired(world, a, KeyOf(a));
  });
}

TEST(SharedTable, AHostThatNeverSawTheOwnRowIgnoresTheSharedRow) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    d.node = nullptr;
    Sql(a, kAddOwnRow);
    const KeyId key = RotateAndWait(world, a);
    for (Host* host : {&a, &b, &c}) host->node = nullptr;
    Sql(a, kDeleteOwnRow);
    UpdateRowOn(world, a);
    StartHost(world, d);
    ExpectOnlyOwnRowRepaired(world, d, key);
  });
}

TEST(SharedTable, RestartedNodesAddTheOwnRowToAnOlderBackup) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host&) {
    const std::string backup = BackUpTable(world);
    Sql(a, kAddOwnRow);
    Wait(world, 11);
    RestoreTable(world, backup);
    UpdateRowOn(world, a);
    for (Host& host : world.hosts) RestartHost(world, host);
    ExpectOnlyOwnRowRepaired(world, a, KeyOf(a));
  });
}

TEST(SharedTable, NoNodeStartsOnAnUnseenOldKeyWithTheRightGeneration) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    const std::string first = BackUpTable(world);
    for (Host* host : {&a, &b, &c}) host->node = nullptr;
    const KeyId unseen = RotateAndWait(world, d);
    const std::string second = BackUpTable(world);
    d.node = nullptr;
    RestoreTable(world, first);
    StartHost(world, a);
    FinishRotateNow(world, a);
    a.node = nullptr;
    RestoreTable(world, second);
    StartHost(world, d);
    StartHost(world, a);
    Wait(world, 28);
    EXPECT_NE(a.node, nullptr);
    EXPECT_FALSE(a.had.contains(unseen));
  });
}

TEST(SharedTable, ARestoredTableThatHasRotatedSinceGetsANewKey) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    const std::string backup = BackUpTable(world);
    d.node = nullptr;
    FinishRotateNow(world, a, {d.name});
    for (Host* host : {&a, &b, &c}) host->storage.is_database_away = true;
    RestoreTable(world, backup);
    StartHost(world, d);
    const KeyId unlabelled = RotateAndWait(world, d);
    for (Host* host : {&a, &b, &c}) host->storage.is_database_away = false;
    ExpectSameKey(world, a, d);
    EXPECT_FALSE(a.had.contains(unlabelled));
  });
}

TEST(SharedTable, AManualKeyThatAnOutdatedNodeImportedTakesEffect) {
  Play({kShared, kSharedWithKek}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    const std::string backup = BackUpTable(world);
    d.node = nullptr;
    for (int i = 0; i < 2; ++i) RotateAndWait(world, a);
    for (Host* host : {&a, &b, &c}) host->storage.is_database_away = true;
    RestoreTable(world, backup);
    const KeyId key = UpdateRowOn(world, a);
    d.side = 1;
    StartHost(world, d);
    Wait(world, 15);
    d.side = 0;
    for (Host* host : {&a, &b, &c}) host->storage.is_database_away = false;
    ExpectSameKey(world, a, d);
    EXPECT_EQ(KeyOf(a), key);
  });
}

TEST(SharedTable, AcceptRollbackTakesAnEncryptedKeyFromARebuiltDatabase) {
  Play({kSharedWithKek}, [](World& world, Host& a, Host&, Host&, Host&) {
    RotateAndWait(world, a);
    for (Host& host : world.hosts) host.node = nullptr;
    RestoreTable(world, "");
    StartHost(world, a);
    Wait(world, 40);
    EXPECT_NE(a.node, nullptr);
  });
}

TEST(SharedTable, AManualKeyThatMayPredateALeakIsReported) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host&) {
    const std::string backup = BackUpTable(world);
    FinishRotateNow(world, a);
    RestoreTable(world, backup);
    const KeyId key = UpdateRowOn(world, a);
    world.manual_keys[key] = a.index;
    Wait(world, 60);
    EXPECT_NE(KeyOf(a), key);
    EXPECT_GT(world.result.counts["manual_key_replaced"], 0U);
  });
}

// ---- manual activation --------------------------------------------------------------------------

// Returns the error code of `sotto keys prepare`, or with `automatic` that of `sotto keys rotate`.
std::string PrepareOn(Host& host, bool automatic) {
  absl::Status status;
  host.node->Run([&] {
    status =
        AgentOf(host).admin.keys().PrepareKey({.actor = "test", .automatic = automatic}).status();
  });
  return ErrorCode(status);
}

TEST(ManualActivation, AStartingNodeWaitsForALiveMemberThatLacksTheKey) {
  for (const bool is_live : {true, false}) {
    Play({kShared}, [is_live](World& world, Host& a, Host& b, Host&, Host& d) {
      const KeyId before = KeyOf(a);
      d.storage.is_database_away = true;
      if (!is_live) d.node = nullptr;
      ASSERT_EQ(PrepareOn(a, /*automatic=*/false), "");
      Wait(world, 30);
      b.side = 1;  // delays its first sync
      RestartHost(world, b);
      ActivateOn(b);
      Wait(world, 2);
      b.side = 0;
      Wait(world, 20);
      EXPECT_EQ(world.result.counts[is_live ? "activate:KEY_NOT_SPREAD" : "activate:ok"], 1U);
      EXPECT_EQ(KeyOf(a) == before, is_live);
      d.storage.is_database_away = false;
      Wait(world, 15);
      ActivateOn(b);
      ExpectSameKey(world, a, b);
      EXPECT_NE(KeyOf(a), before);
    });
  }
}

TEST(ManualActivation, WarnsOnlyIfAnotherProgramMayReadTheRow) {
  Play({kShared, kOwn}, [](World& world, Host& a, Host& b, Host&, Host&) {
    for (const uint64_t warnings : {0U, 1U}) {
      if (warnings != 0) Sql(a, "INSERT INTO Systems VALUES ('Version', '9')");
      ASSERT_EQ(PrepareOn(a, /*automatic=*/false), "");
      Wait(world, 5);
      ActivateOn(a);
      ExpectSameKey(world, a, b);
      EXPECT_EQ(world.result.counts["shared_row_changed"], warnings);
    }
    EXPECT_EQ(world.result.counts["activate:ok"], 2U);
  });
}

TEST(ManualActivation, RefusesAKeyThatIsLessSafeThanTheActiveOne) {
  Play({kOwn}, [](World& world, Host& a, Host&, Host&, Host& d) {
    EvictOn(world, a, d);
    Wait(world, 40);
    // The key has no label, so it may be older than the eviction.
    const KeyTable::Prepared key = a.node->table().Prepare(world.policy, {}).value();
    const absl::Status status = a.node->reconciler()->parts().driver.Activate(
        {key.generation, "test"}, a.node->Rows().value(), {}, a.node->table());
    EXPECT_EQ(ErrorCode(status), "KEY_STATE");
    // A node that has not loaded the key cannot judge it yet.
    const absl::Status early = a.node->reconciler()->parts().driver.Activate(
        {key.generation, "test"}, a.node->Rows().value(), {{a.name, key.generation - 1}},
        a.node->table());
    EXPECT_EQ(ErrorCode(early), "KEY_NOT_SPREAD");
    EXPECT_TRUE(a.node->table().Remove({key.generation, {}, "test"}).ok());
  });
}

// ---- a full key ring ----------------------------------------------------------------------------

void KeepOldKeysForADay(World& world) {
  world.rotation.retire_after_ms = 86'400'000;
  for (Host& host : world.hosts) RestartHost(world, host);
  Wait(world, 15);
}

TEST(FullRing, RotationsByCommandAndBySqlRemoveTheOldestKey) {
  Play({kShared, kOwn}, [](World& world, Host& a, Host& b, Host&, Host&) {
    KeepOldKeysForADay(world);
    for (int i = 0; i < 4; ++i) RotateAndWait(world, a);
    const KeyId key = UpdateRowOn(world, a);
    Wait(world, 25);
    EXPECT_EQ(KeyOf(b), key);
    EXPECT_EQ(b.node->ring().keys().size(), world.shared_database ? 4U : 6U);
  });
}

TEST(FullRing, TheKeyOfAStoppedHostStays) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host& d) {
    KeepOldKeysForADay(world);
    const KeyId oldest = KeyOf(d);
    d.node = nullptr;
    Wait(world, 30);
    for (int i = 0; i < 3; ++i) RotateAndWait(world, a);
    EXPECT_EQ(PrepareOn(a, /*automatic=*/true), "KEY_RING_FULL");
    const KeyId key = UpdateRowOn(world, a);
    Wait(world, 25);
    EXPECT_NE(a.node->ring().Find(oldest), nullptr);
    StartHost(world, d);
    Wait(world, 30);
    EXPECT_EQ(KeyOf(a), key);
  });
}

TEST(FullRing, AStoppedHostWithItsOwnDatabaseReturnsAfterAnUpdateRemovedItsKey) {
  Play({kOwn}, [](World& world, Host& a, Host&, Host&, Host& d) {
    KeepOldKeysForADay(world);
    const KeyId oldest = KeyOf(d);
    d.node = nullptr;
    Wait(world, 30);
    for (size_t i = 1; i < kOwnStoredKeysMax; ++i) RotateAndWait(world, a);
    const KeyId key = UpdateRowOn(world, a);
    Wait(world, 25);
    EXPECT_EQ(a.node->ring().Find(oldest), nullptr);
    StartHost(world, d);
    Wait(world, 60);
    EXPECT_EQ(KeyOf(d), key);
  });
}

// ---- a dump that loads Systems last -------------------------------------------------------------

void SetSystemsValue(const Host& host, const std::string& value) {
  Sql(host, "UPDATE Systems SET Value = '" + value + "'");
}

// Adds the active key of a cluster named production, and returns its value.
std::string AddProductionKey(World& world, const Host& host) {
  const ClusterKeyRef key = DrawClusterKey("production", 1).value();
  const KeyRow row{1, key->id(), KeyState::kActive, KeyRowText(*key, world.policy).value(),
                   world.now_ms - 1};
  const auto insert = [&](SqlTransaction& sql) { return InsertKeyRow(sql, "production", row); };
  EXPECT_TRUE(host.node->table().database().Transact(SqlMode::kLocked, insert).ok());
  return row.value;
}

TEST(LateSystems, StagingKeepsItsKeyInARowOfItsOwn) {
  for (const bool has_rotated : {false, true}) {
    Play({kShared, kSharedWithKek}, [&](World& world, Host& a, Host&, Host&, Host&) {
      const KeyId key = has_rotated ? RotateAndWait(world, a) : KeyOf(a);
      const std::string own = a.node->Rows()->value;
      RestoreTable(world, "");
      Sql(a, "INSERT INTO Systems VALUES ('ClusterEncryptionKey', '" + own + "')");
      const std::string foreign = AddProductionKey(world, a);
      Wait(world, 30);
      SetSystemsValue(a, foreign);
      // A command can find the value before a step does.
      if (has_rotated) {
        EXPECT_TRUE(a.node->table().TakeExternal(world.policy).ok());
      }
      ExpectOnlyOwnRowRepaired(world, a, key);
    });
  }
}

TEST(LateSystems, AnUpdateThatANeighbourImportedFirstIsARotation) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host&) {
    const std::string value = AddProductionKey(world, a);
    SetSystemsValue(a, value);
    Wait(world, 30);
    EXPECT_EQ(a.node->Rows()->active()->value, value);
    EXPECT_EQ(a.node->Rows()->row, "ClusterEncryptionKey");
  });
}

TEST(LateSystems, AnOldKeyIsOverwrittenOnlyAfterARestoreOfTheOtherTables) {
  Play({kShared, kSharedWithKek}, [](World& world, Host& a, Host&, Host&, Host&) {
    const std::string backup = BackUpTable(world), old = a.node->Rows()->value;
    const KeyId key = RotateAndWait(world, a);
    const std::string current = a.node->Rows()->value;
    SetSystemsValue(a, old);
    Wait(world, 30);
    EXPECT_EQ(ErrorCode(a.node->reconciler()->Report().status), "KEY_RETURNS");
    RestoreTable(world, backup);
    SetSystemsValue(a, current);
    Wait(world, 30);
    SetSystemsValue(a, old);
    Wait(world, 30);
    EXPECT_EQ(FindDisagreement(world), "");
    EXPECT_EQ(KeyOf(a), key);
  });
}

TEST(LateSystems, ARepairTimeInTheFutureOverwritesNothing) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host&) {
    const std::string backup = BackUpTable(world), old = a.node->Rows()->value;
    RotateAndWait(world, a);
    const std::string current = a.node->Rows()->value;
    RestoreTable(world, backup);
    SetSystemsValue(a, current);
    Wait(world, 30);
    Sql(a, "UPDATE ClusterKeys SET CreatedAt = CreatedAt + 864000000");
    SetSystemsValue(a, old);
    Wait(world, 30);
    EXPECT_EQ(ErrorCode(a.node->reconciler()->Report().status), "KEY_RETURNS");
    SetSystemsValue(a, current);
  });
}

// ---- read-only members --------------------------------------------------------------------------

void MakeReadOnly(Host& host) {
  host.storage.is_database_read_only = true;
  Sql(host, "DELETE FROM ClusterMembers WHERE Name = '" + host.name + "'");
}

TEST(ReadOnlyMember, FollowsEveryKindOfKeyChange) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host& d) {
    const KeyId first = KeyOf(a);
    MakeReadOnly(d);
    EXPECT_EQ(PrepareOn(a, /*automatic=*/true), "");
    ExpectSameKey(world, a, d);
    EXPECT_NE(KeyOf(d), first);
    MakeReadOnly(d);
    const KeyId key = UpdateRowOn(world, a);
    Wait(world, 40);
    EXPECT_EQ(KeyOf(d), key);
    MakeReadOnly(d);
    FinishRotateNow(world, a);
    EXPECT_EQ(Sql(a, "SELECT Id FROM ClusterKeyHistory WHERE Id LIKE 'probe%'"), "");
  });
}

TEST(ReadOnlyMember, GetsNoRowUnlessItPassesTheProbeAndIsThenAwaited) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host& d) {
    const KeyId first = KeyOf(a);
    MakeReadOnly(d);
    d.storage.is_database_away = true;
    Wait(world, 20);
    EXPECT_EQ(PrepareOn(a, /*automatic=*/true), "STORE_NOT_SHARED");
    d.storage.is_database_away = false;
    Wait(world, 40);
    d.storage.is_database_away = true;
    EXPECT_EQ(PrepareOn(a, /*automatic=*/true), "");
    Wait(world, 20);
    EXPECT_EQ(KeyOf(a), first);
    d.storage.is_database_away = false;
    ExpectSameKey(world, a, d);
    EXPECT_NE(KeyOf(a), first);
  });
}

TEST(ReadOnlyMember, KeepsNoExpiredKeyEvenAsTheLeader) {
  for (const bool is_leader : {false, true}) {
    Play({kShared}, [is_leader](World& world, Host& a, Host& b, Host&, Host&) {
      world.rotation.retire_after_ms = 60'000;
      for (Host& host : world.hosts) RestartHost(world, host);
      Wait(world, 15);
      Host& reader = is_leader ? *std::ranges::min_element(world.hosts, {}, &Host::name)
                               : *std::ranges::max_element(world.hosts, {}, &Host::name);
      Host& writer = &reader == &a ? b : a;
      const KeyId first = KeyOf(writer);
      RotateAndWait(world, writer);
      MakeReadOnly(reader);
      Wait(world, 130);
      EXPECT_EQ(writer.node->ring().Find(first), nullptr);
    });
  }
}

TEST(ReadOnlyMember, LosesItsRowAfterALeaveButNotAfterAStop) {
  for (const bool leaves : {false, true}) {
    Play({kShared}, [leaves](World& world, Host& a, Host&, Host&, Host& d) {
      KeepOldKeysForADay(world);
      MakeReadOnly(d);
      Wait(world, 40);
      ASSERT_NE(a.node->Rows()->FindMember(d.name), nullptr);
      d.node->Run([&] {
        if (leaves) AgentOf(d).admin.AnnounceLeave(std::chrono::seconds(5));
      });
      SayGoodbye(*d.node);
      d.node = nullptr;
      Wait(world, 30);
      EXPECT_EQ(a.node->Rows()->FindMember(d.name) == nullptr, leaves);
      for (int i = 0; i < 3; ++i) RotateAndWait(world, a);
      EXPECT_EQ(PrepareOn(a, /*automatic=*/true), leaves ? "" : "KEY_RING_FULL");
      Wait(world, 10);
      d.storage.is_database_read_only = false;
      StartHost(world, d);
      ExpectSameKey(world, a, d);
    });
  }
}

// ---- restored logins ----------------------------------------------------------------------------

bool TableHasKey(World& world, KeyId key) {
  Host reader;
  reader.database = world.shared_database;
  ReadAllKeys(world, reader);
  return reader.had.contains(key);
}

Host& JoinWithWithheldKey(World& world, Host& issuer) {
  const TlsMaterial tls = issuer.node->Tls();
  Host& host = AddHost(world, nullptr, IssuedPair("late"), tls.ca_pem, tls.evicted);
  KeyReconciler& keys = *issuer.node->reconciler();
  AgentConfig config = AgentOf(issuer).config;
  Joined joined;
  joined.cluster = kCluster;
  joined.bundle = CollectJoinSecrets(config, keys.keyring(), keys.parts().database,
                                     keys.parts().roster, &keys.access())
                      .value();
  config.node.name = host.name;
  config.node.state_dir = host.directory;
  world.Require(StoreWithheldKey(config, joined), "storing the key");
  host.seeds = {issuer.address()};
  StartHost(world, host);
  return host;
}

TEST(RestoredLogins, TheClusterWorksWithoutTheDatabaseUntilEveryRemovalIsConfirmed) {
  for (const bool is_lost : {false, true}) {
    Play({kShared, kSharedWithKek}, [is_lost](World& world, Host& a, Host& b, Host& c, Host& d) {
      world.has_key_cache = true;
      RestartHost(world, b);
      const std::string backup = is_lost ? "" : BackUpTable(world);
      for (Host* victim : {&c, &d}) EvictOn(world, a, *victim);
      c.node = d.node = nullptr;
      Wait(world, 40);
      const KeyId key = KeyOf(a);
      const uint64_t dropped = world.result.counts["frame_dropped"];
      RestoreTable(world, backup);
      Wait(world, 30);
      RestartHost(world, b);
      Host& late = JoinWithWithheldKey(world, a);
      RotateOn(world, a);
      EXPECT_EQ(
          ErrorCode(a.node->reconciler()->parts().repair.Restore(a.node->table(), "operator")),
          "STORE_EXPOSED");
      a.node->Run([&] {
        auto& keys = AgentOf(a).admin.keys();
        EXPECT_EQ(ErrorCode(keys.CheckRotation(/*is_leaked=*/true, {})), "STORE_EXPOSED");
        const absl::Status refusal = keys.PrepareKey({}).status();
        EXPECT_FALSE(refusal.ok());
        EXPECT_EQ(ErrorCode(keys.CheckRotation(/*is_leaked=*/false, {})), ErrorCode(refusal));
      });
      EvictOn(world, a, c);
      EvictOn(world, a, d, /*keeps_access=*/true);
      Wait(world, 90);
      EXPECT_FALSE(TableHasKey(world, key));
      for (const Host* host : {&a, &b, &late}) {
        ASSERT_NE(host->node, nullptr);
        EXPECT_EQ(KeyOf(*host), key);
        EXPECT_TRUE(Reports(*host->node, "STORE_EXPOSED"));
      }
      EXPECT_TRUE(a.node->SeesAlive(late));
      EvictOn(world, a, d);
      Wait(world, 60);
      EXPECT_EQ(FindDisagreement(world), "");
      EXPECT_NE(KeyOf(a), key);
      EXPECT_EQ(world.result.counts["frame_dropped"], dropped);
      EXPECT_EQ(std::filesystem::exists(b.directory + "/key.cache"), world.policy.keks != nullptr);
    });
  }
}

TEST(RestoredLogins, AnIssuerWithoutACacheConfirmsThroughTheDatabase) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host&, Host& d) {
    const std::string backup = BackUpTable(world);
    EvictOn(world, a, d);
    Wait(world, 30);
    a.node = nullptr;
    RestoreTable(world, backup);
    Wait(world, 15);
    a.accepts_rollback = a.has_lost_state = true;
    StartHost(world, a);
    Wait(world, 2);
    EXPECT_FALSE(TableHasKey(world, KeyOf(b)));
    KeyReconciler& keys = *a.node->reconciler();
    KeyReport report = a.node->reconciler()->Report();
    report.blocked = keys.access().CheckNoneLost();  // as after an attempt to replace the key
    std::vector<Unmet> unmet;
    const std::vector<HealthNote> notes =
        KeyNotes(keys.settings(), keys.keyring(), report, *a.node->View(), &unmet);
    EXPECT_EQ(std::ranges::count(notes, std::string("STORE_EXPOSED"), &HealthNote::code), 1);
    EvictOn(world, a, d);
    ExpectSameKey(world, a, b);
    EXPECT_FALSE(Reports(*b.node, "STORE_EXPOSED"));
  });
}

TEST(RestoredLogins, AHostThatMissedTheRemovalKeepsTheKeyFromAMember) {
  Play({kSharedWithKek}, [](World& world, Host& a, Host&, Host& c, Host& d) {
    const std::string backup = BackUpTable(world);
    c.node = nullptr;
    EvictOn(world, a, d);
    d.node = nullptr;
    Wait(world, 40);
    const KeyId key = KeyOf(a);
    RestoreTable(world, backup);
    Wait(world, 30);
    StartHost(world, c);
    Wait(world, 90);
    EXPECT_EQ(KeyOf(c), key);
    EXPECT_TRUE(a.node->SeesAlive(c));
    EXPECT_FALSE(TableHasKey(world, key));
    EvictOn(world, a, d);
    Wait(world, 60);
    EXPECT_EQ(FindDisagreement(world), "");
  });
}

TEST(RestoredLogins, ABackupFromAfterTheRemovalNeedsNoOperator) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host& d) {
    EvictOn(world, a, d);
    Wait(world, 30);
    const std::string backup = BackUpTable(world);
    const KeyId key = RotateAndWait(world, a);
    RestoreTable(world, "");
    a.node->Wake(KeyWake::kNow);
    Wait(world, 2);
    RestoreTable(world, backup);
    Wait(world, 30);
    EXPECT_TRUE(TableHasKey(world, key));
    EXPECT_EQ(FindDisagreement(world), "");
  });
}

TEST(RestoredLogins, ARepairByAnEarlierReleaseDoesNotHideTheRestore) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    c.node = nullptr;
    EvictOn(world, a, d);
    Wait(world, 30);
    // Version 0.3.0 writes back everything but the markers.
    Sql(a, "DELETE FROM ClusterKeyHistory WHERE Id LIKE 'access%'");
    ++world.table_restores;
    StartHost(world, c);  // never saw the marker, and writes a new one
    Wait(world, 25);
    for (const Host* host : {&a, &b, &c}) EXPECT_TRUE(Reports(*host->node, "STORE_EXPOSED"));
  });
}

}  // namespace
}  // namespace sotto::agent_sim
