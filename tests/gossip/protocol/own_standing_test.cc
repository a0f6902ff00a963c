// Tests the parts with which a node assesses itself: health score, reception, sending and census.
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/detector/census.h"
#include "gossip/protocol/detector/doubters.h"
#include "gossip/protocol/detector/hearing.h"
#include "gossip/protocol/detector/local_health.h"
#include "gossip/protocol/detector/send_trouble.h"
#include "gtest/gtest.h"

namespace sotto {
namespace {

const Instant kStart = Instant() + Duration::Hours(2);
constexpr Duration kSecond = Duration::Seconds(1);

TEST(LocalHealth, ScoreIsCappedAndHalvesWithEachQuickAnswer) {
  ProtocolOptions options;
  LocalHealth health(options, kStart);
  health.Worsen(100);
  EXPECT_EQ(health.score(), options.health_score_max);
  health.Improve(kStart, true);
  EXPECT_EQ(health.score(), options.health_score_max / 2);
  health.Improve(kStart, false);
  EXPECT_EQ(health.score(), options.health_score_max / 2 - 1);
}

TEST(LocalHealth, ALocalFaultAddsOnePointPerIntervalAndIgnoresImmediateAnswers) {
  const ProtocolOptions options;
  LocalHealth health(options, kStart);
  health.OwnFault(kStart);
  health.OwnFault(kStart);
  EXPECT_EQ(health.score(), 1);
  health.Improve(kStart, true);
  EXPECT_EQ(health.score(), 1);
  health.Improve(kStart + options.probe_interval, true);
  EXPECT_EQ(health.score(), 0);
}

TEST(SendTrouble, IsReportedOnceAndEndsWhenTheLastMemberIsCleared) {
  SendTrouble trouble(kStart);
  trouble.NoteRefused(1);
  trouble.NoteRefused(2);
  EXPECT_TRUE(trouble.BeginTelling(kStart));
  EXPECT_FALSE(trouble.BeginTelling(kStart));
  EXPECT_FALSE(trouble.Clear(1));
  EXPECT_FALSE(trouble.Clear(1));
  EXPECT_TRUE(trouble.Clear(2));
  trouble.NoteRefused(1);
  EXPECT_FALSE(trouble.BeginTelling(kStart + kSecond)) << "it comes and goes";
  EXPECT_TRUE(trouble.BeginTelling(kStart + SendTrouble::kTellEvery));
}

TEST(SendTrouble, BlamesThisMachineOnlyForALimitedTime) {
  SendTrouble trouble(kStart);
  EXPECT_FALSE(trouble.IsMute(kStart));
  trouble.Swallow(kStart);
  trouble.Swallow(kStart + kSecond);
  EXPECT_TRUE(trouble.IsMute(kStart + kSecond));
  EXPECT_FALSE(trouble.IsMute(kStart + SendTrouble::kBlameMax));
  EXPECT_EQ(trouble.EndMute(kStart + kSecond * 5), kSecond * 5);
  EXPECT_EQ(trouble.EndMute(kStart + kSecond * 5), Duration());
}

TEST(Hearing, ASilenceEndsOnceAndExcusesMissingAnswers) {
  Hearing hearing(kStart);
  EXPECT_FALSE(hearing.Hear(kStart + kSecond));
  hearing.ConcludeSilence();
  EXPECT_TRUE(hearing.IsCutOff());
  EXPECT_TRUE(hearing.Hear(kStart + kSecond * 9));
  EXPECT_FALSE(hearing.Hear(kStart + kSecond * 9));
  EXPECT_EQ(hearing.answered(), kStart + kSecond * 9);
  EXPECT_FALSE(hearing.IsCutOff());
}

TEST(Hearing, AnUnansweredNodeStaysCutOffUntilItGetsAnAnswer) {
  Hearing hearing(kStart);
  EXPECT_TRUE(hearing.ConcludeUnanswered());
  EXPECT_FALSE(hearing.ConcludeUnanswered());
  hearing.Hear(kStart + kSecond);
  EXPECT_TRUE(hearing.IsCutOff());
  EXPECT_TRUE(hearing.Answer(kStart + kSecond));
  EXPECT_FALSE(hearing.IsCutOff());
}

TEST(Hearing, TracksWhichInboundTrafficArrives) {
  const Duration patience = kSecond * 8;
  Hearing hearing(kStart);
  const Instant later = kStart + patience;
  EXPECT_EQ(hearing.WatchInbound(kStart, patience), later);
  hearing.Answer(later);
  EXPECT_EQ(hearing.WatchInbound(later, patience), Instant::Never());
  EXPECT_EQ(hearing.inbound(), Inbound::kNothing);
  hearing.HearDial(later);
  hearing.WatchInbound(later, patience);
  EXPECT_EQ(hearing.inbound(), Inbound::kStreamsOnly);
  hearing.HearDatagram(later);
  EXPECT_EQ(hearing.inbound(), Inbound::kFine);
}

TEST(Doubters, CountOnlyAfterTwoMembersReportRepeatedly) {
  Doubters doubters;
  doubters.Note(kStart, "b");
  doubters.Note(kStart, "a");
  EXPECT_TRUE(doubters.Names(kStart).empty());
  const Instant later = kStart + Doubters::kLasts;
  doubters.Note(later, "b");
  EXPECT_TRUE(doubters.Names(later).empty()) << "one alone claims nothing";
  doubters.Note(later, "a");
  EXPECT_EQ(doubters.Names(later), (std::vector<std::string>{"a", "b"}));
  EXPECT_TRUE(doubters.Names(later + Doubters::kKept + kSecond).empty());
}

TEST(Doubters, AFloodOfNamesDoesNotDisplaceKnownOnes) {
  Doubters doubters;
  for (size_t i = 0; i < Doubters::kMax * 2; ++i) doubters.Note(kStart, "m" + std::to_string(i));
  const Instant later = kStart + Doubters::kLasts;
  for (size_t i = 0; i < Doubters::kMax * 2; ++i) doubters.Note(later, "m" + std::to_string(i));
  EXPECT_EQ(doubters.Names(later).size(), Doubters::kMax);
}

std::vector<uint32_t> Numbers(uint32_t count) {
  std::vector<uint32_t> numbers;
  for (uint32_t i = 1; i <= count; ++i) numbers.push_back(i);
  return numbers;
}

TEST(Census, EndsAfterOneRoundIfMostMembersAnswer) {
  Census census(kStart);
  census.Begin(kStart, 7, Numbers(8), 8);
  EXPECT_TRUE(census.IsAck(8, 7));
  EXPECT_FALSE(census.IsAck(9, 7));
  EXPECT_FALSE(census.IsAck(8, 0));
  EXPECT_TRUE(census.EndRound(kStart, {.members = 6, .anybody = true, .answers = true}, 9));
  EXPECT_FALSE(census.few_answer());
  EXPECT_FALSE(census.IsAck(8, 7));
  EXPECT_FALSE(census.MayBegin(kStart + Census::kEvery - kSecond));
  EXPECT_TRUE(census.MayBegin(kStart + Census::kEvery));
}

TEST(Census, RetriesBeforeConcludingThatItIsInTheMinority) {
  Census census(kStart);
  census.Begin(kStart, 7, Numbers(8), 8);
  int rounds = 1;
  while (!census.EndRound(kStart, {.members = 2, .anybody = true, .answers = true}, 9)) ++rounds;
  EXPECT_EQ(rounds, Census::kRounds);
  EXPECT_TRUE(census.few_answer());
  EXPECT_EQ(census.after(), kStart + Census::kAgain);
}

TEST(Census, WithdrawsTheMinorityAsSoonAsAMajorityAnswers) {
  Census census(kStart);
  census.Begin(kStart, 7, Numbers(4), 4);
  while (!census.EndRound(kStart, {}, 5)) {
  }
  ASSERT_TRUE(census.few_answer());
  census.Begin(census.after(), 8, Numbers(4), 4);
  const Instant now = census.began();
  EXPECT_FALSE(census.EndRound(now, {.members = 1, .anybody = true, .answers = true}, 5));
  EXPECT_FALSE(census.EndRound(now, {.members = 2, .anybody = true, .answers = false}, 5));
  EXPECT_TRUE(census.EndRound(now, {.members = 2, .anybody = true, .answers = true}, 5));
  EXPECT_FALSE(census.few_answer());
}

TEST(Census, TriesStreamsOnceNobodyAnswersByDatagram) {
  Census census(kStart);
  census.Begin(kStart, 7, Numbers(8), 8);
  EXPECT_FALSE(census.TakeStreams(false)) << "the first round is by datagram";
  EXPECT_FALSE(census.EndRound(kStart, {.members = 8, .anybody = true, .answers = false}, 9));
  EXPECT_FALSE(census.TakeStreams(true));
  EXPECT_TRUE(census.TakeStreams(false));
  EXPECT_TRUE(census.IsStreamAck(7));
  EXPECT_TRUE(census.EndByStream());
  EXPECT_FALSE(census.EndByStream());
  EXPECT_TRUE(census.IsStreamAck(7)) << "the others' answers may still come";
}

TEST(Census, AProcessPauseDiscardsTheResult) {
  Census census(kStart);
  census.Begin(kStart, 7, Numbers(8), 8);
  while (!census.EndRound(kStart, {.members = 8, .anybody = true, .answers = false}, 9)) {
  }
  EXPECT_TRUE(census.is_unanswered());
  EXPECT_FALSE(census.few_answer());
  EXPECT_FALSE(census.Void(kStart));
  EXPECT_FALSE(census.is_unanswered());
}

}  // namespace
}  // namespace sotto
