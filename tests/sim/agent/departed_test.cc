// Scripted runs of the agent simulation: replicas that stop, and hosts that leave or crash.
#include <algorithm>
#include <chrono>
#include <filesystem>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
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
    const auto leave = [&host](std::chrono::milliseconds /*timeout*/) {
      SayGoodbye(*host.node);
      return absl::OkStatus();
    };
    EXPECT_TRUE(AgentOf(host).admin.LeaveForStop(kLeaveTime, leave).ok());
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
    EXPECT_EQ(RotateAndWait(world, a), KeyOf(d));
    d.node = nullptr;
    Wait(world, 30);
    EXPECT_THAT(ListedAsDown(a), ElementsAre(d.name));
    // A leader that never met the replica deletes its row before the others drop it.
    ASSERT_TRUE(a.node->table().ForgetMember(d.name).ok());
    EXPECT_THAT(ListedAsDown(a), ElementsAre(d.name));
    FinishRotateNow(world, a);
  });
}

TEST(DepartedReplicas, ASilentPeerDelaysAStopByLessThanASecond) {
  Play({kShared}, [](World& world, Host& a, Host&, Host& c, Host& d) {
    RestartAsReplicas(world);
    c.side = 1;
    const int64_t begun_ms = world.now_ms;
    StopCleanly(d);
    EXPECT_LT(world.now_ms - begun_ms, 1'000);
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
