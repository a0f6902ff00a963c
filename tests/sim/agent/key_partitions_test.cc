// Enumerates small clusters whose key changes during a partition. All invariants apply.
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/key_scripts.h"
#include "tests/sim/agent/node.h"
#include "tests/sim/agent/runs.h"

namespace sotto::agent_sim {
namespace {

enum class KeyChange : uint8_t { kRotate, kRotateNow, kSql, kEvict };

struct SplitCase {
  size_t hosts = 0;
  size_t side = 0;  // the first hosts are cut off, and the very first changes the key
  bool has_shared_store = false;
  KeyChange change = KeyChange::kRotate;
  int tcp_loss_s = 0;  // how long the last host lacks TCP after the heal
};

std::vector<SplitCase> AllSplitCases() {
  std::vector<SplitCase> cases;
  const auto add = [&cases](size_t hosts, size_t side, int tcp_loss_s) {
    for (const bool has_shared_store : {false, true}) {
      for (const KeyChange change :
           {KeyChange::kRotate, KeyChange::kRotateNow, KeyChange::kSql, KeyChange::kEvict}) {
        cases.push_back({hosts, side, has_shared_store, change, tcp_loss_s});
      }
    }
  };
  for (size_t hosts = 2; hosts <= 5; ++hosts) {
    for (size_t side = 0; side < hosts; ++side) {
      add(hosts, side, 0);
      // The loss must leave the other side a host with TCP. It ends before or after the 15 s wait.
      if (side == 0 || hosts - side < 2) continue;
      for (const int tcp_loss_s : {12, 30}) add(hosts, side, tcp_loss_s);
    }
  }
  return cases;
}

std::string NameOfSplitCase(const testing::TestParamInfo<SplitCase>& row) {
  const SplitCase& one = row.param;
  const char* const changes[] = {"rotate", "now", "sql", "evict"};
  return absl::StrCat(one.side, "_of_", one.hosts, one.has_shared_store ? "_shared_" : "_own_",
                      changes[static_cast<size_t>(one.change)], "_tcp_loss_", one.tcp_loss_s);
}

void ChangeKey(World& world, KeyChange change) {
  Host& host = world.hosts.front();
  switch (change) {
    case KeyChange::kRotate:
      return RotateOn(world, host);
    case KeyChange::kRotateNow:
      return RotateNowOn(world, host, {});
    case KeyChange::kSql:
      UpdateRowOn(world, host);
      return host.node->Wake(KeyWake::kNow);
    case KeyChange::kEvict:
      return EvictOn(world, host, world.hosts.back());
  }
}

void PlaySplit(World& world, const SplitCase& one) {
  Host &first = world.hosts.front(), &last = world.hosts[one.hosts - 1];
  const KeyId before = KeyOf(first);
  for (size_t i = 0; i < one.side; ++i) world.hosts[i].side = 1;
  if (one.side > 0) Wait(world, 7);
  ChangeKey(world, one.change);
  EXPECT_TRUE(world.Wait(40'000, [&] { return KeyOf(first) != before; }));
  Wait(world, 2);
  last.has_tcp = one.tcp_loss_s == 0;
  for (Host& host : world.hosts) host.side = 0;
  Wait(world, one.tcp_loss_s);
  last.has_tcp = true;
  EXPECT_TRUE(world.Wait(30'000, [&] { return KeyOf(last) == KeyOf(first); }));
  EXPECT_NE(KeyOf(last), before);
}

class KeyPartitions : public testing::TestWithParam<SplitCase> {};

TEST_P(KeyPartitions, HealToOneKeyWithoutAFalseDeath) {
  const SplitCase& one = GetParam();
  const size_t victims = one.change == KeyChange::kEvict ? 1 : 0;
  const Layout layout{.hosts = one.hosts + victims, .has_shared_store = one.has_shared_store};
  const SimResult run = RunKeyScript(1, layout, [&](World& world) { PlaySplit(world, one); });
  EXPECT_EQ(run.violation, "");
  EXPECT_FALSE(HasFailure()) << run.history;
}

INSTANTIATE_TEST_SUITE_P(All, KeyPartitions, testing::ValuesIn(AllSplitCases()), NameOfSplitCase);

}  // namespace
}  // namespace sotto::agent_sim
