// Scripted runs of the agent simulation. Each script runs with several seeds, which vary the
// keys, the leader and the delays. All invariants apply, and the cluster must agree after the
// script.
#include <filesystem>

#include "cmd/agent/enroll/host_store.h"
#include "cmd/agent/keys/exchange/join_secrets.h"
#include "gossip/base/coded_error.h"
#include "gtest/gtest.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/network.h"
#include "tests/sim/agent/node.h"
#include "tests/sim/agent/runs.h"

namespace sotto::agent_sim {
namespace {

const Layout kOwn{4, false, false}, kOwnWithKek{4, false, true};
const Layout kShared{4, true, false}, kSharedWithKek{4, true, true};

void Play(std::initializer_list<Layout> layouts,
          const std::function<void(World&, Host&, Host&, Host&, Host&)>& script) {
  for (const Layout& layout : layouts) {
    for (uint64_t seed = 1; seed <= 2; ++seed) {
      const SimResult run = RunKeyScript(seed, layout, [&](World& world) {
        script(world, world.hosts[0], world.hosts[1], world.hosts[2], world.hosts[3]);
      });
      EXPECT_EQ(run.violation, "");
      ASSERT_FALSE(testing::Test::HasFailure()) << run.history;
    }
  }
}

void Wait(World& world, int seconds) { world.RunUntil(world.now_ms + int64_t{1'000} * seconds); }

KeyId KeyOf(const Host& host) { return host.node->sealing(); }

// Returns the new key.
KeyId RotateAndWait(World& world, Host& host) {
  const KeyId before = KeyOf(host);
  RotateOn(world, host);
  Wait(world, 8);
  EXPECT_NE(KeyOf(host), before);
  return KeyOf(host);
}

// From here on, the simulator fails if a member that confirmed accepts any earlier key.
void FinishRotateNow(World& world, Host& host, const std::set<std::string>& lock_out = {}) {
  const uint64_t before = world.result.counts["rotate_now_done"];
  RotateNowOn(world, host, lock_out);
  Wait(world, 25);
  EXPECT_EQ(world.result.counts["rotate_now_done"], before + 1);
}

void ExpectSameKey(World& world, const Host& a, const Host& b) {
  Wait(world, 40);
  EXPECT_EQ(KeyOf(a), KeyOf(b));
}

void Restart(World& world, Host& host) {
  host.node = nullptr;
  StartHost(world, host);
}

// Returns the first value of the result, or an empty string.
std::string Sql(const Host& host, const std::string& sql) {
  const SqlResult result = host.database->Run(sql, {}, SqlTime::max()).value();
  const std::string* text = result.Text(0, 0);
  return text == nullptr ? "" : *text;
}

// ---- leaks --------------------------------------------------------------------------------------

TEST(LateKeys, ALockedOutSideReturnsWithAHigherNumber) {
  Play({kOwnWithKek}, [](World& world, Host& a, Host&, Host& c, Host& d) {
    c.side = d.side = 1;
    RotateAndWait(world, c);
    RotateAndWait(world, c);
    FinishRotateNow(world, a, {c.name, d.name});
    c.side = d.side = 0;
    ExpectSameKey(world, a, c);
  });
}

TEST(LateKeys, ALockedOutHostReturnsWithAnEvictionAndItsReplacement) {
  Play({kOwnWithKek}, [](World& world, Host& a, Host&, Host& c, Host& d) {
    c.side = 1;
    EvictOn(world, c, d);
    Wait(world, 15);
    c.node = nullptr;
    FinishRotateNow(world, a, {c.name});
    c.side = 0;
    StartHost(world, c);
    ExpectSameKey(world, a, c);
  });
}

TEST(LateKeys, ALockedOutHostBringsAKeyFromAnEvictedHost) {
  Play({kOwnWithKek}, [](World& world, Host& a, Host&, Host& c, Host& d) {
    c.side = d.side = 1;
    EvictOn(world, a, d);
    const KeyId key = RotateAndWait(world, d);
    EXPECT_EQ(KeyOf(c), key);
    FinishRotateNow(world, a, {c.name});
    c.side = d.side = 0;
    ExpectSameKey(world, a, c);
  });
}

TEST(LateKeys, ALeakWaitsForTheOtherSideAndCoversItsKeys) {
  Play({kOwn}, [](World& world, Host& a, Host&, Host& c, Host& d) {
    c.side = d.side = 1;
    RotateAndWait(world, c);
    RotateAndWait(world, c);
    RotateNowOn(world, a, {});
    Wait(world, 20);
    EXPECT_TRUE(Reports(*a.node, "KEY_NOT_DESTROYED"));
    c.side = d.side = 0;
    ExpectSameKey(world, a, c);
    EXPECT_EQ(world.result.counts["rotate_now_done"], 1U);
  });
}

TEST(LateKeys, TwoSidesThatLockedEachOtherOutMergeAndThenRest) {
  Play({kOwnWithKek, kShared}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    c.side = d.side = 1;
    FinishRotateNow(world, a, {c.name, d.name});
    FinishRotateNow(world, c, {a.name, b.name});
    c.side = d.side = 0;
    ExpectSameKey(world, a, c);
    const size_t keys = world.keys.size();
    Wait(world, 120);
    EXPECT_EQ(world.keys.size(), keys);
  });
}

TEST(LateKeys, ALeakThatWaitsForAStoppedHostNamesNoOtherMember) {
  Play({kOwn}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    d.node = nullptr;
    Wait(world, 10);
    RotateNowOn(world, a, {});
    Wait(world, 8);
    for (int second = 0; second < 20; ++second) {
      Wait(world, 1);
      for (const Host* host : {&a, &b, &c}) {
        const std::vector<Unmet> unmet = host->node->reconciler()->Report().unmet;
        ASSERT_EQ(unmet.size(), 1U);
        EXPECT_EQ(unmet[0].members, std::vector<std::string>{d.name});
      }
    }
  });
}

TEST(LateKeys, TheOrderAndTheConsentSurviveARestart) {
  Play({kOwn, kShared}, [](World& world, Host& a, Host&, Host&, Host& d) {
    d.node = nullptr;
    RotateNowOn(world, a, {d.name});
    a.node = nullptr;
    StartHost(world, a);
    Wait(world, 30);
    EXPECT_EQ(world.result.counts["rotate_now_done"], 1U);
  });
}

TEST(LateKeys, TheLastLiveHostConfirmsOnlyAfterItStoppedDecrypting) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    for (Host* host : {&b, &c, &d}) host->node = nullptr;
    const KeyId leaked = KeyOf(a);
    RotateNowOn(world, a, {});
    for (int ms = 0; ms < 30'000 && world.result.counts["leaked_keys_destroyed"] == 0; ++ms)
      world.RunUntil(world.now_ms + 1);
    EXPECT_EQ(a.node->ring().Find(leaked), nullptr);
  });
}

TEST(LateKeys, AHostThatJoinsDuringALeakServesTheHostThatIsDown) {
  Play({kOwn}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    d.node = nullptr;
    RotateNowOn(world, a, {});
    Wait(world, 20);
    Join(world);
    Wait(world, 5);
    for (Host* host : {&a, &b, &c}) host->node = nullptr;
    StartHost(world, d);
    ExpectSameKey(world, d, world.hosts.back());
  });
}

TEST(LateKeys, ARowWrittenBeforeTheLeakIsDestroyedAndOneWrittenAfterItStays) {
  Play({kShared, kSharedWithKek, kOwn}, [](World& world, Host& a, Host& b, Host&, Host&) {
    const KeyId leaked = UpdateRowOn(world, a);
    FinishRotateNow(world, a);
    EXPECT_EQ(world.keys[leaked].first_used_ms, 0);
    const KeyId chosen = UpdateRowOn(world, a);
    Wait(world, 40);
    EXPECT_EQ(KeyOf(b), chosen);
  });
}

TEST(LateKeys, AFullRingOrAMistypedRowDoesNotBlockTheReplacement) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host&) {
    for (int i = 0; i < 3; ++i) {
      RotateOn(world, a);
      Wait(world, 2);
    }
    EXPECT_EQ(a.node->ring().keys().size(), kStoredKeysMax);
    UpdateRowOn(world, a);
    FinishRotateNow(world, a);
    for (const char* sql : {"UPDATE Systems SET Value = 'oops'", "UPDATE Systems SET Value = NULL",
                            "DELETE FROM Systems"}) {
      EXPECT_TRUE(a.database->Run(sql, {}, SqlTime::max()).ok());
      FinishRotateNow(world, a);
    }
  });
}

TEST(LateKeys, AMemberOfVersion020IsReportedUntilItIsUpgradedOrGone) {
  Play({{4, false, false, Role::kUnlabelled}},
       [](World& world, Host& a, Host& b, Host&, Host& old) {
         const auto warns = [&] {
           Wait(world, 25);
           EXPECT_EQ(Reports(*a.node, "KEY_NOT_DESTROYED"), Reports(*b.node, "KEY_NOT_DESTROYED"));
           return Reports(*a.node, "KEY_NOT_DESTROYED");
         };
         EXPECT_FALSE(warns());
         FinishRotateNow(world, a);
         Restart(world, a);
         EXPECT_TRUE(warns());
         old.node = nullptr;
         EXPECT_FALSE(warns());
         StartHost(world, old);
         EXPECT_TRUE(warns());
         old.role = Role::kHonest;
         Restart(world, old);
         EXPECT_FALSE(warns());
       });
}

// ---- evictions ----------------------------------------------------------------------------------

TEST(LateKeys, AMemberThatMissedTheEvictionRotatesAndVanishes) {
  Play({kSharedWithKek}, [](World& world, Host& a, Host&, Host& c, Host& d) {
    c.side = d.side = 1;
    EvictOn(world, a, d);
    Wait(world, 15);
    const KeyId key = RotateAndWait(world, c);
    EXPECT_FALSE(d.had.contains(key)) << "the table told the member of the eviction";
    Remove(world, c);
    d.side = 0;
  });
}

TEST(LateKeys, TheEvictedHostsKeyWaitsInTheTable) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    c.side = d.side = 1;
    a.storage.is_database_away = b.storage.is_database_away = true;
    const KeyId key = RotateAndWait(world, d);
    Remove(world, c);
    EvictOn(world, a, d);
    Wait(world, 5);
    a.storage.is_database_away = b.storage.is_database_away = false;
    ExpectSameKey(world, a, b);
    EXPECT_NE(KeyOf(a), key);
    d.side = 0;
  });
}

TEST(LateKeys, AnEvictionThatAPowerLossErasedIsRepeated) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host& d) {
    EvictOn(world, a, d);
    a.node = nullptr;
    StartHost(world, a);
    Wait(world, 5);
    EXPECT_FALSE(a.node->Refuses(d));
    EvictOn(world, a, d);
    Wait(world, 30);
    EXPECT_FALSE(d.had.contains(KeyOf(a)));
  });
}

TEST(LateKeys, AnEvictedHostWithAccessStopsByItselfAndIsReportedIfItWrites) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host&, Host& d) {
    EvictOn(world, a, d, /*keeps_access=*/true);
    Wait(world, 30);
    EXPECT_EQ(ErrorCode(d.node->reconciler()->Report().status), "EVICTED");
    EXPECT_EQ(d.node->ring().Find(KeyOf(a)), nullptr);
    EvictOn(world, a, d);
    Wait(world, 30);
    EXPECT_FALSE(Reports(*b.node, "STORE_EXPOSED"));
    EXPECT_TRUE(a.node->table().Acknowledge({d.name, 1, 1, "", world.now_ms}).ok());
    Wait(world, 11);
    EXPECT_TRUE(Reports(*b.node, "STORE_EXPOSED"));
    EvictOn(world, a, d);
    for (int write = 0; write < 4; ++write) {
      const int64_t slow_clock_ms = world.now_ms - 600'000;
      EXPECT_TRUE(a.node->table().Acknowledge({d.name, 1, 1, "", slow_clock_ms}).ok());
      Wait(world, 11);
    }
    EXPECT_TRUE(Reports(*b.node, "STORE_EXPOSED"));
    EvictOn(world, a, d);
  });
}

TEST(LateKeys, AWriteByAnEvictedHostIsReportedAfterARestart) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host&, Host& d) {
    EvictOn(world, a, d);
    Wait(world, 30);
    b.node = nullptr;
    EXPECT_TRUE(a.node->table().Acknowledge({d.name, 1, 1, "", world.now_ms}).ok());
    Wait(world, 11);
    StartHost(world, b);
    Wait(world, 1);
    EXPECT_TRUE(Reports(*b.node, "STORE_EXPOSED")) << "it was down during the write";
    EXPECT_TRUE(a.node->table().ForgetMember(d.name).ok());
    Restart(world, a);
    Wait(world, 1);
    EXPECT_TRUE(Reports(*a.node, "STORE_EXPOSED"));
    b.node = nullptr;
    EvictOn(world, a, d);
    Wait(world, 20);
    StartHost(world, b);
    Wait(world, 11);
    for (const Host* host : {&a, &b}) EXPECT_FALSE(Reports(*host->node, "STORE_EXPOSED"));
  });
}

TEST(LateKeys, AJoinOrARestartAfterTheOrdersCausesNoRotation) {
  Play({kOwn, kSharedWithKek}, [](World& world, Host& a, Host& b, Host&, Host& d) {
    FinishRotateNow(world, a);
    b.node = nullptr;
    EvictOn(world, a, d);
    Wait(world, 20);
    const KeyId key = KeyOf(a);
    StartHost(world, b);
    Wait(world, 10);
    Join(world);
    ExpectSameKey(world, b, world.hosts.back());
    EXPECT_EQ(KeyOf(b), key);
  });
}

// ---- the shared table ---------------------------------------------------------------------------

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
      Restart(world, b);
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
    for (Host& host : world.hosts) Restart(world, host);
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
  KeyContext& keys = issuer.node->reconciler()->context();
  AgentConfig config = AgentOf(issuer).config;
  Joined joined;
  joined.cluster = kCluster;
  joined.gift =
      CollectJoinSecrets(config, *keys.keyring, *keys.database, keys.roster, &keys.access).value();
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
      Restart(world, b);
      const std::string backup = is_lost ? "" : BackUpTable(world);
      for (Host* victim : {&c, &d}) EvictOn(world, a, *victim);
      c.node = d.node = nullptr;
      Wait(world, 40);
      const KeyId key = KeyOf(a);
      const uint64_t dropped = world.result.counts["frame_dropped"];
      RestoreTable(world, backup);
      Wait(world, 30);
      Restart(world, b);
      Host& late = JoinWithWithheldKey(world, a);
      RotateOn(world, a);
      EXPECT_EQ(ErrorCode(a.node->reconciler()->repair().Restore(a.node->table(), "operator")),
                "STORE_EXPOSED");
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

// ---- progress -----------------------------------------------------------------------------------

// The next key waits for a member with a full disk, so `returning` gets it beside the one in use.
void ReturnDuringARotation(World& world, Host& driver, Host& slow, Host& returning) {
  const KeyId key = KeyOf(driver);
  slow.storage.writes_left = 0;
  RotateOn(world, driver);
  Wait(world, 2);
  StartHost(world, returning);
  Wait(world, 22);
  EXPECT_EQ(KeyOf(driver), key);
  EXPECT_EQ(KeyOf(returning), key);
  slow.storage.writes_left = Storage::kUnlimited;
}

TEST(KeyProgress, AHostThatReturnsDuringAStalledRotationUsesTheCurrentKey) {
  Play({kOwn}, [](World& world, Host& a, Host& b, Host&, Host& d) {
    d.node = nullptr;
    RotateAndWait(world, a);
    ReturnDuringARotation(world, a, b, d);
  });
}

TEST(KeyProgress, AHostWithADestroyedKeyReturnsDuringARotation) {
  Play({kOwnWithKek}, [](World& world, Host& a, Host& b, Host&, Host& d) {
    d.node = nullptr;
    FinishRotateNow(world, a, {d.name});
    ReturnDuringARotation(world, a, b, d);
  });
}

TEST(KeyProgress, AHostLosesItsKeyNumbersAndRotatesAlone) {
  Play({kOwn}, [](World& world, Host& a, Host&, Host&, Host& d) {
    RotateAndWait(world, a);
    RotateAndWait(world, a);
    d.side = 1;
    d.node = nullptr;
    d.has_lost_state = true;
    std::filesystem::remove(d.directory + "/known-keys");
    StartHost(world, d);
    RotateAndWait(world, d);
    d.side = 0;
    ExpectSameKey(world, a, d);
  });
}

TEST(KeyProgress, TwoHostsReturnWithDifferentOldKeys) {
  Play({kOwnWithKek}, [](World& world, Host& a, Host&, Host& c, Host& d) {
    d.node = nullptr;
    RotateAndWait(world, a);
    c.node = nullptr;
    const KeyId key = RotateAndWait(world, a);
    Wait(world, 45);
    Join(world);
    StartHost(world, c);
    StartHost(world, d);
    ExpectSameKey(world, c, d);
    EXPECT_EQ(KeyOf(d), key);
  });
}

TEST(KeyProgress, TwoHostsGetDifferentManualKeysAtOnce) {
  Play({kOwn}, [](World& world, Host& a, Host& b, Host&, Host&) {
    const std::set<KeyId> keys = {UpdateRowOn(world, a), UpdateRowOn(world, b)};
    for (Host* host : {&a, &b}) host->node->Wake(KeyWake::kNow);
    ExpectSameKey(world, a, b);
    EXPECT_TRUE(keys.contains(KeyOf(a)));
  });
}

TEST(KeyProgress, TwoManualKeysHaveTheSameOrderOnEveryPath) {
  Play({kOwn}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    const auto sync = [&world](Host& from, Host& to) {
      RunStream(*from.node, *to.node, false);
      world.RunUntil(world.now_ms + 50);
    };
    for (Host& host : world.hosts) host.side = static_cast<int>(host.index);
    const KeyId of_a = UpdateRowOn(world, a), of_b = UpdateRowOn(world, b);
    for (Host* host : {&a, &b}) host->node->Wake(KeyWake::kNow);
    Wait(world, 3);
    Host &high = of_a > of_b ? a : b, &low = of_a > of_b ? b : a;
    sync(high, c);
    sync(low, d);
    sync(d, high);
    sync(c, high);
    EXPECT_EQ(high.node->Rows()->newest_usable()->id, std::max(of_a, of_b));
    for (Host& host : world.hosts) host.side = 0;
    ExpectSameKey(world, a, b);
    EXPECT_EQ(KeyOf(a), std::max(of_a, of_b));
  });
}

// Gives the host a wrong hand-over secret for a key that it has never held.
void InheritFalseSecret(Host& host, KeyId id) {
  host.node->courier()->MergeHistory("key " + ToString(id) + " 2 " + std::string(43, 'A') + "=\n");
  EXPECT_NE(host.node->courier()->NumberOf(id), 0U);
}

TEST(KeyProgress, AFalseSecretOfTheOtherSidesKeyDoesNotPreventTheMerge) {
  Play({kOwn}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    d.side = 1;
    const KeyId unseen = RotateAndWait(world, d);
    RotateAndWait(world, a);
    const KeyId key = RotateAndWait(world, a);
    for (Host* host : {&a, &b, &c}) InheritFalseSecret(*host, unseen);
    d.side = 0;
    ExpectSameKey(world, a, d);
    EXPECT_EQ(KeyOf(d), key);
  });
}

TEST(KeyProgress, ANewHostIsTheLastOfItsSideAndHasTheOlderKey) {
  Play({kOwn}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    d.node = nullptr;
    d.side = 1;
    RotateAndWait(world, a);
    Wait(world, 45);
    Join(world);
    StartHost(world, d);
    RotateAndWait(world, d);
    const KeyId key = RotateAndWait(world, d);
    for (Host* host : {&a, &b, &c}) Remove(world, *host);
    d.side = 0;
    ExpectSameKey(world, d, world.hosts.back());
    EXPECT_EQ(KeyOf(d), key);
  });
}

TEST(KeyProgress, NoHostRunsWhenTheLiarIsFirstEvicted) {
  const Layout layout{3, false, false, Role::kLiar};
  const SimResult run = RunKeyScript(
      1, layout, [](World& world) { world.hosts[0].node = world.hosts[1].node = nullptr; });
  EXPECT_EQ(run.violation, "") << run.history;
  EXPECT_TRUE(run.counts.contains("evict"));
}

TEST(KeyProgress, BothSidesOfAPartitionActivateAManualKey) {
  Play({kOwn}, [](World& world, Host& a, Host&, Host&, Host& d) {
    d.side = 1;
    RotateAndWait(world, d);
    UpdateRowOn(world, a);
    UpdateRowOn(world, d);
    Wait(world, 20);
    d.side = 0;
    ExpectSameKey(world, a, d);
  });
}

TEST(KeyProgress, ALeakedPreparedKeyCausesNoBusyLoop) {
  Play({kOwn}, [](World& world, Host& a, Host& b, Host&, Host&) {
    b.storage.writes_left = 0;
    RotateOn(world, a);
    Wait(world, 1);
    KeyMarks marks;
    marks.Raise({a.node->Rows()->next()->id, KeyMark::kLeaked, 2});
    a.node->courier()->MergeHistory(marks.Text());
    Wait(world, 30);
    b.storage.writes_left = Storage::kUnlimited;
  });
}

TEST(KeyProgress, AKeyOfVersion020IsReplacedOnce) {
  Play({{4, false, false, Role::kUnlabelled}, {4, false, true, Role::kUnlabelled}},
       [](World& world, Host& a, Host&, Host& c, Host& old) {
         FinishRotateNow(world, a);
         EvictOn(world, a, c);
         ExpectSameKey(world, a, old);
         const size_t keys = world.keys.size();
         RotateOn(world, old);
         ExpectSameKey(world, a, old);
         RotateAndWait(world, a);
         Wait(world, 120);
         EXPECT_EQ(KeyOf(old), KeyOf(a));
         EXPECT_EQ(world.keys.size(), keys + 3);
       });
}

}  // namespace
}  // namespace sotto::agent_sim
