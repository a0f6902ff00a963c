// Scripted runs of the agent simulation: leaked keys, and rotations that must make progress.
#include <filesystem>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "gossip/agent/enroll/host_store.h"
#include "gossip/agent/keys/exchange/join_secrets.h"
#include "gossip/agent/keys/exchange/key_query.h"
#include "gtest/gtest.h"
#include "sotto/coded_error.h"
#include "sotto/said.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/key_scripts.h"
#include "tests/sim/agent/network.h"
#include "tests/sim/agent/node.h"
#include "tests/sim/agent/runs.h"

namespace sotto::agent_sim {
namespace {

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

TEST(LateKeys, AReturningHostGetsNoKeyBeforeAnEvictionThatOvertakesItsStream) {
  for (const bool returning_host_dials : {true, false}) {
    Play({kOwn}, [&](World& world, Host& a, Host& b, Host& c, Host& d) {
      c.side = 1;
      Wait(world, 8);
      // A client waits before its offers only if the records differ.
      if (!returning_host_dials) EvictOn(world, a, b);
      const KeyId old = RotateAndWait(world, a);
      const std::function<bool()> finish = returning_host_dials
                                               ? BeginStream(*c.node, *a.node, 0, false)
                                               : BeginStream(*a.node, *c.node, 1, false);
      d.side = 2;
      EvictOn(world, a, d);
      ASSERT_TRUE(world.Wait(20'000, [&] { return KeyOf(a) != old; }));
      c.side = 0;
      EXPECT_FALSE(finish());
      EXPECT_EQ(world.result.counts["offers_withheld"], 1U);
      RunStream(*d.node, *c.node, false);
      EXPECT_FALSE(d.had.contains(KeyOf(a)));
      ExpectSameKey(world, a, c);
    });
  }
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

TEST(LateKeys, AnUnsupportedMemberIsReportedUntilItIsUpgradedOrGone) {
  Play({kOwn}, [](World& world, Host& a, Host& b, Host&, Host& old) {
    old.capabilities = kCapabilityState;
    RestartHost(world, old);
    const auto warns = [&] {
      Wait(world, 25);
      EXPECT_EQ(Reports(*a.node, "KEY_NOT_DESTROYED"), Reports(*b.node, "KEY_NOT_DESTROYED"));
      return Reports(*a.node, "KEY_NOT_DESTROYED");
    };
    EXPECT_FALSE(warns());
    FinishRotateNow(world, a);
    RestartHost(world, a);
    EXPECT_TRUE(warns());
    old.node = nullptr;
    EXPECT_FALSE(warns());
    StartHost(world, old);
    EXPECT_TRUE(warns());
    old.capabilities = kRequiredCapabilities;
    RestartHost(world, old);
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
    RestartHost(world, a);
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

TEST(KeyProgress, ASideDoesNotWaitForMembersThatRemovedItsKey) {
  Play({kOwn, kOwnWithKek}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    c.side = d.side = 1;
    const KeyId key = RotateAndWait(world, a);
    Wait(world, 60);
    for (const Host* host : {&a, &b}) EXPECT_EQ(host->node->ring().Find(KeyOf(d)), nullptr);
    c.side = d.side = 0;
    EXPECT_TRUE(RunStream(*a.node, *d.node, false));
    Wait(world, 4);  // less than it takes to declare a member dead
    EXPECT_EQ(KeyOf(c), key);
    EXPECT_EQ(KeyOf(d), key);
  });
}

std::string LastKeyQueryOf(const World& world, const Host& host) {
  const std::string marker = " query " + host.name + " ";
  std::string payload;
  for (const absl::string_view line : absl::StrSplit(world.result.history, '\n')) {
    const size_t at = line.find(marker);
    if (at == std::string::npos || line[at + marker.size()] == '_') continue;  // another query
    payload = std::string(line.substr(at + marker.size()));
  }
  return payload;
}

// The first host of `side` activates a key in a partition. The partition heals while the host
// still sends queries for `keys rotate --now`. Returns the key.
KeyId ReturnAfterAnActivation(World& world, const std::vector<Host*>& side, const Host& member) {
  Host& host = *side.front();
  const KeyId before = KeyOf(host);
  for (Host* one : side) one->side = 1;
  Wait(world, 8);
  RotateNowOn(world, host, {});
  EXPECT_TRUE(world.Wait(20'000, [&] { return KeyOf(host) != before; }));
  Wait(world, 2);
  const std::string queued = LastKeyQueryOf(world, host);
  for (Host* one : side) one->side = 0;
  EXPECT_TRUE(RunStream(*host.node, *member.node, false));
  // Gossip also delivers a query that was sent just before the partition healed.
  member.node->OnQuery(host, 0, kKeysQueryName, queued);
  return KeyOf(host);
}

void ExpectWaitForMemberWithoutTcp(World& world, const std::vector<Host*>& side, const Host& member,
                                   Host& without_tcp) {
  without_tcp.has_tcp = false;
  const KeyId key = ReturnAfterAnActivation(world, side, member);
  Wait(world, 10);
  EXPECT_EQ(KeyOf(member), KeyOf(without_tcp));
  EXPECT_TRUE(member.node->SeesAlive(without_tcp));
  without_tcp.has_tcp = true;
  Wait(world, 4);
  for (const Host& host : world.hosts) EXPECT_EQ(KeyOf(host), key);
}

TEST(KeyProgress, AReturningHostsKeyWaitsForAMemberThatCannotFetchIt) {
  Play({kOwn, kOwnWithKek}, [](World& world, Host& a, Host& b, Host&, Host& d) {
    ExpectWaitForMemberWithoutTcp(world, {&a}, b, d);
  });
}

TEST(KeyProgress, AReturningSidesKeyWaitsForAMemberThatCannotFetchIt) {
  Play({kOwn, kOwnWithKek}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    ExpectWaitForMemberWithoutTcp(world, {&a, &c}, b, d);
  });
}

TEST(KeyProgress, AReturningHostsKeyDoesNotWaitIfAllMembersCanFetchIt) {
  Play({kOwn, kOwnWithKek}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    const KeyId key = ReturnAfterAnActivation(world, {&a}, b);
    Wait(world, 3);
    for (const Host* host : {&b, &c, &d}) EXPECT_EQ(KeyOf(*host), key);
  });
}

TEST(KeyProgress, ASuspectThatMissedTheActivationGetsTheOrderAgain) {
  Play({kOwn}, [](World& world, Host& a, Host&, Host&, Host& d) {
    const KeyId before = KeyOf(a);
    RotateOn(world, a);
    ASSERT_TRUE(world.Wait(8'000, [&] { return KeyOf(a) != before; }));
    d.side = 1;
    Wait(world, 1);
    a.node->SetState(d, MemberState::kSuspect);
    Wait(world, 3);
    ASSERT_EQ(KeyOf(d), before);
    EXPECT_EQ(DecodeKeyQuery(LastKeyQueryOf(world, a)).use, KeyOf(a));
    a.node->SetState(d, MemberState::kAlive);
    d.side = 0;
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

}  // namespace
}  // namespace sotto::agent_sim
