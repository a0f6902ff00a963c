// Directed scenarios for the lease machine. The World checks overlap and token order in each.
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/lease/world.h"

namespace sotto::lease {
namespace {

constexpr Duration kSecond = Duration::Seconds(1);

class LeaseMachineTest : public ::testing::Test {
 protected:
  struct Requester {
    uint64_t operation = 0;
    std::optional<Grant> grant;
    Instant since;
    int losses = 0;
  };

  void TearDown() override { EXPECT_EQ(world_.violation(), ""); }

  Result Name(size_t host, const std::vector<std::string>& voters,
              std::optional<uint64_t> floor = std::nullopt,
              const std::vector<std::string>& gone = {}) {
    return world_.Await(
        host, [&](Machine& m, uint64_t op) { m.changer().Begin(op, {voters, floor, gone}); });
  }
  void NameThree() { ASSERT_EQ(Name(0, {"a", "b", "c"}).outcome, Outcome::kOk); }
  Result Acquire(size_t host, const std::string& name = "job", Duration wait = {},
                 Duration ttl = kTtlMin) {
    return world_.Await(host,
                        [&](Machine& m, uint64_t op) { m.holder().Acquire(op, name, ttl, wait); });
  }
  Result ListLeases(size_t host) {
    return world_.Await(host, [](Machine& m, uint64_t op) { m.monitor().ListLeases(op); });
  }
  // Runs for a second, so that a free lease is granted.
  std::shared_ptr<Requester> AcquireAndRenew(size_t host) {
    auto requester = std::make_shared<Requester>();
    requester->operation = world_.Do(
        host, [](Machine& m, uint64_t op) { m.holder().AcquireAndRenew(op, "job", kTtlMin); },
        [this, requester](const Result& result) {
          if (result.outcome == Outcome::kLost) {
            ++requester->losses;
            requester->grant.reset();
          }
          if (result.outcome != Outcome::kOk) return;
          if (!requester->grant) requester->since = world_.now();
          requester->grant = result.grant;
        });
    world_.RunFor(kSecond);
    return requester;
  }
  void Drop(size_t host, const Requester& requester) {
    world_.StopWork(requester.grant.value());
    world_.Do(host, [&](Machine& m, uint64_t) { m.holder().Drop(requester.operation); });
  }
  void ReplaceDisk(size_t host) {
    world_.LoseDisk(host);
    world_.Start(host);
  }
  void MoveAway(size_t host, int64_t round_trip_ms, Duration estimate_lag = {}) {
    for (size_t other = 0; other < world_.size(); ++other) {
      if (other == host) continue;
      world_.SetRoundTrip(host, other, Duration::Millis(round_trip_ms), estimate_lag);
    }
  }

  void SetAllClocks(int64_t seconds) {
    for (size_t host = 0; host < world_.size(); ++host) world_.SetTimeOfDay(host, seconds);
  }

  World world_{6, 1};
};

TEST_F(LeaseMachineTest, NothingIsSentOrStoredBeforeTheFirstUse) {
  int sent = 0;
  world_.network().drops = [&](size_t, size_t, const Message&) { return ++sent < 0; };
  world_.RunFor(kSecond * 100);
  EXPECT_EQ(sent, 0);
  EXPECT_EQ(Acquire(0).outcome, Outcome::kNoVoters);
  EXPECT_EQ(world_.host(0).disk.id, 0U);
}

TEST_F(LeaseMachineTest, AWaiterTakesOverAtOnceAfterARelease) {
  NameThree();
  const auto first = AcquireAndRenew(3), second = AcquireAndRenew(4);
  ASSERT_FALSE(second->grant);
  EXPECT_EQ(Acquire(5).held_by, "d");
  const Instant released = world_.now();
  Drop(3, *first);
  world_.RunFor(kSecond);
  ASSERT_TRUE(second->grant);
  EXPECT_LT(second->since - released, Duration::Millis(100));
}

// Voter a refuses and then reports the release. Voter b misses the release, and refuses later.
TEST_F(LeaseMachineTest, AWaiterTakesOverAfterAReleaseDuringItsQuery) {
  NameThree();
  const auto holder = AcquireAndRenew(4);
  world_.SetRoundTrip(3, 1, Duration::Millis(60));
  world_.SetRoundTrip(3, 2, Duration::Millis(90));
  world_.network().cuts.insert({4, 1});
  world_.After(Duration::Millis(10), [&] { Drop(4, *holder); });
  const Instant start = world_.now();
  EXPECT_EQ(Acquire(3, "job", kSecond * 5).outcome, Outcome::kOk);
  EXPECT_LT(world_.now() - start, Duration::Millis(400));
}

TEST_F(LeaseMachineTest, AReleaseNoticeForAHeldLeaseCostsOneMoreQuery) {
  NameThree();
  AcquireAndRenew(4);
  int queries = 0;
  world_.network().drops = [&](size_t, size_t to, const Message& message) {
    if (to == 0 && message.kind == Kind::kQuery) ++queries;
    return false;
  };
  world_.Do(3, [](Machine& m, uint64_t op) {
    m.holder().Acquire(op, "job", kTtlMin, kTtlMax);
    m.OnMessage("a", {.kind = Kind::kFreed, .name = "job"});
  });
  world_.RunFor(Duration::Millis(900));
  EXPECT_EQ(queries, 2);
}

TEST_F(LeaseMachineTest, AWaiterTakesOverSoonAfterTheTtlOfALostHost) {
  NameThree();
  const auto first = AcquireAndRenew(0), second = AcquireAndRenew(1);
  const Instant lost = world_.now();
  world_.Isolate(0);
  world_.RunFor(kSecond * 3);
  EXPECT_EQ(first->losses, 1);
  ASSERT_TRUE(second->grant);
  EXPECT_LT(second->since - lost, kTtlMin + Duration::Millis(300));
  EXPECT_EQ(Acquire(0).outcome, Outcome::kNoMajority);
}

TEST_F(LeaseMachineTest, TheLeaseSurvivesARollingRestart) {
  NameThree();
  const auto holder = AcquireAndRenew(3), waiter = AcquireAndRenew(4);
  for (size_t voter = 0; voter < 3; ++voter) {
    world_.Crash(voter);
    world_.RunFor(kSecond * 3);
    world_.Start(voter);
  }
  EXPECT_TRUE(holder->grant);
  EXPECT_EQ(holder->losses, 0);
}

TEST_F(LeaseMachineTest, TheLeaseSurvivesTheReplacementOfAllVoters) {
  NameThree();
  const auto holder = AcquireAndRenew(0), waiter = AcquireAndRenew(1);
  ASSERT_EQ(Name(2, {"d", "e", "f"}).outcome, Outcome::kOk);
  world_.RunFor(kSecond);
  world_.Crash(2);
  world_.RunFor(kSecond * 10);
  EXPECT_EQ(holder->losses, 0);
  Drop(0, *holder);
  world_.RunFor(kSecond);
  EXPECT_TRUE(waiter->grant);
}

// The model found this: a rival has one vote of the old list, and gets its second one late.
TEST_F(LeaseMachineTest, ARivalUnderTheOldListBlocksTheHandOver) {
  NameThree();
  bool is_rival_delayed = true;
  bool is_holder_cut_off = true;
  world_.network().drops = [&](size_t from, size_t to, const Message& m) {
    if (from == 2 && m.kind == Kind::kStatus) return true;  // c never learns of the new list
    if (to == 2 && (m.list || m.kind == Kind::kStatus || m.ballot != 0)) return true;
    if (from == 4) return m.kind == Kind::kAcquire && (to == 1 || (to == 2 && is_rival_delayed));
    if (to == 4) return m.code != ReplyCode::kYes;
    return from == 3 && to == 0 && is_holder_cut_off;
  };
  world_.host(0).disk.floor = 5;  // so the rival's token is higher
  world_.Crash(0);
  world_.Start(0);
  world_.network().cuts = {{4, 1}};
  world_.Do(4, [](Machine& m, uint64_t op) { m.holder().Acquire(op, "job", kTtlMax, {}); });
  world_.RunFor(Duration::Millis(50));
  const auto holder = AcquireAndRenew(3);
  ASSERT_TRUE(holder->grant);
  is_holder_cut_off = false;
  ASSERT_EQ(Name(5, {"f"}).outcome, Outcome::kOk);
  world_.network().cuts.insert({3, 2});
  is_rival_delayed = false;
  world_.RunFor(kSecond * 10);
  EXPECT_EQ(holder->losses, 1);
  EXPECT_EQ(world_.holdings(), 2U);
}

TEST_F(LeaseMachineTest, AReleasedLeaseCannotBeRenewed) {
  NameThree();
  const Grant grant = Acquire(3).grant;
  world_.Await(3, [&](Machine& m, uint64_t op) { m.holder().Release(op, grant); });
  EXPECT_EQ(world_.Await(3, [&](Machine& m, uint64_t op) { m.holder().Renew(op, grant); }).outcome,
            Outcome::kLost);
}

TEST_F(LeaseMachineTest, ALostDiskVotesOnlyAfterAMajorityRestoresIt) {
  NameThree();
  ReplaceDisk(0);
  EXPECT_EQ(ListLeases(3).voters.at(0).code, ReplyCode::kNotVoter);
  world_.Crash(1);
  EXPECT_EQ(Acquire(3).outcome, Outcome::kNoMajority);
  world_.RunFor(kSecond * 30);
  EXPECT_EQ(Acquire(3).outcome, Outcome::kNoMajority);
  world_.Start(1);
  world_.RunFor(kSecond * 3);
  world_.Crash(1);
  EXPECT_EQ(Acquire(3).outcome, Outcome::kOk);
}

TEST_F(LeaseMachineTest, AVoteIsRestoredWhileAnotherVoterIsDownOrCannotWrite) {
  ASSERT_EQ(Name(0, {"a", "b", "c", "d", "e"}).outcome, Outcome::kOk);
  world_.LoseDisk(0);
  world_.host(0).is_disk_full = true;
  for (const bool is_down : {true, false}) {
    if (!is_down) world_.Start(0);
    ReplaceDisk(1);
    world_.RunFor(kSecond * 30);
    EXPECT_EQ(ListLeases(2).voters.at(1).code, ReplyCode::kYes);
  }
}

TEST_F(LeaseMachineTest, AVoterThatLosesItsStateAtEveryStartCausesFewChanges) {
  NameThree();
  const auto holder = AcquireAndRenew(3);
  for (int start = 0; start < 200; ++start) {
    ReplaceDisk(0);
    world_.RunFor(kSecond * 3);
    ASSERT_EQ(Acquire(4, "other").outcome, Outcome::kOk);
  }
  EXPECT_LE(world_.host(1).disk.list.rank.epoch, 10U);
  EXPECT_EQ(holder->losses, 0);
  world_.RunFor(kSecond * 600);
  EXPECT_EQ(ListLeases(2).voters.at(0).code, ReplyCode::kYes);
}

TEST_F(LeaseMachineTest, TwoHostsThatAlternateUnderOneNameCauseFewChanges) {
  NameThree();
  const auto holder = AcquireAndRenew(3), waiter = AcquireAndRenew(4);
  StoredState other_disk;
  for (int turn = 0; turn < 200; ++turn) {
    world_.Crash(0);
    std::swap(world_.host(0).disk, other_disk);
    world_.Start(0);
    world_.RunFor(kSecond * 3);
  }
  EXPECT_LE(world_.host(1).disk.list.rank.epoch, 10U);
  EXPECT_EQ(holder->losses, 0);
}

TEST_F(LeaseMachineTest, OneVoterThatKnowsRestorationsIsEnough) {
  NameThree();
  for (size_t upgraded = 0; upgraded < 3; ++upgraded) {
    world_.network().drops = [upgraded](size_t from, size_t, const Message& m) {
      return from != upgraded && m.kind == Kind::kIdentify;
    };
    ReplaceDisk(0);
    world_.RunFor(kSecond * 5);
    EXPECT_EQ(ListLeases(2).voters.at(0).code, ReplyCode::kYes);
  }
}

TEST_F(LeaseMachineTest, AnEphemeralMajorityNeedsConsentOnlyToReplaceAPermanentOne) {
  const auto name = [this](const std::vector<std::string>& voters, bool allow = false) {
    return world_.Await(5, [&](Machine& m, uint64_t op) {
      m.changer().Begin(op, {.voters = voters, .ephemeral = {"e", "f"}, .allow_ephemeral = allow});
    });
  };
  NameThree();
  world_.RunFor(kSecond);
  ReplaceDisk(5);  // a new worker has no list yet
  EXPECT_EQ(name({"a", "e", "f"}).outcome, Outcome::kEphemeral);
  EXPECT_TRUE(name({"a", "b", "f"}).is_changed);
  EXPECT_FALSE(name({"a", "b", "f"}).is_changed);
  EXPECT_TRUE(name({"f"}, true).is_ephemeral);
  EXPECT_EQ(name({"e"}).outcome, Outcome::kOk);
}

TEST_F(LeaseMachineTest, AnIdleHostNoticesALostMajorityAndARestartedOneAssumesNone) {
  NameThree();
  world_.RunFor(kSecond * 2);
  for (size_t host = 0; host < 3; ++host) world_.Crash(host);
  world_.Start(0);
  EXPECT_TRUE(world_.host(0).machine->monitor().IsUnconfirmed());
  world_.RunFor(kSecond * 10);
  EXPECT_EQ(world_.host(5).machine->monitor().Statuses().at(1).code, ReplyCode::kSilent);
  world_.Start(1);
  world_.RunFor(kSecond * 2);
  EXPECT_FALSE(world_.host(0).machine->monitor().IsUnconfirmed());
}

TEST_F(LeaseMachineTest, ALostMajorityNeedsAResetAndWaitsForTheLongestTtl) {
  NameThree();
  ASSERT_EQ(Acquire(3, "job", {}, kTtlMax).outcome, Outcome::kOk);
  ReplaceDisk(0);
  ReplaceDisk(1);
  EXPECT_EQ(Name(0, {"a", "b", "c"}).outcome, Outcome::kNoMajority);
  ASSERT_EQ(Name(0, {"a", "b", "d"}, 500).outcome, Outcome::kOk);
  EXPECT_EQ(Acquire(4).outcome, Outcome::kWaiting);
  EXPECT_EQ(Acquire(4, "job", kTtlMax + kSecond).grant.token, 501U);
}

TEST_F(LeaseMachineTest, LosingEveryCopyOfTheListNeedsAReset) {
  NameThree();
  ASSERT_EQ(Acquire(3, "job", {}, kTtlMax).outcome, Outcome::kOk);
  for (size_t host = 0; host < world_.size(); ++host) world_.LoseDisk(host);
  world_.RunFor(kSecond);
  world_.host(4).disk.had_voters = true;
  for (size_t host = 0; host < world_.size(); ++host) world_.Start(host);
  EXPECT_EQ(Acquire(4).outcome, Outcome::kNeedsReset);
  EXPECT_TRUE(ListLeases(4).had_voters);
  world_.RunFor(kSecond * 4);
  EXPECT_TRUE(world_.host(4).machine->monitor().IsListLost());
  EXPECT_EQ(Name(0, {"a"}).outcome, Outcome::kNeedsReset);
  ASSERT_EQ(Name(0, {"a"}, 9).outcome, Outcome::kOk);
  EXPECT_EQ(Acquire(4, "job", kTtlMax + kSecond).grant.token, 10U);
}

TEST_F(LeaseMachineTest, ARestoredHostFetchesTheListAndReportsNoLoss) {
  NameThree();
  world_.RunFor(kSecond);
  world_.LoseDisk(4, /*keeps_marker=*/true);
  world_.Start(4);
  EXPECT_FALSE(world_.host(4).machine->monitor().IsListLost());
  world_.RunFor(Duration::Millis(10));
  EXPECT_TRUE(world_.host(4).machine->list().exists());
}

TEST_F(LeaseMachineTest, AResetNeedsTheVotersThatThisHostDoesNotList) {
  NameThree();
  const auto holder = AcquireAndRenew(0);
  world_.network().groups = {{3, 1}, {4, 1}};
  world_.network().drops = [](size_t from, size_t to, const Message&) {
    return (from == 3 || from == 4) != (to == 3 || to == 4);
  };
  const Result result = Name(3, {"d"}, 100);
  EXPECT_EQ(result.outcome, Outcome::kNoAnswer);
  EXPECT_EQ(result.voters.size(), 3U);
  EXPECT_EQ(Acquire(4, "job", kTtlMax + kSecond).outcome, Outcome::kNoMajority);
  EXPECT_EQ(holder->losses, 0);
}

TEST_F(LeaseMachineTest, AResetSkipsOnlyVotersThatAreForgottenOrNamedAsGone) {
  NameThree();
  world_.Crash(0);
  world_.Crash(1);
  world_.network().groups = {{0, 1}};
  world_.network().forgotten = {1};
  const Result result = Name(3, {"d"}, 100);
  ASSERT_EQ(result.voters.size(), 1U);
  EXPECT_EQ(result.voters[0].name, "a");
  EXPECT_EQ(Name(3, {"d"}, 100, {"a"}).outcome, Outcome::kOk);
}

TEST_F(LeaseMachineTest, TheFirstListNeedsEveryMember) {
  world_.Isolate(5);
  const Result result = Name(0, {"a"});
  EXPECT_EQ(result.outcome, Outcome::kNoAnswer);
  ASSERT_EQ(result.voters.size(), 1U);
  EXPECT_EQ(result.voters[0].name, "f");
  EXPECT_EQ(Name(5, {"f"}).outcome, Outcome::kNoAnswer);
}

TEST_F(LeaseMachineTest, AllHostsCanNameTheSameVotersAtOnce) {
  size_t done = 0;
  for (size_t host = 0; host < world_.size(); ++host) {
    world_.Do(
        host, [](Machine& m, uint64_t op) { m.changer().Begin(op, {{"a", "b", "c"}}); },
        [&](const Result& result) { done += result.outcome == Outcome::kOk ? 1 : 0; });
  }
  world_.RunFor(kSecond * 5);
  EXPECT_EQ(done, world_.size());
  EXPECT_EQ(Acquire(0).outcome, Outcome::kOk);
}

TEST_F(LeaseMachineTest, TheListsOfTwoMergedClustersBothStop) {
  world_.network().groups = {{3, 1}, {4, 1}, {5, 1}};
  NameThree();
  ASSERT_EQ(Name(3, {"d"}).outcome, Outcome::kOk);
  ASSERT_EQ(Name(3, {"d"}, 0).outcome,
            Outcome::kOk);  // a reset replaces only its own cluster's list
  world_.network().groups.clear();
  world_.RunFor(kSecond * 6);
  for (size_t host = 0; host < 4; ++host) EXPECT_EQ(Acquire(host).outcome, Outcome::kNeedsReset);
  EXPECT_EQ(Name(0, {"a"}).outcome, Outcome::kNeedsReset);
  ASSERT_EQ(Name(0, {"a"}, 0).outcome, Outcome::kOk);
  EXPECT_EQ(Acquire(3, "job", kTtlMax + kSecond).outcome, Outcome::kOk);
}

TEST_F(LeaseMachineTest, TheVotersFinishAnAbandonedChange) {
  NameThree();
  world_.network().drops = [](size_t from, size_t, const Message& m) {
    return from == 5 && m.kind == Kind::kAccept;
  };
  EXPECT_NE(Name(5, {"d"}).outcome, Outcome::kOk);
  world_.Crash(5);
  EXPECT_EQ(Acquire(4, "job", kSecond * 5).outcome, Outcome::kOk);
}

TEST_F(LeaseMachineTest, TheLeaseSurvivesDisksThatFillUpDuringAChange) {
  NameThree();
  const auto holder = AcquireAndRenew(3), waiter = AcquireAndRenew(4);
  for (const Kind phase : {Kind::kPrepare, Kind::kAccept}) {
    world_.network().drops = [&](size_t, size_t to, const Message& m) {
      if (m.kind == phase) world_.host(to).is_disk_full = true;
      return false;
    };
    EXPECT_EQ(Name(5, {"f"}).outcome, Outcome::kNoMajority);
    world_.RunFor(kSecond * 10);
    world_.network().drops = nullptr;
    for (size_t host = 0; host < 3; ++host) world_.host(host).is_disk_full = false;
    world_.RunFor(kSecond * 10);
    EXPECT_EQ(holder->losses, 0);
  }
}

TEST_F(LeaseMachineTest, TheVotersSoonLearnAListWhoseProposerFailed) {
  NameThree();
  world_.network().drops = [&](size_t from, size_t, const Message& m) {
    if (from == 5 && m.kind == Kind::kAccept) world_.After({}, [this] { world_.Crash(5); });
    return false;
  };
  world_.Do(5, [](Machine& m, uint64_t op) { m.changer().Begin(op, {{"d"}}); });
  world_.RunFor(Duration::Millis(500));
  EXPECT_EQ(world_.host(3).disk.list.Names(), std::vector<std::string>{"d"});
}

TEST_F(LeaseMachineTest, FullDisksStopNewGrantsButNotRenewals) {
  NameThree();
  const auto holder = AcquireAndRenew(3);
  world_.host(0).is_disk_full = true;
  EXPECT_EQ(Acquire(4, "second").outcome, Outcome::kOk);
  world_.host(1).is_disk_full = true;
  EXPECT_EQ(Acquire(4, "third").outcome, Outcome::kNoMajority);
  world_.RunFor(kSecond * 5);
  EXPECT_EQ(holder->losses, 0);
  EXPECT_EQ(world_.host(2).machine->monitor().Statuses().at(0).code, ReplyCode::kDiskFailed);
  world_.host(1).is_disk_full = false;
  EXPECT_EQ(Acquire(4, "third", kSecond).outcome, Outcome::kOk);
}

TEST_F(LeaseMachineTest, ASplitVoteStillHasOneWinner) {
  NameThree();
  world_.Crash(2);
  for (uint64_t round = 1; round <= 600; ++round) {
    const Duration lag = world_.rng().Between({}, Duration::Millis(50));
    for (size_t host = 0; host < 4; ++host) world_.network().lags[host] = lag;
    for (const size_t host : {0U, 1U, 3U}) {
      if (host == 3 && round % 2 == 0) continue;
      world_.Do(host,
                [](Machine& m, uint64_t op) { m.holder().Acquire(op, "job", kSecond * 5, {}); });
    }
    world_.RunFor(kSecond * 10);
    ASSERT_EQ(world_.holdings(), round);
  }
}

TEST_F(LeaseMachineTest, ASplitVoteOnSlowDisksStillHasOneWinner) {
  NameThree();
  world_.Crash(2);
  for (uint64_t round = 1; round <= 100; ++round) {
    for (const size_t host : {0U, 1U}) {
      world_.network().lags[host] = Duration::Millis(10);
      world_.host(host).disk_delay = world_.rng().Between({}, kSecond * 2);
      world_.Do(
          host, [](Machine& m, uint64_t op) { m.holder().Acquire(op, "job", kSecond * 10, {}); },
          [](const Result& result) { EXPECT_NE(result.outcome, Outcome::kNoMajority); });
    }
    world_.RunFor(kSecond * 20);
    ASSERT_EQ(world_.holdings(), round);
  }
}

TEST_F(LeaseMachineTest, AnEvictedSoleVoterStopsHoldingAndGranting) {
  ASSERT_EQ(Name(0, {"a"}).outcome, Outcome::kOk);
  const auto holder = AcquireAndRenew(0);
  world_.host(0).machine->set_evicted(true);
  world_.RunFor(kTtlMin);
  EXPECT_EQ(holder->losses, 1);
  EXPECT_EQ(Acquire(0, "other").outcome, Outcome::kNoMajority);
  EXPECT_EQ(Acquire(1, "other").outcome, Outcome::kNoMajority);
}

TEST_F(LeaseMachineTest, IdleVotersReportFullAndSlowDisks) {
  NameThree();
  world_.RunFor(kSecond * 2);
  for (const bool is_bad : {true, false}) {
    world_.host(0).is_disk_full = is_bad;
    world_.host(1).disk_delay = is_bad ? kSecond * 10 : Duration();
    world_.RunFor(kSecond * 25);
    for (const VoterStatus& voter : ListLeases(2).voters) {
      EXPECT_EQ(voter.code, is_bad && voter.name != "c" ? ReplyCode::kDiskFailed : ReplyCode::kYes);
    }
  }
}

TEST_F(LeaseMachineTest, AChangeDelaysOnlyHeldNamesAndTheirHoldersMayRestart) {
  NameThree();
  const Grant grant = Acquire(3, "job", {}, kTtlMax).grant;
  ASSERT_EQ(Name(3, {"f"}).outcome, Outcome::kOk);
  EXPECT_EQ(Acquire(4, "other").outcome, Outcome::kOk);
  EXPECT_EQ(Acquire(4).outcome, Outcome::kWaiting);
  world_.RunFor(kSecond);
  world_.Crash(3);
  world_.Start(3);
  EXPECT_EQ(world_.Await(3, [&](Machine& m, uint64_t op) { m.holder().Renew(op, grant); }).outcome,
            Outcome::kOk);
  EXPECT_EQ(ListLeases(4).voters.at(0).code, ReplyCode::kYes);
}

// Voter c is down, and only voter a has recorded the request for "job" when the change begins.
TEST_F(LeaseMachineTest, AGrantThatAChangeInterruptsWaitsOnlyForItsOwnTtl) {
  NameThree();
  world_.Crash(2);
  MoveAway(3, 600);
  world_.Do(4, [](Machine& m, uint64_t op) { m.holder().AcquireAndRenew(op, "vip", kTtlMax); });
  world_.network().drops = [](size_t, size_t to, const Message& m) {
    return to == 1 && m.kind == Kind::kAcquire && m.name == "job";
  };
  const auto waiter = AcquireAndRenew(3);
  ASSERT_EQ(world_.host(0).disk.grants["job"].member, "d");
  ASSERT_EQ(Name(0, {"a", "e", "f"}).outcome, Outcome::kOk);
  ASSERT_FALSE(waiter->grant);
  world_.RunFor(kTtlMin + kSecond * 3);
  EXPECT_TRUE(waiter->grant);
}

TEST_F(LeaseMachineTest, AfterAChangeEachAbandonedLeaseWaitsForItsOwnTtl) {
  NameThree();
  Acquire(3, "short", {}, kSecond * 5);
  Acquire(3, "long", {}, kSecond * 20);
  ASSERT_EQ(Name(3, {"f"}).outcome, Outcome::kOk);
  world_.Crash(5);
  world_.Start(5);
  EXPECT_EQ(Acquire(4, "short", kSecond * 4).outcome, Outcome::kWaiting);
  EXPECT_EQ(Acquire(4, "short", kSecond * 2).outcome, Outcome::kOk);
  EXPECT_EQ(Acquire(4, "long", kSecond * 13).outcome, Outcome::kWaiting);
  EXPECT_EQ(Acquire(4, "long", kSecond * 3).outcome, Outcome::kOk);
}

TEST_F(LeaseMachineTest, AChangeWithManyHeldNamesProtectsThemAll) {
  NameThree();
  for (size_t i = 0; i <= kWaitNamesMax; ++i) Acquire(3, std::to_string(i), {}, kTtlMax);
  ASSERT_EQ(Name(3, {"f"}).outcome, Outcome::kOk);
  for (size_t i = 0; i <= kWaitNamesMax; ++i) {
    EXPECT_EQ(Acquire(4, std::to_string(i)).outcome, Outcome::kWaiting);
  }
}

TEST_F(LeaseMachineTest, AChangeWithANearlyFullTableDelaysOnlyHeldNames) {
  NameThree();
  std::vector<Grant> grants;
  for (size_t i = 1; i < kNamesMax; ++i) {
    world_.network().cuts = {{3, i % 9}};  // the voters' pages then end at different hashes
    grants.push_back(Acquire(3, std::to_string(i), {}, kTtlMax).grant);
  }
  world_.network().cuts.clear();
  ASSERT_EQ(Name(3, {"f"}).outcome, Outcome::kOk);
  world_.RunFor(kSecond);
  for (const Grant& grant : grants) ASSERT_EQ(Acquire(4, grant.name).outcome, Outcome::kWaiting);
  EXPECT_EQ(Acquire(4, "last", {}, kTtlMax).outcome, Outcome::kOk);
  EXPECT_EQ(Acquire(4, "too-many").outcome, Outcome::kFull);
  for (const Grant& grant : grants) {
    ASSERT_EQ(
        world_.Await(3, [&](Machine& m, uint64_t op) { m.holder().Renew(op, grant); }).outcome,
        Outcome::kOk);
  }
  EXPECT_EQ(ListLeases(4).voters.at(0).code, ReplyCode::kYes);
}

TEST_F(LeaseMachineTest, AllNamesWaitUnlessMostFormerVotersReportTheirs) {
  NameThree();
  for (size_t i = 0; i <= kWaitNamesMax; ++i) Acquire(3, std::to_string(i), {}, kTtlMax);
  world_.network().drops = [](size_t, size_t to, const Message& m) {
    return to == 1 && m.kind == Kind::kHeldNames;  // as 0.3.0 does
  };
  ReplaceDisk(0);
  world_.RunFor(kSecond * 5);
  EXPECT_EQ(Acquire(4, "other").outcome, Outcome::kWaiting);
  EXPECT_TRUE(world_.host(0).machine->monitor().Statuses().at(0).delays_all_names);
  world_.network().drops = nullptr;
  world_.RunFor(kSecond * 2);
  EXPECT_EQ(Acquire(4, "other").outcome, Outcome::kOk);
  EXPECT_FALSE(world_.host(0).machine->monitor().Statuses().at(0).delays_all_names);
}

TEST_F(LeaseMachineTest, WaitersWinInOrderOfPriorityAndVotersReportIt) {
  NameThree();
  const auto holder = AcquireAndRenew(0);
  for (uint32_t host = 1; host < 6; ++host) {
    world_.Do(host, [&](Machine& m, uint64_t op) {
      m.holder().Acquire(op, "job", kSecond * 3, kTtlMax, host);
    });
  }
  world_.RunFor(kSecond * 3);
  EXPECT_GT(ListLeases(0).leases.at(0).age, kSecond * 3);
  Drop(0, *holder);
  world_.RunFor(kSecond * 20);
  std::string seen;
  for (const HolderChange& change : world_.host(1).changes) {
    seen += change.grant.member + "+-!"[static_cast<size_t>(change.type)];
  }
  EXPECT_EQ(seen, "a+a-f+f!e+e!d+d!c+c!b+b!");
}

TEST_F(LeaseMachineTest, AVoterThatIsCutOffReportsOnlyItsOwnLoss) {
  NameThree();
  const auto reports = [&](size_t host) {
    std::string seen;
    for (const HolderChange& change : std::exchange(world_.host(host).changes, {})) {
      seen += change.grant.is_restored ? '=' : "+-!?"[static_cast<size_t>(change.type)];
    }
    return seen;
  };
  const auto holder = AcquireAndRenew(1);
  world_.Isolate(0);
  world_.RunFor(kSecond * 10);
  world_.network().cuts.clear();
  world_.RunFor(kSecond * 5);
  EXPECT_EQ(holder->losses, 0);
  EXPECT_EQ(reports(0), "+?=");
  world_.Isolate(1);
  world_.RunFor(kSecond * 10);
  EXPECT_EQ(reports(0), "!");
  EXPECT_EQ(reports(1), "+!");
}

TEST_F(LeaseMachineTest, OneOfTwoVotersKnowsThatTheOtherHasLostItsLease) {
  ASSERT_EQ(Name(0, {"a", "b"}).outcome, Outcome::kOk);
  const auto holder = AcquireAndRenew(1);
  world_.Isolate(0);
  world_.RunFor(kSecond * 10);
  EXPECT_EQ(world_.host(0).changes.back().type, HolderChange::Type::kExpired);
}

TEST_F(LeaseMachineTest, ALateReplyRenewsFromTheStartOfItsOwnRound) {
  NameThree();
  Grant grant = Acquire(0, "job", {}, kTtlMax).grant;
  for (const int64_t round_trip_ms : {1'020, 1'600, 3'000, 20'000}) {
    MoveAway(0, round_trip_ms, Duration::Hours(1));
    const Instant first_call = world_.now();
    Result result{.outcome = Outcome::kNoMajority};
    while (result.outcome == Outcome::kNoMajority) {
      result = world_.Await(0, [&](Machine& m, uint64_t op) { m.holder().Renew(op, grant); });
      world_.RunFor(Duration::Millis(50));
    }
    ASSERT_EQ(result.outcome, Outcome::kOk) << round_trip_ms;
    grant = result.grant;
    EXPECT_EQ(grant.deadline, first_call + kTtlMax * 98 / 100);
  }
}

TEST_F(LeaseMachineTest, AReplyAfterTheDeadlineDoesNotCount) {
  NameThree();
  const auto holder = AcquireAndRenew(3);
  MoveAway(3, 1'700, Duration::Hours(1));
  world_.RunFor(kSecond * 5);
  EXPECT_EQ(holder->losses, 1);
  EXPECT_FALSE(holder->grant);
}

TEST_F(LeaseMachineTest, FarVotersAreListedBeforeTheEstimateRisesButAStoppedOneIsNot) {
  NameThree();
  MoveAway(1, 1'600, Duration::Hours(1));
  world_.Crash(2);
  world_.RunFor(kSecond * 10);
  for (const auto& voters : {ListLeases(0).voters, world_.host(0).machine->monitor().Statuses()}) {
    EXPECT_EQ(voters.at(1).code, ReplyCode::kYes);
    EXPECT_EQ(voters.at(2).code, ReplyCode::kSilent);
  }
}

TEST_F(LeaseMachineTest, AFarHostListsAHundredLeasesInTwoRoundTrips) {
  NameThree();
  for (int i = 0; i < 100; ++i) Acquire(0, std::to_string(i), {}, kTtlMax);
  MoveAway(3, 600);
  const Instant start = world_.now();
  const Result listing = ListLeases(3);
  EXPECT_LT(world_.now() - start, Duration::Millis(1'300));
  EXPECT_EQ(listing.leases.size(), 100U);
  for (const HeldLease& held : listing.leases) EXPECT_EQ(held.votes, 3U);
}

TEST_F(LeaseMachineTest, OnlyAFarPreferredWaiterGetsALongHeadStart) {
  NameThree();
  MoveAway(5, 600);
  const auto wait_with_priority = [this](size_t host) {
    world_.Do(host,
              [](Machine& m, uint64_t op) { m.holder().Acquire(op, "job", kTtlMax, kTtlMax, 9); });
    world_.RunFor(kSecond * 3);
  };
  const auto first = AcquireAndRenew(0), second = AcquireAndRenew(1);
  wait_with_priority(4);
  world_.Crash(4);
  Drop(0, *first);
  world_.RunFor(Duration::Millis(300));
  ASSERT_TRUE(second->grant);

  AcquireAndRenew(2);
  wait_with_priority(5);
  Drop(1, *second);
  world_.RunFor(kSecond * 3);
  EXPECT_EQ(ListLeases(0).leases.at(0).member, "f");
}

TEST_F(LeaseMachineTest, AReleaseIsRepeatedUntilTheLinkReturns) {
  NameThree();
  const Grant grant = Acquire(0, "job", {}, kTtlMax).grant;
  const auto waiter = AcquireAndRenew(1);
  world_.Isolate(0);
  world_.StopWork(grant);
  const auto release = [&](Machine& m, uint64_t op) { m.holder().Release(op, grant); };
  EXPECT_EQ(world_.Await(0, release).outcome, Outcome::kNoMajority);
  world_.RunFor(kSecond * 2);
  world_.network().cuts.clear();
  world_.RunFor(Duration::Millis(300));
  EXPECT_TRUE(waiter->grant);
  world_.network().drops = [](size_t, size_t, const Message& message) {
    EXPECT_NE(message.kind, Kind::kRelease);
    return false;
  };
  world_.RunFor(kSecond);
}

TEST_F(LeaseMachineTest, ARestorationDoesNotExtendALostLeaseToAnotherLeasesTtl) {
  NameThree();
  world_.Do(0, [](Machine& m, uint64_t op) { m.holder().AcquireAndRenew(op, "nightly", kTtlMax); });
  ASSERT_EQ(Acquire(2, "job", {}, kSecond * 10).outcome, Outcome::kOk);
  const auto waiter = AcquireAndRenew(1);
  ReplaceDisk(2);
  // A new lease of the returned host must not postpone the restoration forever.
  world_.Do(2, [](Machine& m, uint64_t op) { m.holder().AcquireAndRenew(op, "new", kTtlMin); });
  world_.RunFor(kSecond * 10);
  EXPECT_TRUE(waiter->grant);
  world_.RunFor(kSecond * 3);
  EXPECT_EQ(world_.host(0).disk.list.Find("c")->id, world_.host(2).disk.id);
}

TEST_F(LeaseMachineTest, ApplicationsOnSeveralHostsLeaveTheOperatorsReserve) {
  NameThree();
  const auto acquire_as_application = [this](size_t host, const std::string& name) {
    return world_.Await(
        host, [&](Machine& m, uint64_t op) { m.holder().Acquire(op, name, kTtlMax, {}, 0, 1000); });
  };
  // Each grant misses one voter, which learns of it from the renewal.
  std::vector<Grant> grants;
  for (size_t i = 0; i < kNamesMax; ++i) {
    world_.network().cuts = {{3 + i % 3, i % 3}};
    const Result result = acquire_as_application(3 + i % 3, std::to_string(i));
    ASSERT_EQ(result.outcome, Outcome::kOk);
    grants.push_back(result.grant);
  }
  world_.network().cuts.clear();
  for (size_t i = 0; i < grants.size(); ++i) {
    const auto renew = [&](Machine& m, uint64_t op) { m.holder().Renew(op, grants[i]); };
    ASSERT_EQ(world_.Await(3 + i % 3, renew).outcome, Outcome::kOk);
  }
  world_.RunFor(kSecond);
  for (size_t voter = 0; voter < 3; ++voter) {
    world_.Crash(voter);
    world_.Start(voter);
  }
  EXPECT_EQ(acquire_as_application(3, "more").outcome, Outcome::kFull);
  for (size_t i = kApplicationNamesMax; i < kNamesMax; ++i) {
    ASSERT_EQ(Acquire(4, "own" + std::to_string(i), {}, kTtlMax).outcome, Outcome::kOk);
  }
}

TEST_F(LeaseMachineTest, TokensFollowTheClockAndCountOnWhenItGoesBack) {
  SetAllClocks(1'000);
  NameThree();
  EXPECT_EQ(Acquire(3).grant.token, 1'000U);
  SetAllClocks(-5);
  EXPECT_EQ(Acquire(3, "job", kSecond * 5).grant.token, 1'001U);
}

TEST_F(LeaseMachineTest, AClockThatIsAheadIsIgnoredWhileAVoterIsDown) {
  SetAllClocks(1'000);
  world_.SetTimeOfDay(0, 9'000'000);
  NameThree();
  world_.Crash(2);
  world_.Crash(0);
  world_.Start(0);
  EXPECT_EQ(Acquire(0, "a").grant.token, 1'000U);
  EXPECT_EQ(Acquire(1, "b").grant.token, 1'000U);
}

TEST_F(LeaseMachineTest, ASoleVoterAsksForOtherClocksAfterItsStart) {
  SetAllClocks(1'000);
  ASSERT_EQ(Name(0, {"a"}).outcome, Outcome::kOk);
  for (const int64_t wrong_time : {2'000'000'000, 500, -5}) {
    world_.Crash(0);
    world_.SetTimeOfDay(0, wrong_time);
    world_.Start(0);
    EXPECT_EQ(Acquire(0, std::to_string(wrong_time)).grant.token, 1'000U);
  }
}

TEST_F(LeaseMachineTest, ASoleVoterWaitsForItsJoinOnlyJustAfterItsStart) {
  SetAllClocks(1'000);
  ASSERT_EQ(Name(0, {"a"}).outcome, Outcome::kOk);
  const auto restart_alone = [this](int64_t time_of_day) {
    world_.Crash(0);
    world_.Isolate(0);
    world_.network().groups[0] = 1;
    world_.SetTimeOfDay(0, time_of_day);
    world_.Start(0);
    world_.Do(0, [](Machine& m, uint64_t) { m.set_has_reached_cluster(false); });
  };
  restart_alone(2'000'000'000);
  world_.After(kSecond / 2, [this] {
    world_.network() = {};
    world_.Do(0, [](Machine& m, uint64_t) { m.set_has_reached_cluster(true); });
  });
  EXPECT_EQ(Acquire(0, "joined").grant.token, 1'000U);

  restart_alone(5'000);
  EXPECT_EQ(Acquire(0, "alone").grant.token, 5'002U);
  world_.Do(0, [](Machine& m, uint64_t) { m.set_has_reached_cluster(false); });
  EXPECT_EQ(Acquire(0, "later").grant.token, 5'002U);
}

TEST_F(LeaseMachineTest, AThirdClockDecidesBetweenTwoThatDisagree) {
  SetAllClocks(10'000);
  world_.SetTimeOfDay(1, 6'400);
  NameThree();
  world_.Crash(2);
  world_.Crash(0);
  world_.Start(0);
  EXPECT_EQ(Acquire(0).grant.token, 10'000U);
}

TEST_F(LeaseMachineTest, SilentMembersDelayAGrantOnlyBriefly) {
  SetAllClocks(1'000);
  ASSERT_EQ(Name(0, {"a"}).outcome, Outcome::kOk);
  world_.Isolate(0);
  world_.RunFor(kSecond * 40);
  const Instant start = world_.now();
  EXPECT_EQ(Acquire(0).grant.token, 1'040U);
  EXPECT_LT(world_.now() - start, kSecond / 2);
}

TEST_F(LeaseMachineTest, NoGrantWaitsForDeadMembersOrBeyondTwoClocksThatAgree) {
  SetAllClocks(1'000);
  ASSERT_EQ(Name(0, {"a"}).outcome, Outcome::kOk);
  for (size_t host = 2; host < world_.size(); ++host) world_.Isolate(host);
  Instant start = world_.now();
  EXPECT_EQ(Acquire(1, "agreed").grant.token, 1'000U);
  EXPECT_LT(world_.now() - start, kSecond / 50);
  for (size_t host = 1; host < world_.size(); ++host) world_.Crash(host);
  world_.RunFor(kSecond * 40);
  start = world_.now();
  EXPECT_EQ(Acquire(0, "alone").grant.token, 1'040U);
  EXPECT_LT(world_.now() - start, kSecond / 50);
}

TEST_F(LeaseMachineTest, NoClockTakesATokenBeyond31Bits) {
  SetAllClocks(int64_t{1} << 31);
  NameThree();
  EXPECT_EQ(Acquire(3).grant.token, 1U);
}

TEST_F(LeaseMachineTest, AFullTableRefusesAndLaterKeepsTokensRising) {
  NameThree();
  for (size_t i = 0; i < kNamesMax; ++i) {
    ASSERT_EQ(Acquire(3, "n" + std::to_string(i), {}, kSecond * 10).outcome, Outcome::kOk);
  }
  EXPECT_EQ(Acquire(4, "more").outcome, Outcome::kFull);
  EXPECT_EQ(ListLeases(5).leases.size(), kNamesMax);
  world_.RunFor(kSecond * 11);
  EXPECT_EQ(Acquire(4, "more").outcome, Outcome::kOk);
  EXPECT_EQ(Acquire(4, "n0").outcome, Outcome::kOk);
  EXPECT_EQ(ListLeases(5).leases.size(), 2U);
}

}  // namespace
}  // namespace sotto::lease
