// Calls and timers, in virtual time.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/protocol/bus/frames.h"
#include "sotto/coded_error.h"
#include "sotto/sim_cluster.h"
#include "sotto/testing.h"
#include "tests/support/seeds.h"

namespace sotto {
namespace {

using namespace std::chrono_literals;
using Ran = MemberReply::Ran;

constexpr size_t kMiB = size_t{1} << 20;

// The payload, or the error's code and whether the handler ran.
std::string Summary(const MemberReply& reply) {
  if (reply.payload.ok()) return *reply.payload;
  return ErrorCode(reply.payload.status()) + (reply.ran == Ran::kNo      ? " no"
                                              : reply.ran == Ran::kMaybe ? " maybe"
                                                                         : " yes");
}

class SimCallsTest : public ::testing::Test {
 protected:
  using Result = std::shared_ptr<std::optional<MemberReply>>;

  void Start() {
    sim_.StartAll();
    ASSERT_TRUE(sim_.RunUntil([&] { return sim_.Agreed(); }, 30s));
    Serve(1, "echo", [](const Call& call) { call.Reply(call.payload()); });
    Serve(1, "later", [this](Call call) { kept_.push_back(std::move(call)); });
  }
  void Serve(uint32_t node, const char* name, Cluster::CallHandler handler,
             ServeOptions options = {}) {
    serving_.push_back(sim_.cluster(node).Serve(name, std::move(handler), options).value());
  }
  Result Begin(const std::string& name, std::string payload = "", const char* member = "n1",
               std::chrono::milliseconds timeout = 5min, std::stop_token stop = {}) {
    const auto result = std::make_shared<std::optional<MemberReply>>();
    const auto done = [result](MemberReply reply) {
      EXPECT_FALSE(result->has_value());
      *result = std::move(reply);
    };
    sim_.cluster(0).Call(member, name, std::move(payload), timeout, done, std::move(stop));
    EXPECT_FALSE(result->has_value()) << "`done` ran inside the call";
    return result;
  }
  std::string Await(const Result& result, std::chrono::milliseconds limit = 1s) {
    if (!sim_.RunUntil([&] { return result->has_value(); }, limit)) return "open";
    return Summary(result->value());
  }

  testing::SimCluster sim_{{.nodes = 3, .bus = {.reply_bytes = 2 * kMiB}}};
  std::vector<Call> kept_;
  std::vector<std::unique_ptr<Cluster::Subscription>> serving_;
};

TEST_F(SimCallsTest, ARequestAndAReplyCanEachHaveOneMiB) {
  Start();
  Serve(1, "large", [](const Call& call) { call.Reply(std::string(kMiB + 1, 'x')); });
  EXPECT_EQ(Await(Begin("echo", "")), "");
  EXPECT_EQ(Await(Begin("echo", std::string(kMiB, 'x'))).size(), kMiB);
  EXPECT_EQ(Await(Begin("echo", std::string(kMiB + 1, 'x'))), "MESSAGE_TOO_LARGE no");
  EXPECT_EQ(Await(Begin("large")), "MESSAGE_FAILED yes");
}

TEST_F(SimCallsTest, BadArgumentsAreRefused) {
  Start();
  EXPECT_EQ(Await(Begin("no name")), "CALL_INVALID no");
  EXPECT_EQ(Await(Begin("echo", "", "n1", 10min + 1ms)), "CALL_INVALID no");
  EXPECT_EQ(Await(Begin("echo", "", "n1", std::chrono::milliseconds::max())), "CALL_INVALID no");
  EXPECT_EQ(Await(Begin("echo", "", "n1", std::chrono::milliseconds::min())), "MESSAGE_TIMEOUT no");
  EXPECT_EQ(Await(Begin("echo", "", "nobody")), "MEMBER_UNKNOWN no");
  EXPECT_EQ(Summary(sim_.cluster(0).CallAndWait("n1", "echo", "", 1s)), "MUST_NOT_BLOCK no");
  const auto handler = [](const Call&) {};
  EXPECT_EQ(ErrorCode(sim_.cluster(1).Serve("echo", handler).status()), "CALL_INVALID");
  EXPECT_EQ(ErrorCode(sim_.cluster(1).Serve("", handler).status()), "CALL_INVALID");
  EXPECT_EQ(ErrorCode(sim_.cluster(1).Serve("null", nullptr).status()), "CALL_INVALID");
}

TEST_F(SimCallsTest, AHandlersErrorArrivesAtOnce) {
  Start();
  Serve(1, "fail", [](const Call& call) { call.Reply(absl::NotFoundError("no such user")); });
  Serve(1, "drop", [](const Call&) {});
  Serve(1, "throw", [this](const Call& call) {
    kept_.push_back(call);
    throw std::runtime_error("secret");
  });
  const Result failed = Begin("fail");
  EXPECT_EQ(Await(failed), "MESSAGE_FAILED yes");
  EXPECT_TRUE(absl::IsNotFound(failed->value().payload.status()));
  EXPECT_EQ(failed->value().payload.status().message(), "no such user");
  EXPECT_EQ(Await(Begin("drop")), "MESSAGE_FAILED yes");
  const Result thrown = Begin("throw");
  EXPECT_EQ(Await(thrown), "MESSAGE_FAILED yes");
  EXPECT_FALSE(Describe(thrown->value().payload.status()).contains("secret"));
  EXPECT_TRUE(sim_.Report().contains("secret"));

  const Result deferred = Begin("later");
  EXPECT_EQ(Await(deferred), "open");
  kept_.clear();
  EXPECT_EQ(Await(deferred), "MESSAGE_FAILED yes");
}

TEST_F(SimCallsTest, CallAllGivesOneResultForEachLiveMember) {
  Start();
  Serve(0, "echo", [](const Call& call) { call.Reply("from " + call.member()); });
  const auto ask = [&] {
    std::vector<std::string> lines;
    sim_.cluster(0).CallAll("echo", "", 2s, [&](const std::vector<MemberReply>& replies) {
      for (const MemberReply& reply : replies) lines.push_back(reply.member + ":" + Summary(reply));
    });
    sim_.RunFor(3s);
    return lines;
  };
  EXPECT_THAT(ask(), ::testing::ElementsAre("n0:from n0", "n1:", "n2:MESSAGE_REFUSED no"));
  sim_.Crash(2);
  sim_.RunFor(sim_.DetectionBound());
  serving_.clear();
  EXPECT_THAT(ask(), ::testing::ElementsAre("n0:MESSAGE_REFUSED no", "n1:MESSAGE_REFUSED no"));
}

TEST_F(SimCallsTest, AThousandCallsOvertakeDeferredOnes) {
  Start();
  std::vector<Result> deferred;
  for (size_t i = 0; i < 2 * bus::kWindowMessages; ++i) deferred.push_back(Begin("later"));
  for (int i = 0; i < 1'000; ++i) {
    ASSERT_EQ(Await(Begin("echo", std::to_string(i)), 100ms), std::to_string(i));
  }
  sim_.BreakStreams(0);
  sim_.RunFor(2min);
  ASSERT_EQ(kept_.size(), deferred.size());
  for (size_t i = 0; i < kept_.size(); ++i) kept_[i].Reply(std::to_string(i));
  sim_.BreakStreams(1);
  for (size_t i = 0; i < kept_.size(); ++i) EXPECT_EQ(Await(deferred[i]), std::to_string(i));
}

TEST_F(SimCallsTest, OpenCallsAreLimitedAndDelayNoMessage) {
  Start();
  std::stop_source stop;
  const Result first = Begin("later", "", "n1", 5min, stop.get_token());
  for (size_t i = 1; i < bus::kOpenCallsMax; ++i) Begin("later");
  EXPECT_EQ(Await(Begin("echo")), "MESSAGES_EXHAUSTED no");
  EXPECT_EQ(Await(Begin("echo", "", "n2")), "MESSAGE_REFUSED no");
  sim_.OnMessage(1, [](const ReceivedMessage&) {});
  std::optional<absl::Status> sent;
  ASSERT_TRUE(sim_.SendAsync(0, "n1", "x", 1s, [&](absl::Status s) { sent = std::move(s); }).ok());
  sim_.RunFor(1s);
  EXPECT_EQ(sent, absl::OkStatus());

  stop.request_stop();
  EXPECT_EQ(Await(Begin("echo", "room")), "room");
  kept_.front().Reply("late");
  EXPECT_EQ(Await(first), "open");
}

TEST_F(SimCallsTest, ACallThatIsCancelledInTheQueueIsNotSent) {
  Start();
  std::stop_source stop;
  const Result cancelled = Begin("later", "", "n1", 5min, stop.get_token());  // it must dial first
  stop.request_stop();
  EXPECT_EQ(Await(cancelled), "open");
  EXPECT_EQ(Await(Begin("later", "", "n1", 5min, stop.get_token())), "open");
  EXPECT_TRUE(kept_.empty());
}

TEST_F(SimCallsTest, ADroppedReplySaysThatTheHandlerRan) {
  Start();
  const std::vector<Result> results = {Begin("later"), Begin("later"), Begin("later")};
  sim_.RunFor(1s);
  sim_.BreakStreams(1);
  for (const Call& call : kept_) call.Reply(std::string(kMiB, 'x'));
  EXPECT_EQ(Await(results[0]), "MESSAGE_FAILED yes");
  EXPECT_TRUE(absl::IsResourceExhausted(results[0]->value().payload.status()));
  EXPECT_EQ(Await(results[1]).size(), kMiB);
  EXPECT_EQ(Await(results[2]).size(), kMiB);
}

TEST_F(SimCallsTest, ACallEndsAtItsTimeoutOrWithItsMember) {
  Start();
  const Result timed = Begin("later", "", "n1", 3s);
  EXPECT_EQ(Await(timed, 2'900ms), "open");
  EXPECT_EQ(Await(timed, 200ms), "MESSAGE_TIMEOUT maybe");
  const std::vector<std::function<void()>> ends = {[&] { sim_.Restart(1); }, [&] { sim_.Leave(1); },
                                                   [&] { sim_.Crash(1); }};
  for (const auto& end : ends) {
    sim_.Restart(1);
    sim_.RunFor(10s);
    Serve(1, "later", [this](Call call) { kept_.push_back(std::move(call)); });
    const Result result = Begin("later");
    ASSERT_EQ(Await(result), "open");
    end();
    EXPECT_EQ(Await(result, 20s), "MESSAGE_UNCONFIRMED maybe");
  }
  EXPECT_EQ(Await(Begin("later")), "MEMBER_UNREACHABLE no");
}

TEST_F(SimCallsTest, ALeaveEndsTheCallersOpenCalls) {
  Start();
  const Result open = Begin("later");
  sim_.Leave(0);
  EXPECT_EQ(Await(open, 6s), "MESSAGE_TIMEOUT maybe");
  sim_.RunFor(10s);
  EXPECT_EQ(Await(Begin("echo")), "NODE_NOT_READY no");
}

TEST_F(SimCallsTest, ALimitedCallerNeedsItsRuleAndTheHandlersConsent) {
  GroupRules rules;
  rules.Set("workers", GroupRule::ParseKnownItems("message:n1"));
  sim_.SetGroup(0, {"workers"});
  for (const uint32_t node : {1U, 2U}) sim_.SetRules(node, rules);  // n0 ignores its limit
  Start();
  const auto tell = [](const Call& call) { call.Reply(call.is_limited() ? "limited" : "free"); };
  for (const uint32_t node : {0U, 1U, 2U}) Serve(node, "open", tell, {.admits_limited = true});
  EXPECT_EQ(Await(Begin("echo")), "NOT_PERMITTED no");
  EXPECT_EQ(Await(Begin("open")), "limited");
  EXPECT_EQ(Await(Begin("open", "", "n2")), "NOT_PERMITTED no");

  std::vector<bool> are_limited;
  sim_.cluster(1).CallAll("open", "", 1s, [&](const std::vector<MemberReply>& replies) {
    for (const MemberReply& reply : replies) {
      EXPECT_EQ(Summary(reply), "free");
      are_limited.push_back(reply.is_limited);
    }
  });
  sim_.RunFor(1s);
  EXPECT_THAT(are_limited, ::testing::ElementsAre(true, false, false));
}

TEST_F(SimCallsTest, ATimerRunsOnceUnlessItIsCancelledOrItsProcessEnds) {
  Start();
  std::vector<std::string> runs;
  std::stop_source stop;
  sim_.cluster(0).After(2s, [&] { runs.emplace_back("plain"); });
  sim_.cluster(0).After(2s, [&] { runs.emplace_back("cancelled"); }, stop.get_token());
  sim_.cluster(1).After(1s, [&] { runs.emplace_back("paused"); });
  sim_.cluster(2).After(1s, [&] { runs.emplace_back("crashed"); });
  sim_.Pause(1);
  sim_.Restart(2);
  sim_.RunFor(1'999ms);
  EXPECT_TRUE(runs.empty());
  stop.request_stop();
  sim_.RunFor(2ms);
  sim_.Resume(1);
  sim_.RunFor(10s);
  EXPECT_THAT(runs, ::testing::ElementsAre("plain", "paused"));
}

// The two sides of a healed partition do not see each other return at the same moment.
TEST(SimCallsAfterPartitionTest, AReplyReachesACallerThatIsStillListedAsDead) {
  int from_the_dead = 0;
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    testing::SimCluster sim({.nodes = 3, .seed = seed, .protocol = ProtocolOptions::Lan()});
    std::vector<std::unique_ptr<Cluster::Subscription>> subscriptions;
    int open = 0;
    sim.StartAll();
    for (const uint32_t node : {0U, 1U, 2U}) {
      Cluster& cluster = sim.cluster(node);
      const auto serve = [&](const Call& call) {
        from_the_dead += cluster.View()->Find(call.member())->state == MemberState::kDead;
        call.Reply("copy");
      };
      subscriptions.push_back(cluster.Serve("copy", serve).value());
      subscriptions.push_back(cluster.Watch([&](const WatchItem& item) {
        const auto* event = std::get_if<Event>(&item.body);
        if (event == nullptr || event->kind != EventKind::kReturned) return;
        ++open;
        cluster.Call(event->member, "copy", "", 5s,
                     [&](const MemberReply& reply) { open -= Summary(reply) == "copy"; });
      }));
    }
    sim.RunFor(10s);
    sim.Partition({{0, 1}, {2}});
    sim.RunFor(30s);
    sim.Heal();
    sim.RunFor(40s);
    EXPECT_EQ(open, 0) << sim.Report();
  }
  EXPECT_GT(from_the_dead, 0);
}

// ---- random faults ------------------------------------------------------------------------------

// What all processes of one run have done. A call's payload is its number.
struct CallLedger {
  std::map<std::pair<std::string, std::string>, int> runs;  // by payload and member
  std::set<std::pair<std::string, std::string>> denied;     // their results said "did not run"
  uint64_t next = 0;
  uint64_t replies = 0;
};

class RandomCaller {
 public:
  RandomCaller(Cluster& cluster, CallLedger& ledger)
      : cluster_(cluster),
        ledger_(ledger),
        serving_(cluster.Serve("work", [this](const Call& call) { Handle(call); }).value()) {}
  ~RandomCaller() { stop_.request_stop(); }

  // Without `member`, it calls all.
  void Ask(const std::optional<std::string>& member, std::chrono::milliseconds timeout) {
    const std::string payload = std::to_string(++ledger_.next);
    open_.insert(payload);
    const auto done = [this, payload](const std::vector<MemberReply>& replies) {
      EXPECT_EQ(open_.erase(payload), 1U) << "a call ended twice";
      for (const MemberReply& reply : replies) Check(payload, reply);
    };
    if (!member) return cluster_.CallAll("work", payload, timeout, done, stop_.get_token());
    cluster_.Call(
        *member, "work", payload, timeout, [done](const MemberReply& reply) { done({reply}); },
        stop_.get_token());
  }
  bool has_open_calls() const { return !open_.empty(); }

 private:
  void Handle(const Call& call) {
    const std::pair key(call.payload(), cluster_.name());
    EXPECT_EQ(++ledger_.runs[key], 1) << "a handler ran twice";
    EXPECT_FALSE(ledger_.denied.contains(key)) << "a handler ran after its caller was told no";
    const auto reply = [call, name = cluster_.name()] { call.Reply(call.payload() + name); };
    const uint64_t number = std::stoull(call.payload());
    if (number % 3 == 0) return cluster_.After(number % 50 * 300ms, reply, stop_.get_token());
    if (number % 17 != 0) reply();
  }

  void Check(const std::string& payload, const MemberReply& reply) {
    const std::pair key(payload, reply.member);
    if (reply.ran != Ran::kMaybe) {
      EXPECT_EQ(ledger_.runs.contains(key), reply.ran == Ran::kYes) << Summary(reply);
    }
    if (reply.ran == Ran::kNo) ledger_.denied.insert(key);
    if (!reply.payload.ok()) return;
    EXPECT_EQ(*reply.payload, payload + reply.member);
    ++ledger_.replies;
  }

  Cluster& cluster_;
  CallLedger& ledger_;
  std::stop_source stop_;
  std::set<std::string> open_;
  std::unique_ptr<Cluster::Subscription> serving_;
};

void CallThroughChaos(uint64_t seed) {
  CallLedger ledger;
  testing::SimCluster sim(
      {.nodes = 4, .seed = seed, .bus = {.write_bytes = 16, .reply_bytes = 64}});
  testing::Chaos<RandomCaller> chaos(
      sim, [&](Cluster& cluster) { return std::make_unique<RandomCaller>(cluster, ledger); },
      {.set_voters = false});
  ASSERT_TRUE(chaos.Run([&](RandomCaller& caller, uint32_t node) {
    const std::chrono::milliseconds timeout(chaos.Random(20'000));
    const auto member = static_cast<uint32_t>(chaos.Random(5));
    for (uint64_t count = chaos.Random(20) == 0 ? 40 : 1; count > 0; --count) {
      caller.Ask(member < 4 ? std::optional(sim.Name(member)) : std::nullopt, timeout);
    }
    // A key rotation closes the streams, here with requests or replies on their way.
    if (chaos.Random(8) == 0)
      sim.After(chaos.Random(3'000) * 1us, [&sim, node] { sim.BreakStreams(node); });
  })) << sim.Report();
  EXPECT_TRUE(chaos.RunUntilAll([](RandomCaller& caller) { return !caller.has_open_calls(); }, 21s))
      << sim.Report();
  EXPECT_GT(ledger.replies, 0U);
}

TEST(SimCallsChaosTest, EachCallEndsOnceRunsAtMostOnceAndGetsItsOwnReply) {
  const SeedRange seeds = SeedsFromEnvironment(20);
  for (uint64_t seed = seeds.first; seed < seeds.end() && !HasFailure(); ++seed) {
    SCOPED_TRACE(absl::StrCat("SIM_SEED=", seed));
    CallThroughChaos(seed);
  }
}

}  // namespace
}  // namespace sotto
