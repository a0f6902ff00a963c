// What the database's lease machine reports. tests/lease/explore_rows.cc checks its safety.
#include "gossip/protocol/lease/row_machine.h"

#include "gtest/gtest.h"

namespace sotto::lease {
namespace {

// Renews a lease with a TTL of 10 s, and releases it after `delay`. Every write applies.
HolderChange EndOfLeaseAfter(Duration delay) {
  RowMachine machine("gw-1", 0, 1);
  Grant grant{.name = "job", .ttl = Duration::Seconds(10)};
  grant.holder = 5;
  grant.deadline = Instant() + grant.ttl;
  machine.Renew(1, grant);
  machine.Run();
  machine.OnReply({.is_applied = true});
  machine.At(Instant() + delay).Release(2, grant);
  machine.Run();
  machine.OnReply({.is_applied = true});
  return machine.Run().changes.at(0);
}

TEST(RowMachine, AReleaseAfterTheTtlCountsAsAnExpiry) {
  EXPECT_EQ(EndOfLeaseAfter(Duration::Seconds(9)).type, HolderChange::Type::kReleased);
  EXPECT_EQ(EndOfLeaseAfter(Duration::Seconds(11)).type, HolderChange::Type::kExpired);
}

TEST(RowMachine, ALeasesAgeIncludesTheTimeSinceTheLastRead) {
  EXPECT_EQ(EndOfLeaseAfter(Duration::Seconds(9)).grant.age.seconds(), 9);
}

Instant AtSecond(int64_t second) { return Instant() + Duration::Seconds(second); }

// A scan that finds a server row which some node has just written.
RowSnapshot FreshServerRow(uint64_t version, bool has_peers, bool may_have_voters) {
  return {.epoch = "e",
          .server = {.type = Row::Type::kServer, .version = version, .name = "e"},
          .may_have_voters = may_have_voters,
          .has_peers = has_peers};
}

TEST(RowObserver, ANewNodeBesidePossibleVotersWaitsUntilAnotherRewritesTheServerRow) {
  RowObserver observer(0);
  observer.OnRead({}, FreshServerRow(1, true, true), AtSecond(0));
  EXPECT_FALSE(observer.is_open());
  observer.OnRead({}, FreshServerRow(1, true, true), AtSecond(20));
  EXPECT_FALSE(observer.is_open());
  observer.OnRead({}, FreshServerRow(2, true, true), AtSecond(25));
  EXPECT_TRUE(observer.is_open());
}

TEST(RowObserver, ALaterMemberWithoutTheSettingStopsNoLock) {
  RowObserver observer(0);
  observer.OnRead({}, FreshServerRow(1, true, false), AtSecond(0));
  EXPECT_TRUE(observer.is_open());
  observer.OnRead({}, FreshServerRow(1, true, true), AtSecond(10));
  EXPECT_TRUE(observer.is_open());
}

TEST(RowObserver, ALoneFormerVoterTrustsTheRowThatFollowsTheGate) {
  RowObserver observer(0);
  observer.OnRead({}, {.awaited = std::vector<std::string>(), .may_have_voters = true}, Instant());
  observer.OnRead({}, FreshServerRow(1, false, true), AtSecond(60));
  EXPECT_TRUE(observer.is_open());
}

TEST(RowMachine, AHolderThatWasCutOffLosesItsLeaseWhenItMeetsPossibleVoters) {
  RowMachine machine("gw-1", 0, 1);
  machine.AcquireAndRenew(1, "job", Duration::Seconds(60));
  machine.Run();
  machine.OnReply({.snapshot = FreshServerRow(1, false, false)});
  machine.Run();
  machine.OnReply({.is_applied = true});
  ASSERT_NE(machine.At(AtSecond(11)).Run().results.at(0).grant.token, 0u);
  machine.OnReply({.snapshot = FreshServerRow(1, true, true)});
  EXPECT_EQ(machine.Run().results.at(0).outcome, Outcome::kLost);
}

}  // namespace
}  // namespace sotto::lease
