// Scripted runs of the agent simulation: the rotation policy and each key's origin reach all hosts.
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "sotto/coded_error.h"
#include "sotto/said.h"
#include "tests/sim/agent/key_scripts.h"
#include "tests/sim/agent/network.h"

namespace sotto::agent_sim {
namespace {

void EnableSchedule(World& world) {
  world.rotation.interval_ms = 40'000;
  for (Host& host : world.hosts) {
    if (host.node) RestartHost(world, host);
  }
}

// The hosts stay down until their key is long overdue.
void StopUntilOverdue(World& world, const std::vector<Host*>& hosts) {
  for (Host* host : hosts) host->node = nullptr;
  world.rotation.interval_ms = 60'000;
  Wait(world, 100);
}

TEST(OverdueKey, WaitsForAnUnsupportedMemberThatTheRestartedHostsDoNotKnow) {
  // The second host returns with the first one, or long after it.
  for (const int alone_s : {0, 20}) {
    Play({{.hosts = 4, .names = {"a", "b", "c", "d"}}},
         [&](World& world, Host& a, Host& b, Host& c, Host& d) {
           for (Host* host : {&c, &d}) ResetHost(world, *host);
           Wait(world, 10);
           Host& old = AddHost(world, a.node->ring().sealing(), IssuedPair("old"),
                               ClusterAuthority().pair.certificate_pem, "");
           old.capabilities = 0;
           old.side = 1;
           StopUntilOverdue(world, {&a, &b});
           StartHost(world, old);
           StartHost(world, a);
           Wait(world, alone_s);
           StartHost(world, b);
           Wait(world, 6);
           old.side = 0;
           EXPECT_TRUE(RunStream(*old.node, *a.node, false));
           Wait(world, 30);
           EXPECT_EQ(world.keys.size(), 1u);
           world.rotation.interval_ms = 0;
         });
  }
}

TEST(OverdueKey, WaitsForAMissingCapabilityButNotForAnOldVersion) {
  Play({kOwn, kShared}, [](World& world, Host& a, Host&, Host&, Host& old) {
    old.version = "0.8.0";
    old.capabilities &= ~kCapabilityHangUp;
    RestartHost(world, old);
    Wait(world, 10);
    EnableSchedule(world);
    Wait(world, 70);
    EXPECT_EQ(world.keys.size(), 1u);
    const KeyId manual = RotateAndWait(world, a);
    old.capabilities = kRequiredCapabilities;
    RestartHost(world, old);
    Wait(world, 60);
    EXPECT_NE(KeyOf(a), manual);
    world.rotation.interval_ms = 0;
  });
}

TEST(OverdueKey, IsReplacedSoonAfterAStart) {
  for (const Layout& layout : {Layout{.hosts = 1}, Layout{1, true}, kOwn, kShared}) {
    const SimResult run = RunKeyScript(1, layout, [](World& world) {
      const KeyId old = KeyOf(world.hosts[0]);
      std::vector<Host*> hosts;
      for (Host& host : world.hosts) hosts.push_back(&host);
      StopUntilOverdue(world, hosts);
      for (Host* host : hosts) StartHost(world, *host);
      Wait(world, 5);
      // The wait is no finding.
      for (Host* host : hosts) EXPECT_TRUE(host->node->reconciler()->Report().blocked.ok());
      Wait(world, 10);
      for (Host* host : hosts) EXPECT_NE(KeyOf(*host), old);
    });
    EXPECT_EQ(run.violation, "");
    ASSERT_FALSE(HasFailure()) << run.history;
  }
}

void ShareRowAndCrash(World& world, Host& host) {
  SetRowShared(world, host, true);
  Wait(world, 15);
  host.node = nullptr;
}

TEST(SharedRow, PausesTheScheduleAcrossRestartsUntilItsHostIsForgotten) {
  Play({kOwn}, [](World& world, Host& a, Host&, Host&, Host& d) {
    ShareRowAndCrash(world, d);
    EnableSchedule(world);
    Wait(world, 70);
    EXPECT_EQ(world.keys.size(), 1u);
    const KeyOverview status = AgentOf(a).admin.keys().Keys(false, false).value();
    EXPECT_EQ(ErrorCode(status.remark), "SYSTEMS_SHARED");
    EXPECT_NE(status.remark.message().find(d.name), std::string::npos);
    EXPECT_EQ(status.next_rotation_ms, 0);
    Remove(world, d);
    Forget(world, d);
    Wait(world, 20);
    EXPECT_GT(world.keys.size(), 1u);
  });
}

TEST(SharedRow, ALeaderThatMissedTheReportHearsItFromAMember) {
  Play({{.hosts = 4, .names = {"a", "b", "c", "d"}}},
       [](World& world, Host& a, Host&, Host&, Host& d) {
         a.node = nullptr;
         ShareRowAndCrash(world, d);
         EnableSchedule(world);
         StartHost(world, a);
         Wait(world, 70);
         EXPECT_TRUE(a.node->reconciler()->parts().ledger.shared_rows().contains(d.name));
         EXPECT_EQ(world.keys.size(), 1u);
       });
}

TEST(SharedRow, TheReportOfAHostThatStaysDownExpires) {
  Play({kOwn}, [](World& world, Host& a, Host&, Host&, Host& d) {
    ShareRowAndCrash(world, d);
    SharedRowReports& reports = a.node->reconciler()->parts().shared_rows;
    a.clock_offset_ms = AgentOf(a).roster().options().keep_dead_ms - 60'000;
    EXPECT_EQ(reports.Hosts(ClusterRows(), {}).size(), 1u);
    a.clock_offset_ms += 120'000;
    EXPECT_EQ(reports.Hosts(ClusterRows(), {}).size(), 0u);
    a.clock_offset_ms = 0;
  });
}

TEST(SharedRow, ACommandStillChangesIt) {
  Play({kOwn}, [](World& world, Host& a, Host&, Host&, Host& d) {
    SetRowShared(world, d, true);
    Wait(world, 15);
    const std::string before = d.node->Rows()->value;
    RotateAndWait(world, a);
    EXPECT_NE(d.node->Rows()->value, before);
  });
}

void RotateWithRetention(Host& host, std::optional<int64_t> seconds) {
  host.node->Spawn(0, [&host, seconds] {
    KeyAdmin& keys = AgentOf(host).admin.keys();
    const uint64_t generation = keys.PrepareKey({.actor = "uid 7"}).value().generation;
    host.node->Sleep(std::chrono::seconds(2));
    EXPECT_EQ(keys.ActivateKey({generation, {}, seconds, "uid 7"}), absl::OkStatus());
  });
}

double RetentionSecondsOn(const Host& host) {
  const ClusterRows rows = host.node->Rows().value();
  const KeyRow& old = rows.keys[rows.keys.size() - 2];
  return static_cast<double>(old.retire_at_ms - rows.active()->activated_ms) / 1'000;
}

TEST(RetireAfter, OverridesEachHostsSettingOnlyIfItIsGiven) {
  Play({kOwn}, [](World& world, Host& a, Host& b, Host&, Host&) {
    world.rotation.retire_after_ms = 50'000;
    RestartHost(world, a);
    Wait(world, 10);
    for (const double seconds : {10.0, 600'000.0}) {
      RotateWithRetention(a, static_cast<int64_t>(seconds));
      Wait(world, 6);
      for (const Host& host : world.hosts) EXPECT_NEAR(RetentionSecondsOn(host), seconds, 1);
    }
    RotateWithRetention(a, std::nullopt);
    Wait(world, 6);
    EXPECT_NEAR(RetentionSecondsOn(a), 50, 1);
    EXPECT_NEAR(RetentionSecondsOn(b), 30, 1);
  });
}

TEST(RetireAfter, AStoppedHostReturnsAfterTheKeyIsRemoved) {
  Play({kOwn}, [](World& world, Host& a, Host& b, Host&, Host& d) {
    const KeyId old = KeyOf(a);
    d.node = nullptr;
    Wait(world, 15);
    RotateWithRetention(a, 0);
    Wait(world, 25);
    EXPECT_EQ(b.node->ring().Find(old), nullptr);
    StartHost(world, d);
    ExpectSameKey(world, a, d);
  });
}

TEST(PolicyWords, CountOnlyFromAnUnlimitedMember) {
  Play({kOwn}, [](World& world, Host& a, Host& b, Host&, Host& d) {
    const std::string payload = "0 retire=" + ToString(KeyOf(a)) + ":900000 row=shared";
    EvictOn(world, a, d);
    Wait(world, 15);
    KeyParts& parts = a.node->reconciler()->parts();
    const auto expect_effect = [&](const Host& from, bool is_limited, bool has_effect) {
      parts.gossip.AnswersLater(
          {from.name, std::string(kKeysQueryName), payload, {}, {}, is_limited});
      EXPECT_EQ(!parts.shared_rows.Hosts(ClusterRows(), {}).empty(), has_effect);
      Wait(world, 1);
      EXPECT_EQ(RetentionSecondsOn(a) > 800, has_effect);
    };
    expect_effect(d, false, false);
    expect_effect(b, true, false);
    expect_effect(b, false, true);
  });
}

// Checks what the history of every running host says about its active key.
void ExpectOrigin(World& world, const std::string& expected) {
  for (const auto& [name, node] : world.Running()) {
    std::string found;
    const std::vector<KeyEvent> events = node->table().History(100).value();
    for (const KeyEvent& event : events) {
      if (event.id != node->sealing() || !event.provenance) continue;
      const KeyProvenance& made = *event.provenance;
      found = made.reason + " " + made.host;
      EXPECT_GT(made.made_ms, kStartMs);
    }
    EXPECT_EQ(found.substr(0, expected.size()), expected) << name;
  }
}

TEST(KeyOrigins, ReachEveryHost) {
  Play({kOwn, kShared}, [](World& world, Host& a, Host& b, Host& c, Host& d) {
    c.node = nullptr;
    Wait(world, 15);
    RotateAndWait(world, b);
    for (Host& host : world.hosts) RestartHost(world, host);
    Wait(world, 20);
    ExpectOrigin(world, "command " + b.name);
    UpdateRowOn(world, c);
    Wait(world, 20);
    ExpectOrigin(world, "sql " + (world.shared_database ? "" : c.name));
    EvictOn(world, a, d);
    Wait(world, 20);
    ExpectOrigin(world, "eviction ");
    FinishRotateNow(world, b);
    ExpectOrigin(world, "leak ");
    Remove(world, d);
    EnableSchedule(world);
    Wait(world, 45);
    ExpectOrigin(world, "schedule ");
  });
}

}  // namespace
}  // namespace sotto::agent_sim
