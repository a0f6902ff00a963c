// Key rotation, eviction and `keys rotate --now` under faults. SIM_SEED=N runs that seed instead of
// the fixed ones, and SIM_SEEDS=M runs M seeds from there.
#include "tests/sim/rotation_sim.h"

#include <gtest/gtest.h>

#include <iostream>

#include "tests/support/seeds.h"

namespace sotto {
namespace {

TEST(RotationSim, KeepsEveryInvariant) {
  const SeedRange seeds = SeedsFromEnvironment(4 * kRotationSimVariants);
  std::map<std::string, uint64_t> counts;
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    const RotationSimResult run = RunRotationSim(seed);
    if (seeds.count == 1) std::cout << run.history;
    if (!run.violation.empty()) {
      ADD_FAILURE() << "SIM_SEED=" << seed << " shows the history of: " << run.violation;
    }
    if ((seed - seeds.first) % 100 == 99)
      std::cout << "done up to seed " << seed << "\n" << std::flush;
    for (const auto& [kind, count] : run.counts) counts[kind] += count;
  }
  for (const auto& [kind, count] : counts) std::cout << kind << "=" << count << " ";
  std::cout << "\n";
  if (seeds.is_chosen) return;
  // A run in which nothing happened would prove nothing.
  for (const char* kind : {"evict",
                           "evict_with_access",
                           "table_restored",
                           "store_repaired",
                           "key_written_by_hand",
                           "crash_during_now",
                           "rotate_now_done",
                           "key_activated",
                           "key_taken",
                           "partition",
                           "crash",
                           "stop",
                           "lost_power",
                           "disk_full",
                           "database_away",
                           "restore",
                           "file_damaged",
                           "file_deleted",
                           "clock_jump",
                           "renewal",
                           "join",
                           "vanish",
                           "forged_record",
                           "false_history",
                           "false_claim",
                           "false_order",
                           "leaked_key_tried",
                           "removed_key_tried",
                           "frame",
                           "lost"}) {
    EXPECT_GT(counts[kind], 0u) << kind;
  }
}

TEST(RotationSim, MessagesGrowLinearly) {
  for (const bool has_shared_store : {false, true}) {
    for (const size_t hosts : {4u, 24u}) {
      RotationSimResult run = RunOneRotation(hosts, has_shared_store);
      EXPECT_EQ(run.violation, "") << run.history;
      EXPECT_EQ(run.counts["frame_dropped"], 0u);
      EXPECT_GE(run.counts["message"], hosts - 1);
      EXPECT_LE(run.counts["message"], 20 * hosts) << run.history;
    }
  }
}

TEST(RotationSim, RepeatsItselfBySeed) {
  const std::string history = RunRotationSim(2).history;
  EXPECT_EQ(RunRotationSim(2).history, history);
  EXPECT_NE(RunRotationSim(2 + kRotationSimVariants).history, history);
}

}  // namespace
}  // namespace sotto
