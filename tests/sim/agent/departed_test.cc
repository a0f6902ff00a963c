// Scripted runs of the agent simulation: replicas that stop, and hosts that leave or crash.
#include <algorithm>
#include <chrono>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "sotto/coded_error.h"
#include "tests/sim/agent/key_scripts.h"
#include "tests/sim/agent/network.h"
#include "tests/sim/agent/system.h"

namespace sotto::agent_sim {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Optional;

constexpr std::chrono::seconds kLeaveTime{5};

void RestartAsReplicas(World& world) {
  world.has_replicas = true;
  world.rotation.retire_after_ms = 86'400'000;
  for (Host& host : world.hosts) RestartHost(world, host);
  Wait(world, 15);
}

// What SIGTERM does.
void StopCleanly(Host& host) {
  host.node->Run([&host] {
    EXPECT_GE(AgentOf(host).admin.AnnounceStop(kLeaveTime), kLeaveTime * 0.75);
    SayGoodbye(*host.node);
  });
  host.node = nullptr;
}

// What `sotto leave` does. Returns whether a member answered.
bool LeaveByCommand(Host& host) {
  bool is_answered = false;
  host.node->Run([&] {
    is_answered = *AgentOf(host).admin.AnnounceLeave(kLeaveTime);
    SayGoodbye(*host.node);
    EXPECT_TRUE(AgentOf(host).keys->DeleteOwnRow().ok());
  });
  host.node = nullptr;
  return is_answered;
}

// The new database has the cluster's keys. Each database keeps only the rows of its users.
void MoveToOwnDatabase(World& world, Host& host) {
  host.node = nullptr;
  const std::string copy = host.directory + "/own.db";
  ASSERT_TRUE(host.database->Run("VACUUM INTO '" + copy + "'", {}, SqlTime::max()).ok());
  std::filesystem::permissions(copy, std::filesystem::perms::owner_all);
  host.database = OpenSqliteFile(copy).value();
  const std::string sql = "DELETE FROM ClusterMembers WHERE Name ", name = "'" + host.name + "'";
  ASSERT_TRUE(host.database->Run(sql + "<> " + name, {}, SqlTime::max()).ok());
  ASSERT_TRUE(world.shared_database->Run(sql + "= " + name, {}, SqlTime::max()).ok());
  StartHost(world, host);
}

void MoveBack(World& world, Host& host) {
  host.database = world.shared_database;
  RestartHost(world, host);
}

Host& JoinNewHost(World& world) {
  Join(world);
  Wait(world, 3);
  return world.hosts.back();
}

KeyOverview OverviewOn(Host& host) {
  KeyOverview keys;
  host.node->Run([&] { keys = AgentOf(host).admin.keys().Keys(true, false).value(); });
  return keys;
}

std::vector<std::string> ListedAsDown(Host& host) {
  std::vector<std::string> names;
  for (const KeyHolderView& member : OverviewOn(host).members) {
    if (member.state != MemberState::kAlive) names.push_back(member.name);
  }
  return names;
}

TEST(DepartedReplicas, PlayNoPartInKeyCommandsAfterADeploy) {
  Play({kShared}, [](World& world, Host&, Host&, Host&, Host&) {
    RestartAsReplicas(world);
    for (size_t old = 0; old < 4; ++old) {
      JoinNewHost(world);
      StopCleanly(world.hosts[old]);
      Remove(world, world.hosts[old]);
    }
    Host& newest = world.hosts.back();
    // The fourth rotation needs the place of the key that the old replicas used.
    for (int round = 0; round < 4; ++round) {
      EXPECT_THAT(ListedAsDown(newest), IsEmpty());
      RotateAndWait(world, newest);
    }
    for (int minute = 1; minute <= 4; ++minute) {
      FinishRotateNow(world, newest);
      Wait(world, 35);
    }
    EXPECT_EQ(newest.node->table().Read()->members.size(), 4U);
  });
}

TEST(DepartedReplicas, TheLastRowStaysButDoesNotCount) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    RestartAsReplicas(world);
    StopCleanly(a);
    Host& late = JoinNewHost(world);
    for (Host* host : {&late, &b, &c, &d}) StopCleanly(*host);
    StartHost(world, a);
    Wait(world, 3);
    // Without any row, another cluster could take over this one's row in Systems.
    EXPECT_NE(a.node->table().Read()->FindMember(d.name), nullptr);
    EXPECT_EQ(a.node->Rows()->FindMember(d.name), nullptr);
    EXPECT_THAT(OverviewOn(a).would_lock_out, Optional(IsEmpty()));
  });
}

TEST(DepartedReplicas, CountAgainWhenTheyReturnAndCrash) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host& d) {
    RestartAsReplicas(world);
    StopCleanly(d);
    StartHost(world, d);
    Wait(world, 2);
    const KeyId rotated = RotateAndWait(world, a);
    EXPECT_EQ(KeyOf(d), rotated);
    d.node = nullptr;
    Wait(world, 30);
    EXPECT_THAT(ListedAsDown(a), ElementsAre(d.name));
    // A leader that never met the replica deletes its row before the others drop it.
    ASSERT_TRUE(a.node->table().ForgetMember(d.name).ok());
    EXPECT_THAT(ListedAsDown(a), ElementsAre(d.name));
    FinishRotateNow(world, a);
  });
}

TEST(DepartedReplicas, TheLastUserOfADatabaseStaysProtected) {
  for (const bool stop_together : {false, true}) {
    Play({kShared}, [&](World& world, Host& voter, Host& b, Host& c, Host& d) {
      MoveToOwnDatabase(world, voter);
      RestartAsReplicas(world);
      StopCleanly(b);
      if (stop_together) {
        for (Host* host : {&c, &d})
          host->node->Run([host] { AgentOf(*host).admin.AnnounceStop(kLeaveTime); });
        for (Host* host : {&c, &d}) SayGoodbye(*host->node);
        c.node = d.node = nullptr;
      } else {
        StopCleanly(c);
        StopCleanly(d);
      }
      Wait(world, 3);
      EXPECT_THAT(OverviewOn(voter).would_lock_out, Optional(ElementsAre(d.name)));
      MoveBack(world, voter);
    });
  }
}

TEST(DepartedReplicas, AreNotMissedByOneThatReturnsWithItsDirectory) {
  for (const bool has_successor : {false, true}) {
    Play({kShared}, [&](World& world, Host& a, Host& b, Host& c, Host& d) {
      RestartAsReplicas(world);
      Wait(world, 25);
      StopCleanly(a);
      // The first successor deletes the rows, and the second one never meets their owners.
      Host* successor = has_successor ? &JoinNewHost(world) : nullptr;
      b.node = nullptr;
      for (Host* host : {&c, &d}) StopCleanly(*host);
      if (has_successor) {
        Wait(world, 3);
        a.seeds = {JoinNewHost(world).address()};
        StopCleanly(*successor);
      }
      StartHost(world, a);
      Wait(world, 15);
      EXPECT_THAT(ListedAsDown(a), ElementsAre(b.name));
      EXPECT_THAT(AgentOf(a).roster().Get()->dead, ElementsAre(b.name));
    });
  }
}

TEST(DepartedReplicas, AreNotMissedByOneThatStoppedRightAfterTheyJoined) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    RestartAsReplicas(world);
    Wait(world, 25);
    Join(world);
    Host& brief = world.hosts.back();
    while (!AgentOf(a).roster().Get()->live.contains(brief.name)) world.RunUntil(world.now_ms + 20);
    StopCleanly(a);
    Host& successor = JoinNewHost(world);
    for (Host* host : {&b, &c, &d, &brief}) StopCleanly(*host);
    Wait(world, 3);
    a.seeds = {JoinNewHost(world).address()};
    StopCleanly(successor);
    StartHost(world, a);
    Wait(world, 15);
    EXPECT_THAT(ListedAsDown(a), IsEmpty());
  });
}

// A member holds a stranger's statements until it has the certificate, and then gets all at once.
TEST(DepartedReplicas, AreForgottenByOneThatGetsTheStopNoticeBeforeTheJoin) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host&, Host&) {
    RestartAsReplicas(world);
    Wait(world, 25);
    a.side = 1;
    const TlsMaterial tls = b.node->Tls();
    Host& job =
        AddHost(world, b.node->ring().sealing(), IssuedPair("job"), tls.ca_pem, tls.evicted);
    job.seeds = {b.address()};
    StartHost(world, job);
    ASSERT_TRUE(RunStream(*job.node, *b.node, false));
    world.RunUntil(world.now_ms + 250);
    const QueryParams notice = AgentQuery(KnownHosts::kResetTopic, AgentOf(job).hosts->ResetBody());
    const CertificateRef certificate = job.node->certificate();
    StopCleanly(job);
    a.side = 0;
    ASSERT_FALSE(a.node->members().contains(job.index));
    a.node->OnQuery(job, 0, notice.name, notice.payload);
    world.RunUntil(world.now_ms + 1);
    a.node->SetMember(job.index, {MemberState::kLeft, job.boots, world.now_ms, world.now_ms,
                                  certificate, job.claims});
    Remove(world, job);
    Wait(world, 2);
    EXPECT_THAT(ListedAsDown(a), IsEmpty());
    EXPECT_THAT(OverviewOn(a).would_lock_out, Optional(IsEmpty()));
    FinishRotateNow(world, a);
  });
}

TEST(DepartedReplicas, AreForgottenEvenIfTheyCannotReachTheDatabase) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host& d) {
    RestartAsReplicas(world);
    Wait(world, 25);
    d.storage.is_database_away = true;
    StopCleanly(d);
    d.storage.is_database_away = false;
    Wait(world, 3);
    EXPECT_THAT(ListedAsDown(a), IsEmpty());
  });
}

TEST(DepartedReplicas, ASilentPeerDelaysAStopByLessThanHalfASecond) {
  Play({kShared}, [](World& world, Host& a, Host&, Host& c, Host& d) {
    RestartAsReplicas(world);
    c.side = 1;
    const int64_t begun_ms = world.now_ms;
    StopCleanly(d);
    EXPECT_LT(world.now_ms - begun_ms, 450);
    c.side = 0;
    Wait(world, 3);
    EXPECT_THAT(ListedAsDown(a), IsEmpty());
  });
}

TEST(DepartedHosts, OneThatLeftTheSharedDatabaseIsNotLockedOut) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host&, Host& d) {
    Wait(world, 25);
    EXPECT_TRUE(LeaveByCommand(d));
    Wait(world, 3);
    RestartHost(world, b);
    Host& late = JoinNewHost(world);
    for (Host* host : {&a, &b, &late}) {
      EXPECT_THAT(OverviewOn(*host).would_lock_out, Optional(IsEmpty()));
      FinishRotateNow(world, *host);
    }
    StartHost(world, d);
    ExpectSameKey(world, a, d);
  });
}

TEST(DepartedHosts, AMemberWithAnotherDatabaseDoesNotProtectOneThatLeft) {
  Play({kShared}, [](World& world, Host& a, Host&, Host& c, Host& d) {
    MoveToOwnDatabase(world, c);
    RestartHost(world, d);
    Wait(world, 45);
    LeaveByCommand(d);
    Wait(world, 3);
    EXPECT_THAT(OverviewOn(c).would_lock_out, Optional(ElementsAre(d.name)));
    EXPECT_THAT(OverviewOn(a).would_lock_out, Optional(IsEmpty()));
    MoveBack(world, c);
  });
}

TEST(DepartedHosts, MembersThatReadPagesLookUpTheRowOfOneThatLeaves) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    for (Host* host : {&a, &b, &c}) AgentOf(*host).keys->parts().sampler.set_page_rows(1);
    RestartHost(world, d);
    Wait(world, 2);
    d.node->Run([&] { AgentOf(d).admin.AnnounceLeave(kLeaveTime); });
    Wait(world, 1);
    LeaveByCommand(d);
    Wait(world, 3);
    EXPECT_THAT(OverviewOn(a).would_lock_out, Optional(IsEmpty()));
  });
}

TEST(DepartedHosts, OneThatAMemberProtectsIsListedAndKeepsItsKey) {
  Play({kShared}, [](World& world, Host& a, Host& b, Host&, Host& d) {
    world.rotation.retire_after_ms = 86'400'000;
    for (Host& host : world.hosts) RestartHost(world, host);
    Wait(world, 15);
    // This member never sees the row of the host's last process.
    b.storage.is_database_away = true;
    RestartHost(world, d);
    Wait(world, 45);
    LeaveByCommand(d);
    b.storage.is_database_away = false;
    Wait(world, 15);
    EXPECT_THAT(OverviewOn(a).would_lock_out, Optional(ElementsAre(d.name)));
    EXPECT_THAT(ListedAsDown(a), ElementsAre(d.name));
    RotateAndWait(world, a);
    RemoveOrder order;
    order.generation = 1;
    order.actor = "test";
    a.node->Run([&] {
      EXPECT_EQ(ErrorCode(AgentOf(a).admin.keys().RemoveKey(order)), "KEY_STILL_NEEDED");
    });
  });
}

TEST(DepartedHosts, OneThatMovedToItsOwnDatabaseIsProtectedEverywhere) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host& d) {
    Wait(world, 25);
    LeaveByCommand(d);
    const std::string copy = d.directory + "/own.db";
    ASSERT_TRUE(d.database->Run("VACUUM INTO '" + copy + "'", {}, SqlTime::max()).ok());
    std::filesystem::permissions(copy, std::filesystem::perms::owner_all);
    d.database = OpenSqliteFile(copy).value();
    StartHost(world, d);
    Wait(world, 15);
    LeaveByCommand(d);
    Host& late = JoinNewHost(world);
    for (Host* host : {&a, &late})
      EXPECT_THAT(OverviewOn(*host).would_lock_out, Optional(ElementsAre(d.name)));
    RotateNowOn(world, late, {});
    Wait(world, 25);
    EXPECT_EQ(world.result.counts["leaked_keys_destroyed"], 0U);
    d.database = world.shared_database;
  });
}

TEST(DepartedHosts, StayProtectedAfterEveryReplicaThatMetThemIsReplaced) {
  for (const bool crashes : {false, true}) {
    Play({kShared}, [&](World& world, Host& a, Host& b, Host& c, Host& d) {
      MoveToOwnDatabase(world, d);
      RestartAsReplicas(world);
      Wait(world, 25);
      if (!crashes) SayGoodbye(*d.node);
      d.node = nullptr;
      Wait(world, 30);
      for (Host* host : {&b, &c}) StopCleanly(*host);
      Host* newest = &a;
      for (int deploy = 0; deploy < 2; ++deploy) {
        Wait(world, 1);
        Host& next = JoinNewHost(world);
        StopCleanly(*std::exchange(newest, &next));
      }
      Wait(world, 3);
      RestartHost(world, *newest);
      Wait(world, 20);
      EXPECT_THAT(OverviewOn(*newest).would_lock_out, Optional(ElementsAre(d.name)));
      RotateNowOn(world, *newest, {});
      Wait(world, 25);
      EXPECT_EQ(world.result.counts["leaked_keys_destroyed"], 0U);
      newest->node->Run([&] { AgentOf(*newest).admin.Forget(d.name).IgnoreError(); });
      EXPECT_THAT(OverviewOn(*newest).would_lock_out, Optional(IsEmpty()));
      for (Host& host : world.hosts) {
        if (&host != newest) Remove(world, host);
      }
    });
  }
}

TEST(DepartedHosts, AreListedOnANodeThatNeverMetThem) {
  Play({kShared}, [](World& world, Host&, Host&, Host&, Host& d) {
    MoveToOwnDatabase(world, d);
    Wait(world, 25);
    StopCleanly(d);
    EXPECT_THAT(ListedAsDown(JoinNewHost(world)), ElementsAre(d.name));
    MoveBack(world, d);
  });
}

TEST(DepartedHosts, ALeaveIsAnsweredWithEveryStoreUnlessTheHostIsCutOff) {
  Play({kShared, kOwn}, [](World& world, Host&, Host&, Host& c, Host& d) {
    EXPECT_TRUE(LeaveByCommand(c));
    d.side = 1;
    EXPECT_FALSE(LeaveByCommand(d));
    d.side = 0;
    Wait(world, 1);
  });
}

TEST(DepartedHosts, WereLastSeenWhenTheyStopped) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host& d) {
    Wait(world, 40);
    StopCleanly(d);
    Wait(world, 10);
    const KeyOverview keys = OverviewOn(a);
    EXPECT_NEAR(*std::ranges::find(keys.members, d.name, &KeyHolderView::name)->seen_s_ago, 10, 1);
  });
}

TEST(FullKeyRing, ARotationNamesTheKeyThatItRemovesEarly) {
  Play({kShared}, [](World& world, Host& a, Host&, Host&, Host&) {
    RestartAsReplicas(world);
    const KeyId first = KeyOf(a);
    for (int round = 1; round <= 4; ++round) {
      a.node->Run([&] {
        const auto key = AgentOf(a).admin.keys().PrepareKey({.actor = "test", .automatic = true});
        EXPECT_EQ(key.value().removed_early, std::vector<KeyId>(round == 4 ? 1 : 0, first));
      });
      Wait(world, 15);
    }
  });
}

}  // namespace
}  // namespace sotto::agent_sim
