// What the database's lease machine reports. tests/lease/explore_rows.cc checks its safety.
#include "gossip/protocol/lease/row_machine.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>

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

TEST(RowMachine, ARenewalAfterARestartKeepsTheTimeOfTheAcquisition) {
  RowMachine machine("gw-1", 0, 1);
  machine.Acquire(1, "job", Duration::Seconds(10), Duration());
  machine.Run();
  RowSnapshot snapshot = FreshServerRow(1, false, false);
  snapshot.now_ms = 1'234;
  machine.OnReply({.snapshot = snapshot});
  machine.Run();
  machine.OnReply({.is_applied = true});
  const Grant grant = machine.Run().results.at(0).grant;
  EXPECT_EQ(grant.rank, ListRank());

  RowMachine restarted("gw-1", 0, 2);
  restarted.Renew(1, grant);
  EXPECT_EQ(std::get<RowWrite>(restarted.Run().request.value()).row.acquired_ms, 1'234);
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

constexpr int64_t kTodayMs = 1'800'000'000'000;

// A read after a restart of the server, whose row still names the earlier process.
RowSnapshot AfterRestart(int64_t second, const std::string& epoch = "restarted") {
  RowSnapshot snapshot = FreshServerRow(1, false, false);
  snapshot.epoch = epoch;
  snapshot.now_ms = kTodayMs + second * 1'000;
  return snapshot;
}

// A node of 0.8.0 raises the floor at each scan.
TEST(RowObserver, OnlyAFallingFloorStartsTheWaitAgain) {
  RowObserver observer(0);
  const auto free_from = [&observer](int64_t second, uint64_t floor) {
    RowSnapshot snapshot = AfterRestart(second);
    snapshot.floor = {.type = Row::Type::kFloor, .version = floor, .token = floor};
    snapshot.stamp = std::to_string(floor);
    observer.OnRead({{"job"}}, snapshot, AtSecond(second));
    return observer.FreeFrom("job", Duration::Seconds(10), false);
  };
  EXPECT_EQ(free_from(0, 5), AtSecond(10));
  EXPECT_EQ(free_from(5, 6), AtSecond(10));
  EXPECT_EQ(free_from(8, 5), AtSecond(18));
}

// The first second at which the observer warns, if the server changes once in each `period`.
int64_t SecondOfOverrun(int64_t period, Duration ttl) {
  RowObserver observer(0);
  for (int64_t second = 0; second < 600; second += 5) {
    observer.OnRead({}, AfterRestart(second, std::to_string(second / period)), AtSecond(second));
    observer.OnWaiter(ttl);
    if (!observer.DescribeOverrun().empty()) return second;
  }
  return -1;
}

TEST(RowObserver, AWaitThatOverrunsByTwoMinutesIsAProblem) {
  EXPECT_EQ(SecondOfOverrun(5, Duration::Seconds(10)), 130);
  EXPECT_EQ(SecondOfOverrun(15, Duration::Seconds(45)), 165);
  EXPECT_EQ(SecondOfOverrun(15, Duration::Seconds(10)), -1);
  EXPECT_EQ(SecondOfOverrun(1'000, Duration::Seconds(60)), -1);
}

TEST(RowObserver, TheOverrunEndsWithTheWait) {
  RowObserver observer(0);
  for (int64_t second = 0; second <= 205; second += 5) {
    const std::string epoch = std::to_string(std::min<int64_t>(second, 200));
    observer.OnRead({}, AfterRestart(second, epoch), AtSecond(second));
  }
  EXPECT_NE(observer.DescribeOverrun(), "");
  observer.OnRead({}, AfterRestart(210, "200"), AtSecond(210));
  EXPECT_EQ(observer.DescribeOverrun(), "");
}

TEST(RowObserver, ALeaseCountsAsExpiredOnlyAfterAReadOfItsRow) {
  RowObserver observer(0);
  const auto scan = [&observer](int64_t second, int64_t clock_second) {
    RowSnapshot snapshot = AfterRestart(clock_second);
    snapshot.locks["job"] = {Row::Type::kLock,     7,        "job",   5, "gw-2", 1,
                             Duration::Seconds(2), kTodayMs, kTodayMs};
    observer.OnRead({.is_scan = true}, snapshot, AtSecond(second));
    return observer.HeldLeases().at(0).votes;
  };
  EXPECT_EQ(scan(0, 0), 1u);
  observer.OnRead({{"other"}}, AfterRestart(4), AtSecond(4));
  EXPECT_EQ(observer.HeldLeases().at(0).votes, 1u);
  EXPECT_EQ(scan(5, 5), 0u);
  EXPECT_EQ(scan(10, -60), 0u);  // the database's clock has gone back
}

TEST(RowMachine, APurgeThatFailsDoesNotStopTheRefreshOfTheServerRow) {
  RowMachine machine("gw-1", 0, 1);
  RowSnapshot snapshot = AfterRestart(20, "e");
  snapshot.server.acquired_ms = kTodayMs;
  snapshot.floor = {.type = Row::Type::kFloor, .version = 2, .token = 9};
  snapshot.locks["old"] = {.version = 3, .name = "old", .token = 9};
  machine.Run();
  machine.OnReply({.snapshot = snapshot});
  EXPECT_EQ(std::get<RowWrite>(machine.Run().request.value()).purged.at(0), "old");
  machine.OnReply({.error = "denied"});
  EXPECT_EQ(std::get<RowWrite>(machine.Run().request.value()).row.type, Row::Type::kServer);
}

// No write applies. With `has_rival`, each read finds a new version of the free row.
Outcome OutcomeOfMissedGrants(bool has_rival) {
  RowMachine machine("gw-1", 0, 1);
  machine.Acquire(1, "job", Duration::Seconds(10), Duration());
  for (uint64_t step = 1; step < 20; ++step) {
    const RowMachine::Output output = machine.Run();
    if (!output.results.empty()) return output.results.front().outcome;
    RowReply reply{.snapshot = FreshServerRow(1, false, false)};
    reply.snapshot.locks["job"] = {.version = has_rival ? step : 1, .name = "job"};
    machine.OnReply(reply);
  }
  return Outcome::kOk;
}

TEST(RowMachine, ConflictsMeanThatTheLockIsHeldOnlyIfARivalHasWrittenItsRow) {
  EXPECT_EQ(OutcomeOfMissedGrants(/*has_rival=*/true), Outcome::kHeld);
  EXPECT_EQ(OutcomeOfMissedGrants(/*has_rival=*/false), Outcome::kNoMajority);
}

TEST(RowMachine, AnOwnRowThatCannotBeFreedIsNotReportedAsHeld) {
  RowMachine machine("gw-1", 0, 1);
  Grant grant{.name = "job", .ttl = Duration::Seconds(10)};
  grant.holder = 5;
  RowSnapshot snapshot = FreshServerRow(1, false, false);
  snapshot.locks["job"] = {Row::Type::kLock, 7, "job", 5, "gw-1", 1, grant.ttl};
  machine.Release(1, grant);
  machine.Acquire(2, "job", grant.ttl, Duration());
  for (int step = 0; step < 20; ++step) {
    const RowMachine::Output output = machine.Run();
    for (const Result& result : output.results) {
      if (result.operation != 2) continue;
      EXPECT_EQ(result.outcome, Outcome::kNoMajority);
      EXPECT_EQ(result.problem, "hangs");
      if (step > 3) return;
      machine.Acquire(2, "job", grant.ttl, Duration());
    }
    if (!output.request) continue;
    const bool is_write = std::holds_alternative<RowWrite>(*output.request);
    machine.OnReply({.error = is_write ? "hangs" : "", .snapshot = snapshot});
  }
  FAIL() << "no result";
}

// Hosts that want the lock "job", and a database that answers at once.
class RowHandOver : public ::testing::Test {
 protected:
  struct Host {
    RowMachine machine;
    std::optional<Grant> grant{};
    int reads = 0;
  };

  RowMachine& Machine(const std::string& name) {
    Host fresh{RowMachine(name, 0, hosts_.size() + 1)};
    return hosts_.try_emplace(name, std::move(fresh)).first->second.machine.At(now_);
  }
  void Acquire(const std::string& name) {
    Machine(name).Acquire(1, "job", Duration::Seconds(60), Duration::Seconds(60));
  }
  void Release(const std::string& name) {
    Machine(name).Release(2, std::exchange(hosts_.at(name).grant, std::nullopt).value());
  }
  bool Holds(const std::string& name) const { return hosts_.at(name).grant.has_value(); }

  // Each host sends at most one statement in a millisecond.
  void Run(int millis) {
    for (int i = 0; i < millis; ++i) {
      now_ = now_ + Duration::Millis(1);
      for (auto& [name, host] : hosts_) Step(name, host);
    }
  }

  void Step(const std::string& name, Host& host) {
    const RowMachine::Output output = host.machine.At(now_).Run();
    for (const Result& result : output.results) {
      if (result.operation == 1 && result.outcome == Outcome::kOk) host.grant = result.grant;
    }
    for (RowHint hint : output.hints) {
      ++hints_;
      const std::string to = std::exchange(hint.member, name);
      if (delivers_hints_) Machine(to).OnHint(hint);
    }
    if (!output.request) return;
    RowReply reply{.snapshot = FreshServerRow(1, false, false)};
    if (const auto* write = std::get_if<RowWrite>(&*output.request)) {
      const bool is_grant = write->condition == RowWrite::Condition::kUnchanged;
      reply.is_applied = !is_grant || write->expected == row_.version;
      if (reply.is_applied && write->row.name == "job") row_ = write->row;
    } else {
      ++host.reads;
      reply.snapshot.locks["job"] = row_;
    }
    host.machine.OnReply(reply);
  }

  void HoldOnAWhileBWaits() {
    Acquire("a");
    Run(10);
    Acquire("b");
    Run(10);
    ASSERT_TRUE(Holds("a"));
  }

  Instant now_;
  std::map<std::string, Host> hosts_;
  Row row_{.version = 2, .name = "job"};
  int hints_ = 0;
  bool delivers_hints_ = true;
};

TEST_F(RowHandOver, AWaiterOnAnotherHostGoesBeforeOneOnTheReleasingHost) {
  HoldOnAWhileBWaits();
  Acquire("a");
  Release("a");
  Run(5);
  ASSERT_TRUE(Holds("b"));
  Run(100);
  Release("b");
  Run(5);
  EXPECT_TRUE(Holds("a"));
}

TEST_F(RowHandOver, AReleaseWakesOnlyAFewOfManyWaiters) {
  Acquire("a");
  Run(10);
  for (char name = 'b'; name <= 'm'; ++name) {
    Acquire(std::string(1, name));
    Run(1);
  }
  Run(10);
  for (auto& [name, host] : hosts_) host.reads = 0;
  Release("a");
  Run(20);
  EXPECT_TRUE(Holds("k") || Holds("l") || Holds("m"));
  for (char name = 'b'; name <= 'j'; ++name) EXPECT_EQ(hosts_.at(std::string(1, name)).reads, 0);
}

TEST_F(RowHandOver, ALockWithoutRemoteWaitersCostsNoHintAndNoDelay) {
  Machine("b");
  for (int i = 0; i < 3; ++i) {
    Acquire("a");
    Run(5);
    ASSERT_TRUE(Holds("a"));
    Release("a");
  }
  EXPECT_EQ(hints_, 0);
}

TEST_F(RowHandOver, ATryLockOnAnotherHostCostsNoHintAndNoDelay) {
  Acquire("a");
  Run(10);
  Machine("b").Acquire(1, "job", Duration::Seconds(10), Duration());
  Run(10);
  ASSERT_GT(hosts_.at("b").reads, 0);
  Release("a");
  Acquire("a");
  Run(5);
  EXPECT_TRUE(Holds("a"));
  EXPECT_EQ(hints_, 0);
}

TEST_F(RowHandOver, AWaiterThatMakesShortCallsGetsAHint) {
  Acquire("a");
  Run(10);
  Machine("b").Acquire(1, "job", Duration::Seconds(10), Duration::Seconds(1));
  Run(10);
  Release("a");
  Run(5);
  EXPECT_TRUE(Holds("b"));
}

TEST_F(RowHandOver, AWaiterThatHasGoneDelaysTheReleasingHostOnlyBriefly) {
  HoldOnAWhileBWaits();
  Machine("b").Drop(1);
  const int reads = hosts_.at("b").reads;
  Release("a");
  Acquire("a");
  Run(40);
  EXPECT_TRUE(Holds("a"));
  EXPECT_EQ(hosts_.at("b").reads, reads);
}

TEST_F(RowHandOver, AHintBetweenTwoCallsOfAWaiterCounts) {
  HoldOnAWhileBWaits();
  Machine("b").Drop(1);
  Release("a");
  Run(5);
  Acquire("b");
  Run(5);
  EXPECT_TRUE(Holds("b"));
}

TEST_F(RowHandOver, AWaitThatIsAnnouncedAfterTheReleaseIsAnsweredAtOnce) {
  delivers_hints_ = false;
  HoldOnAWhileBWaits();
  const uint64_t holder = row_.holder;
  Release("a");
  Run(5);
  delivers_hints_ = true;
  Machine("a").OnHint({RowHint::Type::kWaiting, "b", "job", holder});
  Run(5);
  EXPECT_TRUE(Holds("b"));
}

TEST_F(RowHandOver, WithoutHintsTheNextPollFindsTheLockFree) {
  delivers_hints_ = false;
  HoldOnAWhileBWaits();
  Release("a");
  Run(400);
  EXPECT_FALSE(Holds("b"));
  Run(130);
  EXPECT_TRUE(Holds("b"));
}

TEST_F(RowHandOver, AFloodOfFalseHintsCausesOneReadAndNoGrant) {
  HoldOnAWhileBWaits();
  const int reads = hosts_.at("b").reads;
  for (int i = 0; i < 400; ++i) {
    Machine("b").OnHint({RowHint::Type::kFreed, "a", "job"});
    Run(1);
  }
  EXPECT_EQ(hosts_.at("b").reads, reads + 1);
  EXPECT_FALSE(Holds("b"));
}

TEST_F(RowHandOver, HintsAboutEverNewHoldersCauseReadsAtALimitedRate) {
  HoldOnAWhileBWaits();
  const int reads = hosts_.at("b").reads;
  for (int i = 0; i < 400; ++i) {
    row_.holder = ++row_.version;
    Machine("b").OnHint({RowHint::Type::kFreed, "a", "job"});
    Run(1);
  }
  EXPECT_EQ(hosts_.at("b").reads, reads + 400 / RowHints::kReadInterval.millis());
}

}  // namespace
}  // namespace sotto::lease
