// Tests how often a joiner polls its contact. protocol_join_test.cc covers the replies.
#include "gossip/protocol/sync/joining.h"

#include <gtest/gtest.h>

#include <numeric>
#include <vector>

namespace sotto {
namespace {

constexpr Duration kSettle = Duration::Millis(200);

// Returns the pause after each reply of the contact, in `unit`s. The replies carry `hashes`.
std::vector<int64_t> Pauses(size_t members, const std::vector<uint64_t>& hashes,
                            Duration unit = kSettle) {
  Joining joining(kSettle, Duration::Seconds(8));
  joining.Begin(Instant());
  std::vector<int64_t> pauses;
  for (const uint64_t hash : hashes) {
    joining.Open(Joining::With::kContact, 0);
    joining.Ask(1, 7);
    joining.Take(Instant(), 7, 1, hash, 0);
    joining.Close();
    pauses.push_back(joining.ContactPause(members).nanos() / unit.nanos());
  }
  return pauses;
}

TEST(Joining, PollsAChangingContactLessOftenInALargerCluster) {
  const std::vector<uint64_t> changing = {1, 2, 3, 4, 5, 6, 7};
  EXPECT_EQ(Pauses(249, changing), (std::vector<int64_t>{1, 1, 1, 1, 1, 1, 1}));
  EXPECT_EQ(Pauses(600, changing), (std::vector<int64_t>{1, 2, 3, 3, 3, 3, 3}));
  EXPECT_EQ(Pauses(60'000, changing), (std::vector<int64_t>{1, 2, 3, 4, 5, 5, 5}));
}

TEST(Joining, PollsAnUnchangedContactEquallyOftenInAllLargeClusters) {
  const std::vector<uint64_t> still = {9, 9, 9, 9};
  EXPECT_EQ(Pauses(256, still), (std::vector<int64_t>{1, 2, 4, 4}));
  EXPECT_EQ(Pauses(60'000, still), Pauses(256, still));
}

TEST(Joining, AsksSoonerInASmallClusterUntilManyChangesSuggestALargeOne) {
  const Duration milli = Duration::Millis(1);
  EXPECT_EQ(Pauses(3, {9, 9, 9, 9}, milli), (std::vector<int64_t>{25, 50, 100, 200}));
  EXPECT_EQ(Pauses(120, {9, 9}, milli), (std::vector<int64_t>{100, 200}));
  std::vector<uint64_t> changing(32);
  std::iota(changing.begin(), changing.end(), 1);
  EXPECT_EQ(Pauses(3, changing, milli).front(), 25);
  EXPECT_EQ(Pauses(3, changing, milli).back(), 200);
}

// Returns for how many seconds a contact is polled while `growth` members are added each second.
int Patience(size_t growth) {
  Joining joining(kSettle, Duration::Seconds(8));
  joining.Begin(Instant());
  int seconds = 0;
  for (size_t members = 40; seconds < 100; members += growth, ++seconds) {
    const Instant now = Instant() + Duration::Seconds(seconds);
    joining.NoteMembers(now, members);
    if (!joining.AsksContact(now, false)) break;
  }
  return seconds;
}

TEST(Joining, WaitsLongerForTheContactOfAGrowingClusterButNotForEver) {
  EXPECT_EQ(Patience(0), 8);
  EXPECT_EQ(Patience(1), 24);
}

TEST(Joining, ReservesSomeSyncsForMembersOtherThanTheContact) {
  Joining joining(kSettle, Duration::Seconds(8));
  joining.Begin(Instant());
  while (joining.AsksContact(Instant(), false)) {
    joining.SyncBegins(Instant());
    ASSERT_TRUE(joining.SyncEnded(true));
  }
}

TEST(Joining, DetectsAMissedMassJoinAfterTwoUnknownMembersAndAHashMismatch) {
  Joining joining(kSettle, Duration::Seconds(8));
  joining.MeetStranger();
  EXPECT_FALSE(joining.HasMissedCrowd(true));
  joining.MeetStranger();
  EXPECT_FALSE(joining.HasMissedCrowd(false)) << "an ack has agreed since the first";
  joining.MeetStranger();
  EXPECT_TRUE(joining.HasMissedCrowd(false));
  EXPECT_FALSE(joining.HasMissedCrowd(false)) << "made-up hashes alone begin nothing";
}

TEST(Joining, UnknownMembersFromAFinishedJoinDoNotStartAnother) {
  Joining joining(kSettle, Duration::Seconds(8));
  joining.Begin(Instant());
  joining.MeetStranger();
  joining.MeetStranger();
  joining.End();
  EXPECT_FALSE(joining.HasMissedCrowd(false));
}

TEST(Joining, AnnouncesItselfIfTimeRunsOutBeforeTheThirdPoll) {
  Joining joining(kSettle, Duration::Seconds(8));
  joining.Begin(Instant());
  joining.LeaveUntold();
  EXPECT_TRUE(joining.AsksContact(Instant() + Duration::Seconds(4), /*unanswered=*/true));
  EXPECT_FALSE(joining.TakeUntold());
  EXPECT_FALSE(joining.AsksContact(Instant() + Duration::Seconds(9), /*unanswered=*/true));
  EXPECT_TRUE(joining.TakeUntold());
}

}  // namespace
}  // namespace sotto
