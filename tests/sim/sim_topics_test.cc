// The rules of topics, one at a time, in virtual time.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/testing/sim_cluster_bus.h"
#include "sotto/coded_error.h"
#include "sotto/sim_cluster.h"

namespace sotto {
namespace {

using namespace std::chrono_literals;
using Lines = std::vector<std::string>;

class SimTopicsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    cluster_.StartAll();
    ASSERT_TRUE(cluster_.RunUntil([&] { return cluster_.Agreed(); }, 30s));
  }

  std::unique_ptr<TopicSubscription> Subscribe(uint32_t node, SubscribeOptions options = {}) {
    auto subscription = cluster_.topics(node).Subscribe("t", nullptr, std::move(options)).value();
    cluster_.RunFor(100ms);
    EXPECT_EQ(Lines{"ready"}, Read(*subscription));
    return subscription;
  }

  absl::Status Publish(uint32_t node, const std::string& payload) {
    return cluster_.topics(node).Publish("t", payload, 0ms);
  }

  // Publishes on n0 until it gets back-pressure, and returns how many messages were accepted.
  size_t Fill() {
    size_t count = 0;
    while (Publish(0, std::string(100, 'x')).ok()) ++count;
    return count;
  }

  static Lines Read(TopicSubscription& subscription) {
    Lines lines;
    const TopicItems taken = subscription.Take(0ms).value();
    for (const TopicItem& item : taken.items) {
      const std::string from(item.from);
      const std::string text(item.kind == TopicItem::kGap ? ToString(item.reason) : item.payload);
      lines.push_back(item.kind == TopicItem::kReady ? "ready" : absl::StrCat(from, ":", text));
    }
    return lines;
  }

  testing::SimCluster cluster_{
      {.nodes = 3, .bus = {.queue_bytes = 4'096, .batch_bytes = 256, .subscriber_bytes = 200'000}}};
};

TEST_F(SimTopicsTest, AMessageGoesOnlyToSubscribers) {
  auto remote = Subscribe(1);
  const auto own = Subscribe(0);
  const auto others_only = Subscribe(0, {.include_own = false});
  EXPECT_EQ((Lines{"n0", "n1"}), cluster_.topics(0).Subscribers("t"));
  ASSERT_TRUE(Publish(0, "x").ok());
  EXPECT_EQ("MESSAGE_TIMEOUT", ErrorCode(cluster_.topics(0).Flush(0ms)));
  cluster_.RunFor(100ms);
  EXPECT_TRUE(cluster_.topics(0).Flush(0ms).ok());
  EXPECT_EQ(Lines{"n0:x"}, Read(*remote));
  EXPECT_EQ(Lines{"n0:x"}, Read(*own));
  EXPECT_EQ(Lines{}, Read(*others_only));
  remote.reset();
  cluster_.RunFor(100ms);
  ASSERT_TRUE(Publish(0, "y").ok());
  EXPECT_EQ(0u, cluster_.topics(0).Stats().queued_bytes);
}

class FarTopicsTest : public SimTopicsTest {
 protected:
  // n1 is far from the others, and subscribes.
  void SetUp() override {
    for (const uint32_t other : {0u, 2u}) cluster_.SetRoundTrip(1, other, 600ms);
    SimTopicsTest::SetUp();
    cluster_.RunFor(30s);
    far_ = cluster_.topics(1).Subscribe("t", nullptr).value();
    cluster_.RunFor(4s);
    ASSERT_EQ(Lines{"ready"}, Read(*far_));
  }

  std::unique_ptr<TopicSubscription> far_;
};

TEST_F(FarTopicsTest, ABurstWaitsForTheHandshake) {
  size_t count = 0;
  for (int i = 0; i < 10'000; ++i) {
    count += Publish(0, std::string(100, 'x')).ok() ? 1 : 0;
    if (i == 5'000) cluster_.BreakStreams(0);
    cluster_.RunFor(1ms);
  }
  cluster_.RunFor(3s);
  EXPECT_GT(count, 100u);
  EXPECT_EQ(Lines(count, "n0:" + std::string(100, 'x')), Read(*far_));
}

TEST_F(FarTopicsTest, AMessageAfterAnIdleMinuteTakesHalfARoundTrip) {
  for (int i = 0; i < 6; ++i) {
    cluster_.RunFor(60s);
    ASSERT_TRUE(Publish(0, "x").ok());
    cluster_.RunFor(310ms);
    EXPECT_EQ(Lines{"n0:x"}, Read(*far_));
    if (i > 0) cluster_.BreakStreams(1);
  }
}

TEST_F(FarTopicsTest, ANearFrozenSubscriberStillCostsHalfASecond) {
  far_.reset();
  const auto near = cluster_.topics(2).Subscribe("t", nullptr).value();
  cluster_.RunFor(10s);
  cluster_.Pause(2);
  Fill();
  cluster_.RunFor(499ms);
  EXPECT_FALSE(Publish(0, "x").ok());
  cluster_.RunFor(1ms);
  EXPECT_TRUE(Publish(0, "x").ok());
}

TEST_F(SimTopicsTest, OnlyAMessageThatRacesWithTheSubscriptionIsAGap) {
  cluster_.RunFor(30s);  // a starting node would deliver the message
  ASSERT_TRUE(Publish(0, "long before").ok());
  cluster_.RunFor(1s);
  const auto subscription = cluster_.topics(1).Subscribe("t", nullptr).value();
  ASSERT_TRUE(Publish(2, "at once").ok());
  cluster_.RunFor(100ms);
  Lines lines = Read(*subscription);
  std::erase(lines, "ready");
  EXPECT_EQ(Lines{"n2:late_subscription"}, lines);
}

TEST_F(SimTopicsTest, ACutLinkIsReportedAndThenBridged) {
  const auto subscription = Subscribe(1);
  cluster_.Partition({{0}, {1}});
  ASSERT_TRUE(Publish(0, "x").ok());
  for (const auto wait : {8s, 12s}) {
    cluster_.RunFor(wait);
    EXPECT_EQ(Lines{"n0:sender_unreachable"}, Read(*subscription));
  }
  ASSERT_TRUE(Publish(0, "y").ok());
  cluster_.Heal();
  cluster_.RunFor(6s);
  EXPECT_EQ((Lines{"n0:x", "n0:y"}), Read(*subscription));
}

TEST_F(SimTopicsTest, TheLastMessageOfACrashedSenderIsAGap) {
  const auto subscription = Subscribe(1);
  cluster_.Partition({{0}, {1}});
  ASSERT_TRUE(Publish(0, "lost").ok());
  cluster_.Crash(0);
  cluster_.RunFor(cluster_.DetectionBound());
  EXPECT_EQ(Lines{"n0:sender_gone"}, Read(*subscription));
  cluster_.Heal();
  cluster_.Restart(0);
  cluster_.RunFor(10s);
  ASSERT_TRUE(Publish(0, "again").ok());
  cluster_.RunFor(100ms);
  EXPECT_EQ((Lines{"n0:sender_restarted", "n0:again"}), Read(*subscription));
}

TEST_F(SimTopicsTest, GapsNameTheMembersThatDoNotKnowOfANewSubscription) {
  cluster_.Partition({{0}, {1}});
  const auto first = cluster_.topics(1).Subscribe("t", nullptr).value();
  cluster_.RunFor(2s);
  EXPECT_EQ((Lines{"n0:late_subscription", "ready"}), Read(*first));
  cluster_.Crash(0);
  cluster_.RunFor(cluster_.DetectionBound());
  const auto second = cluster_.topics(1).Subscribe("t", nullptr).value();
  EXPECT_EQ((Lines{"n0:sender_gone", "ready"}), Read(*second));
}

TEST_F(SimTopicsTest, TheEndOfAPartitionIsAGapForEverySender) {
  auto subscription = Subscribe(1);
  for (const bool restarts : {false, true}) {
    cluster_.Partition({{1}, {0, 2}});
    if (restarts) {
      cluster_.Restart(1);
      subscription = Subscribe(1);
    }
    cluster_.RunFor(60s);
    Read(*subscription);
    cluster_.Heal();
    ASSERT_TRUE(cluster_.RunUntil([&] { return cluster_.Agreed(); }, 5min));
    cluster_.RunFor(100ms);
    EXPECT_GT(std::ranges::count(Read(*subscription), ":overflow"), 0) << restarts;
  }
}

TEST_F(SimTopicsTest, ABusyCallbackLetsOtherCallbacksRun) {
  cluster_.RunFor(30s);  // the batch would fill the small backlog of a starting node
  size_t busy = 0;
  size_t busy_before_other = 0;
  Topics& topics = cluster_.topics(0);
  const auto one = topics.Subscribe("t", [&](const TopicItem&) { ++busy; }).value();
  const auto two =
      topics.Subscribe("u", [&](const TopicItem&) { busy_before_other = busy; }).value();
  cluster_.RunFor(100ms);
  ASSERT_TRUE(topics.PublishBatch("t", std::vector<std::string_view>(1'000)).ok());
  ASSERT_TRUE(topics.Publish("u", "x", 0ms).ok());
  cluster_.RunFor(100ms);
  EXPECT_EQ(1'001u, busy);
  EXPECT_LT(busy_before_other, 200u);
}

TEST_F(SimTopicsTest, ASubscriptionOutlastsAFalseDeath) {
  const auto subscription = Subscribe(1);
  cluster_.Pause(1);
  cluster_.RunFor(10s);
  cluster_.Resume(1);
  ASSERT_TRUE(cluster_.RunUntil([&] { return cluster_.Agreed(); }, 60s));
  ASSERT_TRUE(Publish(0, "x").ok());
  cluster_.RunFor(1s);
  cluster_.RunFor(60s);
  EXPECT_EQ(Lines{"n0:x"}, Read(*subscription));
}

TEST_F(SimTopicsTest, AFullQueueGivesBackPressureAndThenRoom) {
  const auto subscription = Subscribe(1);
  const size_t count = Fill();
  EXPECT_EQ("MESSAGES_EXHAUSTED", ErrorCode(Publish(0, "x")));
  int calls = 0;
  cluster_.topics(0).WhenRoom("t", [&] { calls += Publish(0, "more").ok(); });
  cluster_.RunFor(100ms);
  EXPECT_EQ(1, calls);
  EXPECT_EQ(count + 1, Read(*subscription).size());
}

TEST_F(SimTopicsTest, AFrozenMemberStopsCountingAndGetsAGap) {
  const auto healthy = Subscribe(1);
  const auto frozen = Subscribe(2);
  cluster_.Pause(2);
  size_t count = Fill();
  cluster_.RunFor(500ms);
  for (int round = 0; round < 10; ++round) {
    const size_t accepted = Fill();
    EXPECT_GT(accepted, 10u);
    count += accepted;
    cluster_.RunFor(20ms);
  }
  EXPECT_LT(cluster_.topics(0).Stats().queued_bytes, 5'000u);
  EXPECT_EQ(count, Read(*healthy).size());
  cluster_.Resume(2);
  cluster_.RunFor(1s);
  const Lines lines = Read(*frozen);
  EXPECT_EQ(1, std::ranges::count(lines, "n0:overflow"));
}

TEST_F(SimTopicsTest, ASlowSubscriberGetsAGapAndItsNeighbourEverything) {
  int signals = 0;
  const auto slow = Subscribe(1, {.queue_bytes_max = 1, .on_available = [&] { ++signals; }});
  const auto fast = Subscribe(1);
  for (const char* payload : {"1", "2", "3"}) {
    ASSERT_TRUE(Publish(0, payload).ok());
    cluster_.RunFor(10ms);
  }
  EXPECT_EQ((Lines{":slow_subscriber", "n0:3"}), Read(*slow));
  EXPECT_EQ((Lines{"n0:1", "n0:2", "n0:3"}), Read(*fast));
  EXPECT_EQ(2, signals);  // for the ready notice and for the first message
}

TEST_F(SimTopicsTest, TheLongestQueueOverflowsAtTheSharedLimit) {
  const auto longest = Subscribe(1);
  const auto reading = Subscribe(1);
  // These share their messages, so they count once.
  std::vector<std::unique_ptr<TopicSubscription>> shorter(4);
  for (auto& one : shorter) one = cluster_.topics(1).Subscribe("u", nullptr).value();
  cluster_.RunFor(100ms);
  for (const auto& one : shorter) Read(*one);
  for (const uint32_t sender : {0u, 1u}) {
    for (const char topic : std::string("tttttttuuu")) {
      const std::string payload(20'000, 'x');
      ASSERT_TRUE(cluster_.topics(sender).Publish({&topic, 1}, payload, 0ms).ok());
      cluster_.RunFor(100ms);
      EXPECT_EQ(topic == 't' ? 1u : 0u, Read(*reading).size());
    }
    EXPECT_TRUE(Read(*longest) == Lines{":slow_subscriber"}) << sender;
    for (const auto& one : shorter) EXPECT_EQ(3u, Read(*one).size());
  }
}

TEST_F(SimTopicsTest, TheQueueEntriesOfManySubscriptionsCountTowardsTheSharedLimit) {
  std::vector<std::unique_ptr<TopicSubscription>> stalled(200);
  for (auto& one : stalled) one = cluster_.topics(0).Subscribe("t", nullptr).value();
  cluster_.RunFor(100ms);
  const uint64_t gaps = cluster_.topics(0).Stats().gaps;
  for (int i = 0; i < 30; ++i) ASSERT_TRUE(Publish(0, "x").ok());
  EXPECT_EQ(gaps, cluster_.topics(0).Stats().gaps);
  for (int i = 0; i < 70; ++i) ASSERT_TRUE(Publish(0, "x").ok());
  EXPECT_LT(gaps, cluster_.topics(0).Stats().gaps);
}

TEST_F(SimTopicsTest, ACallbackMayThrowOrEndItsSubscription) {
  Lines seen;
  std::unique_ptr<TopicSubscription> subscription;
  const auto callback = [&](const TopicItem& item) {
    if (item.kind == TopicItem::kGap) {
      seen.emplace_back(ToString(item.reason));
      throw std::runtime_error("again");
    }
    if (item.kind != TopicItem::kMessage) return;
    seen.emplace_back(item.payload);
    if (item.payload == "throw") throw std::runtime_error("callback");
    subscription.reset();
  };
  subscription = cluster_.topics(0).Subscribe("t", callback).value();
  const std::vector<std::string_view> payloads = {"throw", "end", "unseen"};
  ASSERT_TRUE(cluster_.topics(0).PublishBatch("t", payloads).ok());
  cluster_.RunFor(100ms);
  EXPECT_EQ((Lines{"throw", "callback_failed", "end"}), seen);
}

TEST_F(SimTopicsTest, InputPastALimitIsRefused) {
  Topics& topics = cluster_.topics(0);
  for (const std::string& name : Lines{"", "a b", "a.*", "_a", std::string(129, 'a')}) {
    EXPECT_EQ("TOPIC_INVALID", ErrorCode(topics.Publish(name, "x", 0ms)));
    EXPECT_EQ("TOPIC_INVALID", ErrorCode(topics.Subscribe(name, nullptr).status()));
  }
  const std::string largest(kTopicMessageBytesMax, 'x');
  EXPECT_EQ("MESSAGE_TOO_LARGE", ErrorCode(Publish(0, largest + "x")));
  using Views = std::vector<std::string_view>;
  EXPECT_EQ("MESSAGE_TOO_LARGE", ErrorCode(topics.PublishBatch("t", Views(5, largest))));
  EXPECT_EQ("MESSAGE_TOO_LARGE", ErrorCode(topics.PublishBatch("t", Views(65'537))));
  std::vector<std::unique_ptr<TopicSubscription>> held;
  while (held.size() < kTopicsMax) {
    held.push_back(topics.Subscribe(std::to_string(held.size()), nullptr).value());
  }
  EXPECT_EQ("TOPICS_EXHAUSTED", ErrorCode(topics.Subscribe("t", nullptr).status()));
  EXPECT_TRUE(topics.Subscribe("0", nullptr).ok());
  cluster_.Leave(0);
  EXPECT_EQ("NODE_NOT_READY", ErrorCode(Publish(0, "x")));
}

TEST_F(SimTopicsTest, ASubscriptionThatDoesNotArriveCausesFurtherGaps) {
  cluster_.Partition({{0}, {1}});
  const auto subscription = cluster_.topics(1).Subscribe("t", nullptr).value();
  cluster_.RunFor(6s);
  EXPECT_EQ((Lines{"n0:late_subscription", "ready", "n0:sender_unreachable"}), Read(*subscription));
}

TEST_F(SimTopicsTest, AStartingNodeThatReachesNobodyCannotFlush) {
  cluster_.Partition({{0}, {1, 2}});
  cluster_.Restart(0);
  EXPECT_GT(Fill(), 10u);
  cluster_.RunFor(4s);
  EXPECT_TRUE(Publish(0, "the wait for room is bounded").ok());
  cluster_.RunFor(60s);
  EXPECT_EQ("MESSAGE_TIMEOUT", ErrorCode(cluster_.topics(0).Flush(0ms)));
}

TEST_F(SimTopicsTest, ALeaveDeliversWhatWasAcceptedAndEndsTheSubscriptions) {
  const auto own = Subscribe(0, {.include_own = false});
  const auto remote = Subscribe(1);
  const size_t count = Fill();
  cluster_.Leave(0);
  EXPECT_EQ("NODE_NOT_READY", ErrorCode(Publish(0, "late")));
  cluster_.RunFor(3s);
  const Lines lines = Read(*remote);
  EXPECT_EQ(count + 1, lines.size());
  EXPECT_EQ("n0:sender_gone", lines.back());
  EXPECT_EQ(Lines{":not_member"}, Read(*own));
  EXPECT_TRUE(absl::IsCancelled(own->Take(0ms).status()));
  EXPECT_EQ("NODE_NOT_READY", ErrorCode(cluster_.topics(0).Subscribe("t", nullptr).status()));
}

// n0 has called Finish(), and n1 subscribes.
class FinishedTopicsTest : public SimTopicsTest {
 protected:
  void SetUp() override {
    SimTopicsTest::SetUp();
    subscription_ = Subscribe(1);
    cluster_.RunFor(15s);
    cluster_.topics(0).Finish();
  }

  Lines ReadLater() {
    cluster_.RunFor(30s);
    return Read(*subscription_);
  }

  bool HasLeft() const { return cluster_.StateAt(0, "n0") == MemberState::kLeft; }

  std::unique_ptr<TopicSubscription> subscription_;
};

TEST_F(FinishedTopicsTest, ALeaveIsNoGap) {
  cluster_.Leave(0);
  cluster_.Leave(0);
  EXPECT_EQ(Lines{}, ReadLater());
  EXPECT_EQ(MemberState::kLeft, cluster_.StateAt(1, "n0"));
}

TEST_F(FinishedTopicsTest, ALeaveDeliversAFullQueueWithoutAGap) {
  const size_t count = Fill();
  cluster_.topics(0).Finish();
  cluster_.Leave(0);
  EXPECT_EQ(Lines(count, "n0:" + std::string(100, 'x')), ReadLater());
}

TEST_F(FinishedTopicsTest, AJobCanFinishBeforeItKnowsTheSubscribers) {
  cluster_.Restart(0);
  ASSERT_TRUE(Publish(0, "x").ok());
  cluster_.topics(0).Finish();
  cluster_.Leave(0);
  EXPECT_EQ((Lines{"n0:sender_restarted", "n0:x"}), ReadLater());
}

TEST_F(FinishedTopicsTest, ALaterPublishCancelsThePromise) {
  ASSERT_TRUE(Publish(0, "x").ok());
  cluster_.Leave(0);
  cluster_.topics(0).Finish();  // too late
  EXPECT_EQ((Lines{"n0:x", "n0:sender_gone"}), ReadLater());
}

TEST_F(FinishedTopicsTest, ARefusedPublishRevokesTheMark) {
  cluster_.Leave(0);
  EXPECT_EQ("NODE_NOT_READY", ErrorCode(Publish(0, "x")));
  EXPECT_EQ(Lines{"n0:sender_gone"}, ReadLater());
}

TEST_F(FinishedTopicsTest, ARevocationCanFollowTheAnnouncement) {
  cluster_.Leave(0);
  while (cluster_.StateAt(1, "n0") != MemberState::kLeft) cluster_.RunFor(100us);
  EXPECT_FALSE(Publish(0, "x").ok());
  EXPECT_EQ(Lines{"n0:sender_gone"}, ReadLater());
}

TEST_F(FinishedTopicsTest, GossipReplacesARevocationThatIsStuck) {
  const auto slow = Subscribe(2);
  cluster_.Pause(2);
  cluster_.Leave(0);
  cluster_.RunFor(100ms);
  cluster_.Partition({{0}, {1}});
  EXPECT_FALSE(Publish(0, "x").ok());
  cluster_.Resume(2);
  EXPECT_EQ(Lines{"n0:sender_unreachable"}, ReadLater());
}

TEST_F(FinishedTopicsTest, ACrashAfterTheMarkIsAGap) {
  const auto slow = Subscribe(2);
  cluster_.Pause(2);
  cluster_.Leave(0);
  cluster_.RunFor(100ms);
  cluster_.Crash(0);
  cluster_.Resume(2);
  EXPECT_EQ(Lines{"n0:sender_gone"}, ReadLater());
}

TEST_F(FinishedTopicsTest, AnUndeliveredMessageIsAGapAndAddsNoWait) {
  cluster_.Partition({{0}, {1}});
  ASSERT_TRUE(Publish(0, "lost").ok());
  cluster_.topics(0).Finish();
  cluster_.Leave(0);
  cluster_.RunFor(2'001ms);
  EXPECT_TRUE(HasLeft());
  EXPECT_EQ(Lines{"n0:sender_gone"}, ReadLater());
}

TEST_F(FinishedTopicsTest, AFrozenSubscriberDelaysTheLeaveBy400Milliseconds) {
  cluster_.Pause(1);
  cluster_.Leave(0);
  cluster_.RunFor(399ms);
  EXPECT_FALSE(HasLeft());
  cluster_.RunFor(2ms);
  EXPECT_TRUE(HasLeft());
}

// For the inputs that SimCluster cannot give. The drivers get only the events that a test passes.
class BusInputsTest : public SimTopicsTest {
 protected:
  void SetUp() override {
    world_.StartAll();
    world_.RunFor(Duration::Seconds(30));
    for (const uint32_t node : {0u, 1u, 2u}) bus_.Start(node);
    subscription_ = bus_.At(1).Subscribe("t", nullptr, {}).value();
    other_ = bus_.At(2).Subscribe("t", nullptr, {}).value();
    world_.RunFor(Duration::Seconds(20));
    Read(*subscription_);
  }

  Lines ReadAfter(EventKind kind) {
    Event event;
    event.kind = kind;
    bus_.At(1).OnEvent(event);
    world_.RunFor(Duration::Millis(100));
    return Read(*subscription_);
  }

  sim::World world_{sim::WorldOptions{.nodes = 3}};
  testing::SimBus bus_{world_, bus::Limits{}};
  std::unique_ptr<TopicSubscription> subscription_, other_;
};

TEST_F(BusInputsTest, AFrozenSubscriberLeavesTimeForTheMarksOfTheOthers) {
  world_.Pause(2);
  ASSERT_TRUE(bus_.At(0).Publish("t", "x", 0ms).ok());
  bus_.At(0).Finish();
  bus_.At(0).BeginLeave(1s, [this](const absl::Status&) {
    bus_.BreakStreams(0);  // a mark that is still on its way comes too late
    world_.After(Duration(), [this] {
      bus_.Stop(0);
      world_.Leave(0);
    });
  });
  world_.RunFor(Duration::Seconds(2));
  ASSERT_EQ(MemberState::kLeft, world_.StateAt(1, world_.name(0)));
  EXPECT_EQ(Lines{world_.name(0) + ":x"}, ReadAfter(EventKind::kLeft));
}

TEST_F(BusInputsTest, OnlyTheEndOfIsolationOrMinorityIsAGap) {
  EXPECT_EQ(Lines{}, ReadAfter(EventKind::kSendsRefused));
  EXPECT_EQ(Lines{}, ReadAfter(EventKind::kReconnected));
  for (const EventKind kind : {EventKind::kIsolated, EventKind::kMinority}) {
    EXPECT_EQ(Lines{}, ReadAfter(kind));
    EXPECT_EQ(Lines{":overflow"}, ReadAfter(EventKind::kReconnected));
    EXPECT_EQ(Lines{}, ReadAfter(EventKind::kReconnected));
  }
}

class ClientLossTest : public BusInputsTest {
 protected:
  Lines Gap() const { return {world_.name(0) + ":late_subscription"}; }

  std::unique_ptr<TopicSubscription> Open(uint32_t node, std::string_view topic,
                                          SubscribeOptions options = {}) {
    auto subscription = bus_.At(node).Subscribe(topic, nullptr, std::move(options)).value();
    world_.RunFor(Duration::Seconds(2));
    Read(*subscription);
    return subscription;
  }

  void Leave() {
    bus_.At(0).BeginLeave(
        1s, [this](const absl::Status&) { world_.After(Duration(), [this] { world_.Leave(0); }); });
    world_.RunFor(Duration::Seconds(3));
  }
};

TEST_F(ClientLossTest, ReachesOnlyTheSubscriptionsThatWouldHaveGotTheMessages) {
  const auto own = Open(0, "t");
  const auto others_only = Open(0, "t", {.include_own = false});
  const auto prefix = Open(1, "t", {.prefix = true});
  const auto unrelated = Open(1, "u");
  const auto own_unrelated = Open(0, "u");
  for (const std::string_view topic : {"t", ""}) {
    bus_.At(0).ReportLoss(topic);
    world_.RunFor(Duration::Seconds(1));
    for (auto* affected : {subscription_.get(), own.get(), prefix.get()}) {
      EXPECT_EQ(Gap(), Read(*affected));
    }
    EXPECT_EQ(topic.empty() ? Gap() : Lines{}, Read(*unrelated));
    EXPECT_EQ(topic.empty() ? Gap() : Lines{}, Read(*own_unrelated));
    EXPECT_EQ(Lines{}, Read(*others_only));
  }
  EXPECT_EQ(0u, bus_.At(0).Stats().published);
  const auto later = bus_.At(1).Subscribe("v", nullptr, {}).value();
  world_.RunFor(Duration::Seconds(2));
  EXPECT_EQ(Lines{"ready"}, Read(*later));
}

TEST_F(ClientLossTest, ReachesASubscriptionThatThePublisherDoesNotKnowYet) {
  for (const std::string_view topic : {"u", ""}) {
    const auto fresh = bus_.At(1).Subscribe(topic.empty() ? "v" : topic, nullptr, {}).value();
    bus_.At(0).ReportLoss(topic);
    world_.RunFor(Duration::Seconds(2));
    EXPECT_EQ(1, std::ranges::count(Read(*fresh), Gap().front())) << topic;
  }
}

TEST_F(ClientLossTest, CancelsFinishAndPrecedesALaterEndMark) {
  bus_.At(0).Finish();
  EXPECT_TRUE(bus_.At(0).IsFinished());
  bus_.At(0).ReportLoss("t");
  EXPECT_FALSE(bus_.At(0).IsFinished());
  bus_.At(0).Finish();
  Leave();
  EXPECT_EQ(Gap(), ReadAfter(EventKind::kLeft));
}

TEST_F(ClientLossTest, ACancelledFinishMakesTheLeaveAGap) {
  bus_.At(0).Finish();
  bus_.At(0).BlockFinish(true);
  bus_.At(0).Finish();
  bus_.At(0).BlockFinish(false);
  Leave();
  EXPECT_EQ(Lines{world_.name(0) + ":sender_gone"}, ReadAfter(EventKind::kLeft));
  bus_.At(0).Finish();
  EXPECT_FALSE(bus_.At(0).IsFinished());
}

class SimLeaveTest : public SimTopicsTest {
 protected:
  // n0 leaves. The result is the code of the leave's status.
  std::string Leave() {
    std::optional<absl::Status> result;
    cluster_.Leave(0, [&](const absl::Status& status) { result = status; });
    EXPECT_TRUE(cluster_.RunUntil([&] { return result.has_value(); }, 10s));
    return result ? ErrorCode(*result) : "unfinished";
  }

  void RestartBehindACut() {
    cluster_.Partition({{0}, {1, 2}});
    cluster_.Restart(0);
  }
};

TEST_F(SimLeaveTest, APublisherThatMetNobodyFailsAndStillLeaves) {
  RestartBehindACut();
  ASSERT_TRUE(Publish(0, "x").ok());
  cluster_.topics(0).Finish();
  EXPECT_EQ("MESSAGE_TIMEOUT", Leave());
  EXPECT_TRUE(cluster_.RunUntil([&] { return cluster_.View(0)->standing.left; }, 5s));
}

TEST_F(SimLeaveTest, ANodeThatPublishedNothingSucceeds) {
  RestartBehindACut();
  EXPECT_EQ("", Leave());
}

TEST_F(SimLeaveTest, ASlowSubscriberDoesNotFailIt) {
  const auto subscription = Subscribe(1);
  cluster_.RunFor(20s);
  cluster_.Pause(1);
  ASSERT_TRUE(Publish(0, "x").ok());
  EXPECT_EQ("", Leave());
}

TEST_F(SimLeaveTest, APublisherThatWasDeclaredDeadFails) {
  const auto subscription = Subscribe(1);
  cluster_.RunFor(20s);
  cluster_.Partition({{0}, {1, 2}});
  ASSERT_TRUE(cluster_.RunUntil([&] { return !IsLiving(*cluster_.StateAt(1, "n0")); }, 1min));
  ASSERT_TRUE(Publish(0, "x").ok());
  EXPECT_EQ("MESSAGE_TIMEOUT", Leave());
}

TEST_F(SimLeaveTest, AMessageThatTheVerdictCoversDoesNotFailIt) {
  const auto subscription = Subscribe(1);
  cluster_.RunFor(20s);
  cluster_.Partition({{0}, {1, 2}});
  ASSERT_TRUE(Publish(0, "x").ok());
  cluster_.RunFor(1min);
  EXPECT_EQ("", Leave());
  EXPECT_EQ(Lines{"n0:sender_gone"}, Read(*subscription));
}

TEST_F(SimLeaveTest, APublisherThatHasReturnedSucceeds) {
  const auto subscription = Subscribe(1);
  cluster_.RunFor(20s);
  cluster_.Pause(0);
  cluster_.RunFor(6s);
  cluster_.Resume(0);
  ASSERT_TRUE(Publish(0, "x").ok());
  EXPECT_EQ("", Leave());
}

TEST_F(SimLeaveTest, AnEarlierCrashDoesNotFailTheLastMember) {
  const auto subscription = Subscribe(1);
  cluster_.Crash(2);
  cluster_.RunFor(20s);
  ASSERT_TRUE(Publish(0, "x").ok());
  cluster_.Leave(1);
  cluster_.RunFor(5s);
  EXPECT_EQ("", Leave());
}

TEST_F(SimLeaveTest, TheLastMemberSucceeds) {
  cluster_.RunFor(20s);
  for (const uint32_t node : {1u, 2u}) cluster_.Leave(node);
  cluster_.RunFor(20s);
  ASSERT_TRUE(Publish(0, "x").ok());
  EXPECT_EQ("", Leave());
}

TEST_F(SimLeaveTest, WaitsForMessagesAndFailsTheRest) {
  for (const uint32_t node : {1u, 2u}) cluster_.OnMessage(node, [](const ReceivedMessage&) {});
  cluster_.Pause(2);
  Lines results;
  for (const std::string member : {"n1", "n2"}) {
    const auto done = [&, member](const absl::Status& status) {
      results.push_back(member + (status.ok() ? " delivered" : " failed"));
    };
    ASSERT_TRUE(cluster_.SendAsync(0, member, "x", 30s, done).ok());
  }
  EXPECT_EQ("", Leave());
  EXPECT_EQ((Lines{"n1 delivered", "n2 failed"}), results);
}

TEST_F(FarTopicsTest, AFinishedLeaveIsNoGap) {
  ASSERT_TRUE(Publish(0, "x").ok());
  cluster_.topics(0).Finish();
  cluster_.Leave(0);
  cluster_.RunFor(30s);
  EXPECT_EQ(Lines{"n0:x"}, Read(*far_));
}

TEST_F(SimTopicsTest, StateServicesAndEventsHoldAtAStartAndALeave) {
  Lines events;
  cluster_.OnEvent(1, [&](const WatchItem& item) {
    if (const auto* event = std::get_if<UserEvent>(&item.body)) events.push_back(event->name);
  });
  const auto visible_entries = [&] {
    const ClusterStateRef state = cluster_.State(1);
    size_t count = 0;
    for (const StateDocument* document : state->Documents()) {
      if (document->visible && document->entries) count += document->entries->size();
    }
    return count;
  };
  cluster_.Restart(2);
  ASSERT_TRUE(cluster_.UpdateState(2, {.set = {{"key", "value"}}}).ok());
  ASSERT_TRUE(cluster_.Offer(2, {.name = "web", .port = 80}).ok());
  while (!cluster_.SendEvent(2, "first", "")) cluster_.RunFor(100us);
  cluster_.RunFor(3s);
  EXPECT_EQ(2u, visible_entries());
  ASSERT_TRUE(cluster_.SendEvent(2, "last", ""));
  cluster_.Leave(2);
  EXPECT_FALSE(cluster_.SendEvent(2, "late", ""));
  EXPECT_EQ("NODE_NOT_READY", ErrorCode(cluster_.Offer(2, {.name = "late", .port = 80})));
  ASSERT_TRUE(cluster_.RunUntil([&] { return cluster_.View(2)->standing.left; }, 5s));
  cluster_.Crash(2);
  cluster_.RunFor(3s);
  EXPECT_EQ((Lines{"first", "last"}), events);
  EXPECT_EQ(0u, visible_entries());
}

TEST_F(SimTopicsTest, FlushFailsWhileALivingMemberHasNotToldItsSubscriptions) {
  cluster_.Partition({{0}, {1}});
  ASSERT_TRUE(Publish(0, "x").ok());
  cluster_.RunFor(20s);
  EXPECT_EQ("MESSAGE_TIMEOUT", ErrorCode(cluster_.topics(0).Flush(0ms)));
  cluster_.Heal();
  cluster_.RunFor(6s);
  EXPECT_TRUE(cluster_.topics(0).Flush(0ms).ok());
}

TEST_F(SimTopicsTest, OverlappingSubscriptionsEachGetAMessageOnce) {
  const auto exact = Subscribe(1);
  const auto prefix = Subscribe(1, {.prefix = true});
  const auto own = Subscribe(0, {.prefix = true});
  EXPECT_EQ((Lines{"n0", "n1"}), cluster_.topics(0).Subscribers("t/9"));
  const std::string longest(kTopicNameBytesMax, 't');
  for (const std::string& topic : Lines{"t/2", "t", "u", longest, "t"}) {
    ASSERT_TRUE(cluster_.topics(0).Publish(topic, topic, 0ms).ok());
  }
  cluster_.RunFor(100ms);
  const Lines all{"n0:t/2", "n0:t", "n0:" + longest, "n0:t"};
  EXPECT_EQ(all, Read(*prefix));
  EXPECT_EQ(all, Read(*own));
  EXPECT_EQ((Lines{"n0:t", "n0:t"}), Read(*exact));
  EXPECT_EQ(4u, cluster_.topics(1).Stats().received);
  EXPECT_EQ("TOPIC_INVALID", ErrorCode(cluster_.topics(1).Subscribe("t*", nullptr).status()));
}

TEST_F(SimTopicsTest, APublisherWithManyTopicsStillReportsALateSubscription) {
  cluster_.RunFor(30s);
  for (int i = 0; i < 5'000; ++i) {
    ASSERT_TRUE(cluster_.topics(0).Publish(absl::StrCat("u/", i), "", 0ms).ok());
  }
  cluster_.RunFor(500ms);
  const auto subscription = cluster_.topics(1).Subscribe("t", nullptr, {.prefix = true}).value();
  ASSERT_TRUE(cluster_.topics(0).Publish("t/1", "", 0ms).ok());
  cluster_.RunFor(100ms);
  Lines lines = Read(*subscription);
  std::erase(lines, "ready");
  EXPECT_EQ(Lines{"n0:late_subscription"}, lines);
}

TEST_F(SimTopicsTest, FlushFailsOnceAfterASubscriberDiedWithUnacknowledgedMessages) {
  const auto subscription = Subscribe(1);
  cluster_.Partition({{0, 2}, {1}});
  ASSERT_TRUE(Publish(0, "lost").ok());
  EXPECT_EQ("MESSAGE_TIMEOUT", ErrorCode(cluster_.topics(0).Flush(0ms)));
  cluster_.RunFor(cluster_.DetectionBound());
  const auto living = cluster_.topics(2).Subscribe("t", nullptr).value();
  cluster_.RunFor(2s);
  ASSERT_TRUE(Publish(0, "on its way").ok());
  EXPECT_EQ("MESSAGE_TIMEOUT", ErrorCode(cluster_.topics(0).Flush(0ms)));
  cluster_.RunFor(1s);
  EXPECT_EQ("MESSAGE_UNCONFIRMED", ErrorCode(cluster_.topics(0).Flush(0ms)));
  ASSERT_TRUE(Publish(0, "to a dead member").ok());
  cluster_.RunFor(1s);
  EXPECT_EQ(absl::OkStatus(), cluster_.topics(0).Flush(0ms));
}

TEST_F(SimTopicsTest, FlushIgnoresALeaveARestartAndADeathWithoutALoss) {
  const std::vector<std::function<void()>> ends = {[&] { cluster_.Leave(1); },
                                                   [&] { cluster_.Restart(1); },
                                                   [&] {
                                                     cluster_.RunFor(1s);
                                                     cluster_.Crash(1);
                                                   }};
  for (const auto& end : ends) {
    cluster_.Restart(1);
    cluster_.RunFor(10s);
    const auto subscription = Subscribe(1);
    ASSERT_TRUE(Publish(0, "x").ok());
    end();
    cluster_.RunFor(cluster_.DetectionBound());
    EXPECT_EQ(absl::OkStatus(), cluster_.topics(0).Flush(0ms));
  }
}

TEST_F(SimTopicsTest, AProgramCanGiveItsSubscribersAGap) {
  const auto subscription = Subscribe(1);
  cluster_.cluster(0).topics().ReportLoss("t");
  cluster_.RunFor(100ms);
  EXPECT_EQ(Lines{"n0:late_subscription"}, Read(*subscription));
  const TopicStats stats = cluster_.topics(1).Stats();
  EXPECT_EQ(stats.gaps, 1U);
  EXPECT_EQ(stats.gaps_by_reason[std::to_underlying(GapReason::kLateSubscription)], 1U);
}

}  // namespace
}  // namespace sotto
