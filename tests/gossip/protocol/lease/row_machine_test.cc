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

}  // namespace
}  // namespace sotto::lease
