// What the leader does next, for every state of the table.
#include "gossip/agent/keys/rotation/rotation_plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "sotto/coded_error.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

constexpr int64_t kNow = 1'764'000'000'000;
constexpr int64_t kDay = 86'400'000;

KeyRow Row(uint64_t generation, KeyState state, bool automatic = false) {
  KeyRow row;
  row.generation = generation;
  row.id = KeyId{static_cast<uint32_t>(generation)};
  row.state = state;
  row.automatic = automatic;
  row.created_ms = row.activated_ms = kNow;
  row.retire_at_ms = kNow + kDay;
  return row;
}

ClusterRows Table(std::vector<KeyRow> keys) {
  ClusterRows rows;
  rows.keys = std::move(keys);
  for (const char* name : {"a", "b", "c"}) rows.members.push_back({name, 1, 1, "", kNow});
  return rows;
}

const std::vector<LivingMember> kLiving = {{"a", std::nullopt}, {"b", std::nullopt}};
const RotationSettings kSettings;

RotationPlan Plan(const ClusterRows& rows, int64_t now_ms = kNow, bool usage_due = false,
                  const std::vector<LivingMember>& living = kLiving) {
  return PlanRotation(rows, living, kSettings, now_ms, usage_due);
}

TEST(RotationPlan, DoesNothingWhileNothingIsDue) {
  const RotationPlan plan = Plan(Table({Row(1, KeyState::kActive)}));
  EXPECT_EQ(plan.step, RotationStep::kNone);
  SOTTO_EXPECT_OK(plan.blocked);
}

TEST(RotationPlan, PreparesWhenTheKeyIsOld) {
  ClusterRows rows = Table({Row(1, KeyState::kActive)});
  const int64_t due = NextRotationAt(rows, kSettings);
  EXPECT_GE(due, kNow + 30 * kDay);
  EXPECT_LE(due, kNow + 33 * kDay);
  EXPECT_EQ(Plan(rows, due - 1).step, RotationStep::kNone);
  EXPECT_EQ(Plan(rows, due).step, RotationStep::kPrepare);
  EXPECT_EQ(Plan(rows, kNow, true).step, RotationStep::kPrepare);
  RotationSettings never;
  never.interval_ms = 0;
  EXPECT_EQ(NextRotationAt(rows, never), 0);
  EXPECT_EQ(PlanRotation(rows, kLiving, never, due, false).step, RotationStep::kNone);
  // Clusters of one database do not rotate together.
  rows.keys[0].id = KeyId{777};
  EXPECT_NE(NextRotationAt(rows, kSettings), due);
}

TEST(RotationPlan, ActivatesOnceAllTheLivingHoldIt) {
  ClusterRows rows = Table({Row(1, KeyState::kActive), Row(2, KeyState::kPrepared, true)});
  RotationPlan plan = Plan(rows);
  EXPECT_EQ(plan.step, RotationStep::kNone);
  EXPECT_THAT(plan.waits_for, ElementsAre("a", "b"));
  rows.members[0].held = 2;
  EXPECT_THAT(Plan(rows).waits_for, ElementsAre("b"));
  // By its own word, where it cannot write its row.
  plan = Plan(rows, kNow, false, {{"a", std::nullopt}, {"b", 2}});
  EXPECT_EQ(plan.step, RotationStep::kActivate);
  EXPECT_EQ(plan.generation, 2u);
  rows.members[1].held = 2;
  EXPECT_EQ(Plan(rows).step, RotationStep::kActivate) << "c is dead, and need not hold it";
}

TEST(RotationPlan, LeavesToThePersonWhatAPersonPrepared) {
  ClusterRows rows = Table({Row(1, KeyState::kActive), Row(2, KeyState::kPrepared)});
  for (KeyMember& member : rows.members) member.held = 2;
  EXPECT_EQ(Plan(rows).step, RotationStep::kNone);
  const RotationPlan late = Plan(rows, kNow + 100 * kDay);
  EXPECT_EQ(late.step, RotationStep::kNone);
  EXPECT_THAT(late.blocked, HasCode("KEY_NOT_ACTIVATED")) << "and says so once one is due";
}

TEST(RotationPlan, ASpreadThatDragsOnIsTold) {
  ClusterRows rows = Table({Row(1, KeyState::kActive), Row(2, KeyState::kPrepared, true)});
  rows.keys[1].created_ms = kNow;
  SOTTO_EXPECT_OK(Plan(rows, kNow + 60'000).blocked);
  EXPECT_THAT(Plan(rows, kNow + 60'001).blocked, HasCode("KEY_SPREAD_STALLED"));
}

TEST(RotationPlan, RemovesWhatNobodyNeedsAfterItsTime) {
  ClusterRows rows = Table({Row(1, KeyState::kRetired), Row(2, KeyState::kActive)});
  for (KeyMember& member : rows.members) member.held = member.sealing = 2;
  EXPECT_EQ(Plan(rows, kNow + kDay - 1).step, RotationStep::kNone);
  RotationPlan plan = Plan(rows, kNow + kDay);
  EXPECT_EQ(plan.step, RotationStep::kRemove);
  EXPECT_EQ(plan.generation, 1u);
  // c was away all the while.
  rows.members[2].sealing = 1;
  plan = Plan(rows, kNow + kDay + 59'999);
  EXPECT_EQ(plan.step, RotationStep::kNone);
  SOTTO_EXPECT_OK(plan.blocked);
  plan = Plan(rows, kNow + kDay + 60'000);
  EXPECT_EQ(plan.step, RotationStep::kNone);
  EXPECT_THAT(plan.blocked, HasCode("KEY_STILL_NEEDED"));
  EXPECT_THAT(std::string(plan.blocked.message()), HasSubstr("c may still encrypt with it"));
  EXPECT_THAT(std::string(PlanRemoval(rows, {}, kNow + 2 * kDay, {}).blocked.message()),
              HasSubstr("returns, is forgotten (`sotto forget c`) or expires"));
}

// z has another store, and counts its keys by itself.
TEST(RotationPlan, RemovesNoKeyThatAMemberWithoutARowSealsWith) {
  ClusterRows rows = Table({Row(1, KeyState::kRetired), Row(2, KeyState::kActive)});
  for (KeyMember& member : rows.members) member.held = member.sealing = 2;
  StoreSharing sharing;
  const auto plan = [&](std::optional<uint64_t> sealing, int64_t later_ms = 0) {
    const std::vector<LivingMember> living = {{"a", std::nullopt}, {"z", std::nullopt, sealing}};
    return PlanRemoval(rows, living, kNow + kDay + later_ms, sharing);
  };
  for (const std::optional<uint64_t> sealing : {std::optional<uint64_t>(), std::optional(1UL)}) {
    EXPECT_EQ(plan(sealing).step, RotationStep::kNone);
    EXPECT_TRUE(plan(sealing).asks);
    EXPECT_THAT(plan(sealing, 60'000).blocked, HasCode("KEY_STILL_NEEDED"));
  }
  EXPECT_EQ(plan(2).step, RotationStep::kRemove);
  EXPECT_EQ(plan(2, -1).step, RotationStep::kNone);
  // What z has left here says nothing.
  rows.members.push_back({"z", 1, 1, "", kNow});
  EXPECT_EQ(plan(2).step, RotationStep::kNone);
  rows.DropMembers({"z"});
  EXPECT_EQ(plan(2).step, RotationStep::kRemove);
  sharing.programs = {"z"};
  EXPECT_EQ(plan({}).step, RotationStep::kRemove) << "it never says what it seals with";
}

TEST(RotationPlan, ANeededKeyDoesNotStopTheSchedule) {
  ClusterRows rows = Table({Row(1, KeyState::kRetired), Row(2, KeyState::kActive)});
  EXPECT_EQ(Plan(rows, kNow + 40 * kDay).step, RotationStep::kPrepare);
}

TEST(RotationPlan, AFullRingStopsTheScheduleAndNamesWhoIsInTheWay) {
  ClusterRows rows = Table({Row(1, KeyState::kRetired), Row(2, KeyState::kRetired),
                            Row(3, KeyState::kRetired), Row(4, KeyState::kActive)});
  for (KeyMember& member : rows.members) member.held = member.sealing = 4;
  rows.members[2].sealing = 1;
  for (KeyRow& key : rows.keys) key.retire_at_ms = kNow + 400 * kDay;
  const RotationPlan plan = Plan(rows, kNow + 40 * kDay);
  EXPECT_EQ(plan.step, RotationStep::kNone);
  EXPECT_THAT(plan.blocked, HasCode("KEY_RING_FULL"));
  EXPECT_THAT(std::string(plan.blocked.message()), HasSubstr("forget c"));
}

TEST(RotationPlan, AFullRingGivesUpAKeyThatNoKnownHostNeeds) {
  ClusterRows rows = Table({Row(1, KeyState::kRetired), Row(2, KeyState::kRetired),
                            Row(3, KeyState::kRetired), Row(4, KeyState::kActive)});
  for (KeyMember& member : rows.members) member.held = member.sealing = 2;
  for (KeyRow& key : rows.keys) key.retire_at_ms = kNow + 400 * kDay;
  EXPECT_EQ(Plan(rows, kNow + 40 * kDay).step, RotationStep::kPrepare);
  EXPECT_EQ(FindSpareKey(rows, {{"rowless", 4, 2}}).value_or(nullptr), &rows.keys.front());
  const absl::Status full = FindSpareKey(rows, {{"rowless", 4, 1}}).status();
  EXPECT_THAT(full, HasCode("KEY_RING_FULL"));
  EXPECT_THAT(std::string(full.message()), HasSubstr("rowless may still encrypt"));
}

TEST(RotationPlan, AsksOnlyIfALiveMembersRowKeepsAnExpiredKey) {
  ClusterRows rows = Table({Row(1, KeyState::kRetired), Row(2, KeyState::kActive)});
  rows.members[0].sealing = rows.members[1].sealing = 2;
  EXPECT_FALSE(Plan(rows, kNow + kDay).asks);
  rows.members[1].sealing.reset();
  EXPECT_TRUE(Plan(rows, kNow + kDay).asks);
}

TEST(RotationPlan, AMinorityNamesTheHostToForget) {
  const absl::Status status =
      CheckCompany({.kind = DatabaseKind::kFile, .known = 2, .dead = {"c"}});
  EXPECT_THAT(std::string(status.message()), HasSubstr("`sotto forget c`"));
}

TEST(RotationPlan, RefusesWhereAMemberHasAnotherStore) {
  ClusterRows rows = Table({Row(1, KeyState::kActive)});
  const std::vector<LivingMember> living = {{"a", std::nullopt}, {"z", 5}};
  EXPECT_THAT(NotSharing(rows, living), ElementsAre("z"));
  EXPECT_THAT(Plan(rows, kNow, true, living).blocked, HasCode("STORE_NOT_SHARED"));
  rows.keys.push_back(Row(2, KeyState::kPrepared, true));
  const RotationPlan plan = Plan(rows, kNow, false, living);
  EXPECT_EQ(plan.step, RotationStep::kNone);
  EXPECT_THAT(plan.blocked, HasCode("STORE_NOT_SHARED"));
}

// ---- an SQLite file, which serves one machine ---------------------------------------------------

StoreSharing OneMachine(std::set<std::string> apart = {}) {
  StoreSharing sharing;
  sharing.kind = DatabaseKind::kFile;
  sharing.has_contacts = sharing.reached = true;
  sharing.apart = std::move(apart);
  return sharing;
}

RotationPlan PlanOn(const StoreSharing& sharing, const std::vector<LivingMember>& living,
                    bool usage_due = false) {
  ClusterRows rows = Table({Row(1, KeyState::kActive)});
  return PlanRotation(rows, living, kSettings, kNow + 34 * kDay, usage_due, sharing);
}

TEST(RotationOfOneMachine, GoesOnAloneWhereNobodyWasEverMet) {
  StoreSharing sharing = OneMachine();
  sharing.has_contacts = sharing.reached = false;
  EXPECT_EQ(PlanOn(sharing, {{"a", std::nullopt}}).step, RotationStep::kPrepare);
}

TEST(RotationOfOneMachine, GoesOnAmongMembersThatShareTheFile) {
  EXPECT_EQ(PlanOn(OneMachine(), kLiving).step, RotationStep::kPrepare);
  EXPECT_EQ(PlanOn(OneMachine(), {{"a", std::nullopt}}).step, RotationStep::kPrepare)
      << "b was there, and has a row";
}

TEST(RotationOfOneMachine, WaitsAfterAStartUntilAContactWasReached) {
  StoreSharing sharing = OneMachine();
  sharing.reached = false;
  for (const bool usage_due : {false, true}) {
    const RotationPlan plan = PlanOn(sharing, {{"a", std::nullopt}}, usage_due);
    EXPECT_EQ(plan.step, RotationStep::kNone);
    EXPECT_THAT(plan.blocked, HasCode("PEERS_NOT_REACHED"));
    EXPECT_EQ(plan.by_design, !usage_due);
  }
  // A server is the same for all hosts.
  sharing.kind = DatabaseKind::kRemoteServer;
  EXPECT_EQ(PlanOn(sharing, {{"a", std::nullopt}}).step, RotationStep::kPrepare);
}

TEST(RotationOfOneMachine, GoesOnWhereTheOthersTakeKeysFromMembers) {
  const std::vector<LivingMember> with_z = {{"a", std::nullopt}, {"z", std::nullopt}};
  for (const bool usage_due : {false, true}) {
    StoreSharing sharing = OneMachine({"z"});
    const RotationPlan plan = PlanOn(sharing, with_z, usage_due);
    EXPECT_EQ(plan.step, RotationStep::kNone);
    EXPECT_THAT(plan.blocked, HasCode("STORE_NOT_SHARED")) << "z takes no keys";
    EXPECT_THAT(std::string(plan.blocked.message()), HasSubstr("z does not use this store"));
    sharing.takers = {"z"};
    EXPECT_EQ(PlanOn(sharing, with_z, usage_due).step, RotationStep::kPrepare);
    EXPECT_EQ(PlanOn(OneMachine({"z"}), kLiving, usage_due).step, RotationStep::kPrepare)
        << "who is away takes it later";
  }
}

TEST(RotationOfOneMachine, HostsThatVanishOnlyDelayTheSchedule) {
  StoreSharing sharing = OneMachine({"z"});
  sharing.known = 7;
  const ClusterRows rows = Table({Row(1, KeyState::kActive)});
  const auto plan = [&](size_t living) {
    sharing.living = living;
    return PlanRotation(rows, kLiving, kSettings, kNow + 41 * kDay, false, sharing);
  };
  EXPECT_EQ(plan(2).step, RotationStep::kPrepare);
  EXPECT_THAT(plan(1).blocked, HasCode("PEERS_NOT_REACHED"));
  EXPECT_FALSE(plan(1).by_design) << "a schedule that is this late is a warning";
}

TEST(PlanReplacement, IsNotBlockedByAFullRing) {
  ClusterRows rows = Table({Row(1, KeyState::kRetired), Row(2, KeyState::kRetired),
                            Row(3, KeyState::kRetired), Row(4, KeyState::kActive)});
  EXPECT_EQ(PlanReplacement(rows, kLiving, {}, {}, "").step, RotationStep::kPrepare);
  rows.members[0].sealing = rows.members[1].sealing = 4;  // c is down, and still has the first
  EXPECT_EQ(PlanReplacement(rows, kLiving, {}, {}, "").step, RotationStep::kPrepare);
}

TEST(RotationOfOneMachine, LeavesTheChangeToTheOthersWhereItMayBeCutOff) {
  StoreSharing sharing = OneMachine({"z"});
  for (const auto& [living, known, step] :
       {std::tuple{1, 2, RotationStep::kNone}, std::tuple{2, 4, RotationStep::kNone},
        std::tuple{2, 3, RotationStep::kPrepare}, std::tuple{1, 1, RotationStep::kPrepare}}) {
    sharing.living = static_cast<size_t>(living);
    sharing.known = static_cast<size_t>(known);
    const RotationPlan plan = PlanOn(sharing, {{"a", std::nullopt}});
    EXPECT_EQ(plan.step, step) << living << " of " << known;
    EXPECT_EQ(ErrorCode(plan.blocked), step == RotationStep::kNone ? "PEERS_NOT_REACHED" : "");
  }
  // An operator's order is not asked for company.
  sharing.living = 1;
  sharing.known = 5;
  SOTTO_EXPECT_OK(CheckShared(Table({Row(1, KeyState::kActive)}), {{"a", std::nullopt}}, sharing));
}

TEST(RotationOfOneMachine, ActivatesWhatAllThatLiveHold) {
  ClusterRows rows = Table({Row(1, KeyState::kActive), Row(2, KeyState::kPrepared, true)});
  for (KeyMember& member : rows.members) member.held = 2;
  StoreSharing sharing = OneMachine({"z"});
  const auto plan = [&](std::optional<uint64_t> held) {
    return PlanRotation(rows, {{"a", 2}, {"z", held}}, kSettings, kNow, false, sharing);
  };
  EXPECT_THAT(plan(2).blocked, HasCode("STORE_NOT_SHARED"));
  sharing.takers = {"z"};
  EXPECT_EQ(plan(2).step, RotationStep::kActivate);
  EXPECT_EQ(plan(1).step, RotationStep::kNone);
  EXPECT_THAT(plan(1).waits_for, ElementsAre("z"));
}

TEST(IsDueToFollow, WaitsForAllThatLiveAndNotForEver) {
  const ClusterRows rows = Table({Row(1, KeyState::kActive), Row(2, KeyState::kPrepared)});
  const KeyId next = rows.keys[1].id;
  const std::vector<LivingMember> all = {{"y", 2}, {"z", 2}};
  const std::vector<LivingMember> some = {{"y", 2}, {"z", std::nullopt}};
  EXPECT_TRUE(IsDueToFollow(rows, all, next, 0));
  EXPECT_FALSE(IsDueToFollow(rows, some, next, kFollowPatienceMs - 1));
  EXPECT_TRUE(IsDueToFollow(rows, some, next, kFollowPatienceMs));
  EXPECT_FALSE(IsDueToFollow(rows, all, rows.keys[0].id, kFollowPatienceMs))
      << "it is no newer one";
}

TEST(CheckShared, PassesOverAProgramThatIsToBeSkipped) {
  const ClusterRows rows = Table({Row(1, KeyState::kActive)});
  const std::vector<LivingMember> living = {{"a", std::nullopt}, {"w", std::nullopt}};
  for (StoreSharing sharing : {StoreSharing(), OneMachine({"w"})}) {
    EXPECT_THAT(CheckShared(rows, living, sharing, {"w"}), HasCode("STORE_NOT_SHARED"))
        << "it may have a store of its own";
    sharing.programs = {"w"};
    const absl::Status refused = CheckShared(rows, living, sharing);
    EXPECT_THAT(refused, HasCode("STORE_NOT_SHARED"));
    EXPECT_THAT(std::string(refused.message()), HasSubstr("w is a program that embeds sotto"));
    SOTTO_EXPECT_OK(CheckShared(rows, living, sharing, {"w"}));
  }
}

TEST(FirstRows, TellWhoWritesFromWhatWasCopied) {
  ClusterRows rows = Table({Row(1, KeyState::kActive)});
  FirstRows first;
  first.Note(rows);
  EXPECT_FALSE(first.HasMoved(rows.members[0])) << "fresh, and nobody was seen to write it";
  rows.members[0].last_seen_ms = kNow + 60'000;
  rows.members.push_back({"d", 1, 1, "", kNow + 60'000});
  for (int look = 0; look < 2; ++look) {
    first.Note(rows);
    EXPECT_TRUE(first.HasMoved(rows.members[0]));
    EXPECT_FALSE(first.HasMoved(rows.members[1]));
    EXPECT_FALSE(first.HasMoved(rows.members[3])) << "the file may have been replaced meanwhile";
  }
  // It was forgotten, and is there again.
  ClusterRows without = Table({Row(1, KeyState::kActive)});
  without.members.clear();
  first.Note(without);
  first.Note(rows);
  EXPECT_FALSE(first.HasMoved(rows.members[0]));
}

TEST(StillApart, FollowsWhoWritesIntoThisStore) {
  const auto after = [](std::set<std::string> before, MemberState state, RowSays row) {
    return StillApart(std::move(before), {{"z", state, row}});
  };
  const std::set<std::string> z = {"z"};
  for (const MemberState state : {MemberState::kAlive, MemberState::kSuspect}) {
    EXPECT_EQ(after({}, state, RowSays::kNone), z);
    EXPECT_EQ(after({}, state, RowSays::kStale), z) << "the file is a copy of its";
    EXPECT_THAT(after(z, state, RowSays::kShared), IsEmpty()) << "it has moved here";
    // Until it is seen to write its row it stays what it was.
    EXPECT_THAT(after({}, state, RowSays::kUnsure), IsEmpty());
    EXPECT_EQ(after(z, state, RowSays::kUnsure), z);
  }
  EXPECT_EQ(after({}, MemberState::kDead, RowSays::kNone), z);
  EXPECT_THAT(after({}, MemberState::kDead, RowSays::kStale), IsEmpty());
  EXPECT_EQ(after(z, MemberState::kDead, RowSays::kShared), z);
  EXPECT_THAT(after({}, MemberState::kLeft, RowSays::kNone), IsEmpty()) << "it may have had a row";
  EXPECT_EQ(after(z, MemberState::kLeft, RowSays::kNone), z);
  EXPECT_THAT(after(z, MemberState::kForgotten, RowSays::kNone), IsEmpty());
  EXPECT_EQ(StillApart(z, {{"a", MemberState::kAlive, RowSays::kShared}}), z) << "not in the list";
}

TEST(StillUnsure, LastsUntilTheRowTells) {
  const auto after = [](std::set<std::string> before, MemberState state, RowSays row) {
    return StillUnsure(before, {{"z", state, row}});
  };
  const std::set<std::string> z = {"z"};
  EXPECT_EQ(after({}, MemberState::kAlive, RowSays::kUnsure), z);
  for (const RowSays row : {RowSays::kNone, RowSays::kStale, RowSays::kShared}) {
    EXPECT_THAT(after(z, MemberState::kAlive, row), IsEmpty());
  }
  // A link that fails in the first minute answers nothing.
  for (const RowSays row : {RowSays::kUnsure, RowSays::kStale}) {
    EXPECT_EQ(after(z, MemberState::kDead, row), z);
    EXPECT_THAT(after({}, MemberState::kDead, row), IsEmpty()) << "it was never met";
    EXPECT_THAT(after(z, MemberState::kForgotten, row), IsEmpty());
  }
  EXPECT_THAT(after(z, MemberState::kLeft, RowSays::kNone), IsEmpty()) << "it took its row along";
}

TEST(RotationOfOneMachine, WaitsForWhomeverTheStoreMayBeACopyOf) {
  StoreSharing sharing = OneMachine();
  sharing.unsure = {"b"};
  for (const bool usage_due : {false, true}) {
    const RotationPlan plan = PlanOn(sharing, kLiving, usage_due);
    EXPECT_EQ(plan.step, RotationStep::kNone);
    EXPECT_THAT(plan.blocked, HasCode("PEERS_NOT_REACHED"));
    EXPECT_THAT(std::string(plan.blocked.message()), HasSubstr("b has not written"));
    EXPECT_THAT(std::string(plan.blocked.message()), HasSubstr("Try again in a minute"));
  }
  sharing.takers = {"b"};
  EXPECT_EQ(PlanOn(sharing, kLiving).step, RotationStep::kPrepare) << "whatever store it has";
}

// ---- a table that is another program's as well --------------------------------------------------

TEST(RotationPlan, NeverChangesAKeyThatAnotherProgramReads) {
  ClusterRows rows = Table({Row(1, KeyState::kActive)});
  rows.row = "ClusterEncryptionKey";
  rows.foreign_row = "DiagnosticId";
  SOTTO_EXPECT_OK(Plan(rows).blocked);
  for (const bool usage_due : {false, true}) {
    const RotationPlan plan = Plan(rows, kNow + 40 * kDay, usage_due);
    EXPECT_EQ(plan.step, RotationStep::kNone);
    EXPECT_THAT(plan.blocked, HasCode("SYSTEMS_SHARED"));
    EXPECT_EQ(plan.by_design, !usage_due);
  }
}

TEST(RotationPlan, TouchesNothingThatItDoesNotUnderstand) {
  ClusterRows rows = Table({Row(1, KeyState::kActive), Row(2, KeyState::kPrepared, true)});
  for (KeyMember& member : rows.members) member.held = 2;
  rows.malformed = "ClusterKeys, a row without a generation";
  EXPECT_EQ(Plan(rows).step, RotationStep::kNone);
  rows.malformed.clear();
  rows.moved_to = "postgres://db";
  EXPECT_EQ(Plan(rows).step, RotationStep::kNone);
  rows.moved_to.clear();
  EXPECT_EQ(Plan(rows).step, RotationStep::kActivate);
  rows.keys[0].state = KeyState::kRetired;
  EXPECT_EQ(Plan(rows).step, RotationStep::kNone);
}

}  // namespace
}  // namespace sotto
