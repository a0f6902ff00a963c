// Steps for scripted runs of the agent simulation. Each script runs with several seeds, which vary
// the keys, the leader and the delays. All invariants apply, and the cluster must agree after the
// script.
#ifndef SOTTO_TESTS_SIM_AGENT_KEY_SCRIPTS_H_
#define SOTTO_TESTS_SIM_AGENT_KEY_SCRIPTS_H_

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <set>
#include <string>

#include "gtest/gtest.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/node.h"
#include "tests/sim/agent/runs.h"

namespace sotto::agent_sim {

inline const Layout kOwn{4, false, false}, kOwnWithKek{4, false, true};
inline const Layout kShared{4, true, false}, kSharedWithKek{4, true, true};

inline void Play(std::initializer_list<Layout> layouts,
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

inline void Wait(World& world, int seconds) {
  world.RunUntil(world.now_ms + int64_t{1'000} * seconds);
}

inline KeyId KeyOf(const Host& host) { return host.node->sealing(); }

// Returns the new key.
inline KeyId RotateAndWait(World& world, Host& host) {
  const KeyId before = KeyOf(host);
  RotateOn(world, host);
  Wait(world, 8);
  EXPECT_NE(KeyOf(host), before);
  return KeyOf(host);
}

// From here on, the simulator fails if a member that confirmed accepts any earlier key.
inline void FinishRotateNow(World& world, Host& host, const std::set<std::string>& lock_out = {}) {
  const uint64_t before = world.result.counts["rotate_now_done"];
  RotateNowOn(world, host, lock_out);
  Wait(world, 25);
  EXPECT_EQ(world.result.counts["rotate_now_done"], before + 1);
}

inline void ExpectSameKey(World& world, const Host& a, const Host& b) {
  Wait(world, 40);
  EXPECT_EQ(KeyOf(a), KeyOf(b));
}

inline void RestartHost(World& world, Host& host) {
  host.node = nullptr;
  StartHost(world, host);
}

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_KEY_SCRIPTS_H_
