// Tests how a member's key report is read when its store uses different generation numbers.
#include <gtest/gtest.h>

#include <utility>

#include "gossip/agent/keys/exchange/key_answers.h"

namespace sotto {
namespace {

constexpr KeyId kOld{0x9f3c21aa}, kNew{0x41d077be}, kUnknownHere{0x0a76d5af};

KeyRows RowsOf(const std::vector<std::pair<uint64_t, KeyId>>& keys) {
  KeyRows rows;
  for (const auto& [generation, id] : keys) {
    KeyRow row;
    row.generation = generation;
    row.id = id;
    row.state = KeyState::kRetired;
    rows.keys.push_back(std::move(row));
  }
  return rows;
}

KeyHolderView After(const KeyClaim& claim, const KeyRows& rows) {
  KeyHolderView holder;
  AddClaim(claim, rows, &holder);
  return holder;
}

TEST(KeyHolders, MatchKeysByIdInsteadOfGeneration) {
  const KeyHolderView holder = After({.held = 7, .sealing = 5, .held_id = kNew, .sealing_id = kOld},
                                     RowsOf({{1, kOld}, {2, kNew}}));
  EXPECT_EQ(holder.held, 2u);
  EXPECT_EQ(holder.sealing, 1u);
  EXPECT_EQ(holder.held_id, kNew);
  EXPECT_EQ(holder.sealing_id, kOld);
}

TEST(KeyHolders, FallBackToTheEncryptionKeyIfTheHeldKeyIsUnknown) {
  const KeyHolderView holder =
      After({.held = 4, .sealing = 2, .held_id = kUnknownHere, .sealing_id = kOld},
            RowsOf({{1, kOld}, {2, kNew}}));
  EXPECT_EQ(holder.held, 1u);
  EXPECT_EQ(holder.sealing, 1u);
  EXPECT_EQ(After({.held = 4, .sealing = 4, .held_id = kUnknownHere, .sealing_id = kUnknownHere},
                  RowsOf({{1, kOld}}))
                .held,
            std::nullopt);
}

TEST(KeyHolders, UseTheReportedGenerationsIfTheTableIsEmpty) {
  const KeyHolderView holder =
      After({.held = 4, .sealing = 3, .held_id = kNew, .sealing_id = kOld}, KeyRows());
  EXPECT_EQ(holder.held, 4u);
  EXPECT_EQ(holder.sealing, 3u);
}

}  // namespace
}  // namespace sotto
