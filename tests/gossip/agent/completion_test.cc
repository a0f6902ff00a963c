// The rules by which the CLI and Agent call a key change or an eviction done.
#include "gossip/agent/completion.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace sotto {
namespace {

template <typename Stage, typename... Names>
auto IsAt(Stage stage, Names... waits_for) {
  return testing::FieldsAre(stage, testing::ElementsAre(waits_for...));
}

TEST(Completion, AKeyChangeNeedsEveryLiveMemberOnASafeKey) {
  using enum KeyChangeStage;
  EXPECT_THAT(JudgeKeyChange(2, {}, {}), IsAt(kSpreading));
  EXPECT_THAT(JudgeKeyChange(2, {{"a", 2, 1}, {"silent"}}, {}), IsAt(kSpreading, "silent"));
  EXPECT_THAT(JudgeKeyChange(2, {{"a", 2, 2}, {"b", 2, 1}}, {}), IsAt(kSwitching, "b"));
  EXPECT_THAT(JudgeKeyChange(2, {{"a", 2, 2}}, {"a"}), IsAt(kExposed, "a"));
  EXPECT_THAT(JudgeKeyChange(2, {{"a", 3, 3}, {"b", 1, 1}}, {"b"}, /*skip=*/{"b"}), IsAt(kDone));
}

TEST(Completion, AnEvictionNeedsEveryLiveMemberAndTheCurrentIssuers) {
  using enum EvictionStage;
  EXPECT_THAT(JudgeEviction({"a", "old"}, {"b"}, {"old"}), IsAt(kSpreading, "a", "old"));
  EXPECT_THAT(JudgeEviction({}, {"b", "old"}, {"old"}), IsAt(kRevokingTokens, "b"));
  EXPECT_THAT(JudgeEviction({"old"}, {"b"}, {"old"}), IsAt(kRevokingTokens, "b", "old"));
  EXPECT_THAT(JudgeEviction({"old"}, {"old"}, {"old"}), IsAt(kEarlierRelease, "old"));
  EXPECT_THAT(JudgeEviction({}, {"old"}, {"old"}), IsAt(kEarlierRelease, "old"));
  EXPECT_THAT(JudgeEviction({}, {}, {"old"}), IsAt(kDone));
}

}  // namespace
}  // namespace sotto
