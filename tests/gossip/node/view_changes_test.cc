// The changed names that a view carries.
#include "gossip/node/view_changes.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/strings/str_format.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Optional;
using ::testing::SizeIs;

class ViewChangesTest : public ::testing::Test {
 protected:
  static constexpr size_t kMembers = kRecentChangesMax + 10;

  ViewChangesTest() {
    Next([](NodeView& view) {
      for (size_t i = 0; i < kMembers; ++i) {
        view.members.push_back({.name = absl::StrFormat("m%03d", i), .is_self = i == 5});
      }
    });
    EXPECT_EQ(cursor_.Advance(*view_), std::nullopt);
  }
  void Next(const std::function<void(NodeView&)>& change) {
    auto next = std::make_shared<NodeView>(*view_);
    change(*next);
    IndexView(view_.get(), *next);
    view_ = next;
  }
  void SetState(size_t member, MemberState state) {
    Next([&](NodeView& view) { view.members[member].state = state; });
  }

  std::shared_ptr<const NodeView> view_ = std::make_shared<NodeView>();
  ViewCursor cursor_;
};

TEST_F(ViewChangesTest, AMeasurementIsNoChange) {
  Next([](NodeView& view) { view.members[1].rtt = Duration::Millis(3); });
  EXPECT_TRUE(cursor_.IsAt(*view_));
  EXPECT_THAT(cursor_.Advance(*view_), Optional(IsEmpty()));
}

TEST_F(ViewChangesTest, AReaderGetsTheChangesOfTheViewsThatItSkipped) {
  SetState(7, MemberState::kSuspect);
  SetState(7, MemberState::kDead);
  Next([](NodeView& view) { view.members[3].claims = std::make_shared<AliveClaims>(); });
  Next([](NodeView& view) { view.members.erase(view.members.begin()); });
  Next([](NodeView& view) { view.members.push_back({.name = "z"}); });
  EXPECT_FALSE(cursor_.IsAt(*view_));
  EXPECT_THAT(cursor_.Advance(*view_), Optional(ElementsAre("m000", "m003", "m007", "z")));
  EXPECT_THAT(NotAliveIn(*view_), ElementsAre(view_->Find("m007")));
  EXPECT_EQ(SelfIn(*view_), view_->Find("m005"));
  EXPECT_EQ(CountLiving(*view_), kMembers - 1);
}

TEST_F(ViewChangesTest, OnlyTooManyChangesNeedAScan) {
  ViewCursor slower = cursor_;
  for (size_t i = 0; i < kRecentChangesMax; ++i) SetState(i, MemberState::kLeft);
  EXPECT_THAT(cursor_.Advance(*view_), Optional(SizeIs(kRecentChangesMax)));
  SetState(kRecentChangesMax, MemberState::kLeft);
  EXPECT_THAT(cursor_.Advance(*view_), Optional(SizeIs(1)));
  EXPECT_EQ(slower.Advance(*view_), std::nullopt);
  Next([](NodeView& view) { view.members.clear(); });
  EXPECT_EQ(cursor_.Advance(*view_), std::nullopt);
}

TEST_F(ViewChangesTest, ANewRuleOrAnOlderViewNeedsAScan) {
  Next([](NodeView& view) { view.rules.Set("web", GroupRule()); });
  EXPECT_EQ(cursor_.Advance(*view_), std::nullopt);
  const std::shared_ptr<const NodeView> older = view_;
  SetState(1, MemberState::kLeft);
  EXPECT_THAT(cursor_.Advance(*view_), Optional(SizeIs(1)));
  EXPECT_EQ(cursor_.Advance(*older), std::nullopt);
}

TEST_F(ViewChangesTest, AnEditedCopyDoesNotUseTheIndexOfItsOriginal) {
  NodeView copy = *view_;
  copy.members[2].state = MemberState::kDead;
  EXPECT_THAT(NotAliveIn(copy), ElementsAre(copy.Find("m002")));
  EXPECT_THAT(cursor_.NamesToVisit(copy, std::vector<std::string>{"gone"}), SizeIs(kMembers + 1));
  EXPECT_FALSE(cursor_.IsAt(copy));
}

}  // namespace
}  // namespace sotto
