// Keys, tokens and the CA under faults. SIM_SEED=N runs that seed instead of
// the fixed ones, and SIM_SEEDS=M runs M seeds from there.
#include "tests/support/seeds.h"

#include <gtest/gtest.h>

#include <iostream>

#include "gossip/agent/keys/key_invariants.h"
#include "tests/sim/agent/runs.h"

namespace sotto::agent_sim {
namespace {

constexpr const char* kExpectedEvents[] = {"evict",
                                           "evict_with_access",
                                           "table_restored",
                                           "store_repaired",
                                           "key_written_by_hand",
                                           "crash_during_now",
                                           "rotate_now_done",
                                           "key_activated",
                                           "activate:ok",
                                           "activate:KEY_NOT_SPREAD",
                                           "key_taken",
                                           "offers_withheld",
                                           "partition",
                                           "crash",
                                           "stop",
                                           "lost_power",
                                           "disk_full",
                                           "database_away",
                                           "foreign_dump",
                                           "take_over",
                                           "stranger",
                                           "copy_reported",
                                           "restore",
                                           "login_restored",
                                           "restored_login_tried",
                                           "removal_confirmed_again",
                                           "manual_key_checked",
                                           "file_damaged",
                                           "file_deleted",
                                           "clock_jump",
                                           "renewal",
                                           "join",
                                           "vanish",
                                           "reset_checked",
                                           "forged_record",
                                           "false_history",
                                           "false_claim",
                                           "false_order",
                                           "leaked_key_tried",
                                           "removed_key_tried",
                                           "frame",
                                           "lost",
                                           "join:ok",
                                           "join:TOKEN_ENDED",
                                           "revoke:ok",
                                           "evict:ok",
                                           "evicted_for_token",
                                           "forget:ok",
                                           "node_evicted",
                                           "ephemeral_forgotten",
                                           "command_interrupted",
                                           "restart_checked",
                                           "trouble_checked",
                                           "ca_rotate",
                                           "ca_reset",
                                           "ca_key_received",
                                           "certificate_renewed",
                                           "key_deleted",
                                           "blocker_named",
                                           "crash_in_step",
                                           "link_broken",
                                           "query_relayed",
                                           "named_join",
                                           "now_after_update",
                                           "row_shared",
                                           "minority_cut_off",
                                           "exemptions_expired"};

TEST(AgentSim, KeepsEveryInvariant) {
  const SeedRange seeds = SeedsFromEnvironment(200);
  std::map<std::string, uint64_t> counts;
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    const SimResult run = RunSeed(seed);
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
  for (const char* kind : kExpectedEvents) {
    EXPECT_GT(counts[kind], 0u) << kind;
  }
  for (const std::string_view invariant : key_invariants::kAll) {
    EXPECT_GT(counts[std::string(invariant)], 0u) << "no seed checks that " << invariant;
  }
}

TEST(AgentSim, MessagesGrowLinearly) {
  for (const bool has_shared_store : {false, true}) {
    for (const size_t hosts : {4u, 24u}) {
      SimResult run = RunOneRotation(hosts, has_shared_store);
      EXPECT_EQ(run.violation, "") << run.history;
      EXPECT_EQ(run.counts["frame_dropped"], 0u);
      EXPECT_GE(run.counts["message"], hosts - 1);
      EXPECT_LE(run.counts["message"], 20 * hosts) << run.history;
    }
  }
}

TEST(AgentSim, RepeatsItselfBySeed) {
  for (uint64_t seed = 5; seed < 10; ++seed) {
    const std::string history = RunSeed(seed).history;
    EXPECT_NE(RunSeed(seed + 90).history, history);
    EXPECT_EQ(RunSeed(seed).history, history);
  }
}

}  // namespace
}  // namespace sotto::agent_sim
