// Scripted sequences for the bus machine that random runs rarely reach.
#include "gossip/protocol/bus/machine.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace sotto::bus {
namespace {

Member Living(uint8_t number) { return {"n" + std::to_string(number), {{number}}, true}; }

class BusMachineTest : public ::testing::Test {
 protected:
  template <typename Kind>
  std::vector<Kind> Step() {
    machine_.Step();
    std::vector<Kind> found;
    for (const Action& action : machine_.TakeActions()) {
      if (const auto* one = std::get_if<Kind>(&action)) found.push_back(*one);
    }
    return found;
  }

  void SetEach(const std::vector<Member>& members) {
    for (const Member& member : members) machine_.SetMember(member);
  }

  void AddSubscriber(const Member& member, const std::string& topic) {
    const StreamId stream = machine_.Accept(member.name, member.boot_id, 1).value().stream;
    machine_.OnFrame(stream, Interest{1, {topic}});
  }

  void Fill(const std::string& topic) {
    const std::string_view payload = "a message that is sent in its own batch";
    for (int i = 0; i < 100 && machine_.FindBlocker(topic) == nullptr; ++i) {
      machine_.Publish(topic, {&payload, 1});
    }
  }

  // Writes one batch and acknowledges it. False if there was none.
  bool PassOneBatch(StreamId stream) {
    std::vector<Frame> frames;
    machine_.Pull(stream, &frames);
    if (frames.empty()) return false;
    machine_.OnFrame(stream, Ack{std::get<BatchRef>(frames.back())->sequence + 1});
    return true;
  }

  Duration round_trip_;
  int round_trips_read_ = 0;  // a step reads one for each peer that it visits
  Machine machine_{{.queue_bytes = 4'096, .batch_bytes = 1, .write_bytes = 1},
                   [this](std::string_view) {
                     ++round_trips_read_;
                     return round_trip_;
                   }};
};

TEST_F(BusMachineTest, OnlyABoundedNumberOfFarSubscribersGetHeartbeats) {
  round_trip_ = Duration::Millis(80);
  std::vector<Member> members;
  for (uint8_t number = 1; number <= 100; ++number) members.push_back(Living(number));
  SetEach(members);
  for (const Member& member : members) {
    const StreamId stream = machine_.Accept(member.name, member.boot_id, 1).value().stream;
    machine_.OnFrame(stream, Interest{1, {"t"}});
    machine_.OnClosed(stream, "idle");
  }
  EXPECT_TRUE(Step<DialStream>().empty());
  const std::string_view payload = "x";
  machine_.Publish("t", {&payload, 1});
  for (int round = 0; round < 5; ++round) {
    for (const DialStream& dial : Step<DialStream>()) {
      machine_.OnOpened(dial.stream, 1);
      ASSERT_TRUE(PassOneBatch(dial.stream));
    }
  }
  for (int beat = 1; beat <= 10; ++beat) {
    machine_.At(Instant() + kIdleTimeout * beat);
    EXPECT_EQ(beat == 1 ? 100 - kKeptStreamsMax : 0, Step<CloseStream>().size());
    ASSERT_EQ(kKeptStreamsMax, machine_.writable().size());
    for (const StreamId stream : machine_.writable()) ASSERT_TRUE(PassOneBatch(stream));
  }
  round_trip_ = Duration::Millis(1);
  machine_.At(Instant() + kIdleTimeout * 11);
  EXPECT_EQ(kKeptStreamsMax, Step<CloseStream>().size());
}

TEST_F(BusMachineTest, AStreamWithAnUnansweredHeartbeatIsReplaced) {
  round_trip_ = Duration::Millis(80);
  machine_.SetMember(Living(1));
  AddSubscriber(Living(1), "t");
  const StreamId stream = Step<DialStream>().at(0).stream;
  machine_.OnOpened(stream, 1);
  std::vector<Frame> frames;
  for (int i = 0; i < 2; ++i) machine_.At(Instant() + kIdleTimeout).Pull(stream, &frames);
  EXPECT_EQ(1u, frames.size());
  machine_.At(machine_.Step());
  EXPECT_EQ(1u, Step<DialStream>().size());
}

TEST_F(BusMachineTest, AFarMemberIsSlowOnlyAfterTheSlowStart) {
  round_trip_ = Duration::Millis(600);
  SetEach({Living(1), Living(2)});
  AddSubscriber(Living(1), "t");
  Fill("t");
  const StreamId slow = Step<DialStream>().at(0).stream;
  machine_.OnOpened(slow, 1);
  AddSubscriber(Living(2), "t");
  const StreamId fast = Step<DialStream>().at(0).stream;
  machine_.OnOpened(fast, 1);
  for (int second = 1; second <= 20; ++second) {
    machine_.At(Instant() + Duration::Seconds(second));
    ASSERT_TRUE(PassOneBatch(slow));
    Fill("t");
    while (PassOneBatch(fast)) continue;
    EXPECT_EQ(second < 12, machine_.FindBlocker("t") != nullptr) << second;
  }
}

TEST_F(BusMachineTest, ATrickleOfMessagesDoesNotMakeAFarMemberSlow) {
  TopicLog log;
  std::vector<Frame> frames;
  for (Instant now; now < Instant() + Duration::Minutes(1); now += Duration::Millis(500)) {
    log.Append(now, "t", "x", 1);
    log.Pull(1, &frames);
    log.MeasurePace(now, Limits().queue_bytes, Duration::Millis(600));
    log.Acknowledge(now, log.next() - 1);
    ASSERT_FALSE(log.empty());
    ASSERT_FALSE(log.is_slow());
  }
}

TEST_F(BusMachineTest, SignsOfLifeWithoutProgressBlockForALimitedTime) {
  round_trip_ = Duration::Millis(100);
  machine_.SetMember(Living(1));
  AddSubscriber(Living(1), "t");
  Fill("t");
  const StreamId stream = Step<DialStream>().at(0).stream;
  machine_.OnOpened(stream, 1);
  for (int second = 1; second <= 10; ++second) {
    machine_.At(Instant() + Duration::Seconds(second));
    EXPECT_EQ(second < 5, machine_.FindBlocker("t") != nullptr) << second;
    machine_.OnFrame(stream, Ack{1});
  }
}

TEST_F(BusMachineTest, AStepVisitsOnlyTheMembersThatHaveChanged) {
  for (uint8_t number = 1; number <= 200; ++number) machine_.SetMember(Living(number));
  machine_.Step();
  round_trips_read_ = 0;
  machine_.Step();
  EXPECT_EQ(0, round_trips_read_);
  machine_.SetMember({"n7", Living(7).boot_id, /*is_living=*/false});
  machine_.RemoveMember("n8");
  machine_.Step();
  EXPECT_EQ(1, round_trips_read_);
  EXPECT_EQ(199U, machine_.Members().size());
}

TEST_F(BusMachineTest, MembersThatReturnTogetherCauseOneGap) {
  SetEach({Living(1), {"n2", {{2}}, /*is_living=*/false}, {"n3", {{3}}, /*is_living=*/false}});
  machine_.Subscribe("t");
  SetEach({Living(2), Living(3)});
  const std::vector<DeliverTopic> gaps = Step<DeliverTopic>();
  ASSERT_EQ(1U, gaps.size());
  EXPECT_EQ(GapReason::kOverflow, gaps[0].delivery->gap);
}

TEST_F(BusMachineTest, ANodePublishesAloneOnlyAmongDeadMembers) {
  const auto publishes_alone = [this] {
    const std::string_view payload = "x";
    machine_.Publish("t", {&payload, 1});
    return machine_.has_published_alone();
  };
  const Member dead{"n1", {{1}}, /*is_living=*/false};
  SetEach({dead, {"n2", {{2}}, false, false, /*has_left=*/true}});
  machine_.RemoveMember("n1");
  EXPECT_FALSE(publishes_alone());
  machine_.SetMember(dead);
  EXPECT_TRUE(publishes_alone());
  machine_.SetMember({"n1", {{3}}, /*is_living=*/true});
  EXPECT_FALSE(publishes_alone());
  machine_.SetMember({"n1", {{3}}, false, false, /*has_left=*/true});
  EXPECT_FALSE(publishes_alone());
}

TEST_F(BusMachineTest, AMemberCannotTakeOverTheProcessOfAnother) {
  SetEach({Living(1), {"n2", Living(1).boot_id, /*is_living=*/false}});
  machine_.RemoveMember("n2");
  ASSERT_EQ(1U, machine_.Members().size());
  EXPECT_TRUE(machine_.Members()[0].is_living);
}

TEST_F(BusMachineTest, OnlyARemovedSubscriberIsDialedWhenItReturns) {
  SetEach({Living(1), Living(2)});
  AddSubscriber(Living(1), "t");
  machine_.RemoveMember("n1");
  machine_.SetMember(Living(3));
  EXPECT_TRUE(Step<DialStream>().empty());
  // It dials first, but never gets the answer with the new session.
  machine_.OnClosed(machine_.Accept("n1", Living(1).boot_id, 1).value().stream, "reset");
  machine_.SetMember(Living(1));
  const std::vector<DialStream> dials = Step<DialStream>();
  ASSERT_EQ(1u, dials.size());
  EXPECT_EQ(Living(1).boot_id, dials[0].boot_id);
}

TEST_F(BusMachineTest, TheSubscribersOfATopicDoNotDependOnThePreviousLookup) {
  const std::vector<std::string> patterns = {"ab*", "a*", "ab", "abc*", "ab-", "b"};
  const std::vector<std::string> topics = {"ab", "a", "ax", "abx", "abcd", "ab-", "b", "bb", "ab"};
  for (uint8_t last = 0; last < 6; ++last) {
    AddSubscriber(Living(last), patterns[last]);
    for (const std::string& topic : topics) {
      std::vector<std::string> expected;
      for (uint8_t i = 0; i <= last; ++i) {
        if (PatternMatches(patterns[i], topic)) expected.push_back(Living(i).name);
      }
      for (const std::string& previous : topics) {
        machine_.Subscribers(previous);
        std::vector<std::string> found = machine_.Subscribers(topic);
        std::ranges::sort(found);
        EXPECT_EQ(expected, found) << topic << " after " << previous;
      }
    }
  }
  machine_.ForgetPeers();
  EXPECT_TRUE(machine_.Subscribers("ab").empty());
}

TEST_F(BusMachineTest, AnnouncingASubscriptionKeepsFewStreamsOpen) {
  std::vector<Member> members;
  for (uint8_t number = 1; number < 250; ++number) members.push_back(Living(number));
  SetEach(members);
  machine_.Subscribe("t");
  size_t opened = 0;
  size_t closed = 0;
  for (int round = 0; round < 20; ++round) {
    machine_.Step();
    for (const Action& action : machine_.TakeActions()) {
      closed += std::holds_alternative<CloseStream>(action) ? 1 : 0;
      const auto* dial = std::get_if<DialStream>(&action);
      if (dial == nullptr) continue;
      ++opened;
      machine_.OnOpened(dial->stream, 1);
      machine_.OnFrame(dial->stream, Ack{1, 1});
    }
  }
  EXPECT_EQ(members.size(), opened);
  EXPECT_LE(opened - closed, 128u);
}

TEST_F(BusMachineTest, ASlowMemberGivesBackPressureOnlyIfNobodyElseWaits) {
  SetEach({Living(1), Living(2)});
  AddSubscriber(Living(1), "t");
  Fill("t");
  const StreamId slow = Step<DialStream>().at(0).stream;
  machine_.OnOpened(slow, 1);
  Instant now;
  for (int i = 0; i < 10; ++i) {
    machine_.At(now += Duration::Millis(400));
    ASSERT_TRUE(PassOneBatch(slow));
    Fill("t");
    EXPECT_NE(nullptr, machine_.FindBlocker("t"));
  }
  AddSubscriber(Living(2), "t");
  EXPECT_EQ(nullptr, machine_.FindBlocker("t"));
  Fill("t");
  EXPECT_NE(nullptr, machine_.FindBlocker("t"));
  EXPECT_LT(machine_.QueuedBytes(), 9'000u);
}

TEST_F(BusMachineTest, FrozenMembersCannotUseUpTheRoomOfAHealthyOne) {
  const auto send = [&](uint8_t to) {
    return machine_.Send(Living(to), {.payload = std::make_shared<const std::string>()},
                         Instant::Never()) != 0;
  };
  for (size_t i = 0; i < kSendMessagesTotalMax; ++i) {
    ASSERT_TRUE(send(static_cast<uint8_t>(1 + i / kSendMessagesMax)));
  }
  EXPECT_TRUE(send(100));
  EXPECT_FALSE(send(100));
}

TEST_F(BusMachineTest, ASilentUnlistedSubscriberLosesItsQueueAndGetsAGap) {
  AddSubscriber(Living(1), "t");
  Fill("t");
  const Machine::Position position = machine_.CurrentPosition();
  machine_.At(Instant() + Duration::Seconds(1));
  EXPECT_EQ(Instant() + kIdleTimeout, machine_.Step());
  EXPECT_FALSE(machine_.IsAcknowledged(position));

  machine_.At(Instant() + kIdleTimeout).Step();
  Fill("t");
  EXPECT_TRUE(machine_.IsAcknowledged(position));
  EXPECT_TRUE(machine_.Subscribers("t").empty());
  EXPECT_EQ(0u, machine_.QueuedBytes());

  machine_.SetMember(Living(1));
  const StreamId stream = Step<DialStream>().at(0).stream;
  machine_.OnOpened(stream, 1);
  std::vector<Frame> frames;
  EXPECT_FALSE(machine_.Pull(stream, &frames));
  EXPECT_TRUE(std::get<BatchRef>(frames.at(0))->sizes.empty());
  EXPECT_GT(std::get<BatchRef>(frames.at(0))->sequence, 1u);
}

TEST_F(BusMachineTest, AFrameThatTakesAMinuteKeepsBothEndsOpen) {
  machine_.SetMember(Living(1));
  AddSubscriber(Living(1), "t");
  Fill("t");
  // The machine plays both ends: its inbound stream answers its outbound stream.
  const StreamId inbound = machine_.Accept("n1", Living(1).boot_id, 1).value().stream;
  const StreamId outbound = Step<DialStream>().at(0).stream;
  machine_.OnOpened(outbound, 1);
  for (int second = 1; second <= 60; ++second) {
    machine_.At(Instant() + Duration::Seconds(second)).OnPartialFrame(inbound);
    ASSERT_TRUE(Step<CloseStream>().empty()) << second;
    ASSERT_EQ(1, std::ranges::count(machine_.writable(), inbound));
    std::vector<Frame> frames;
    machine_.Pull(inbound, &frames);
    machine_.OnFrame(outbound, frames.at(0));
  }
}

TEST_F(BusMachineTest, AMemberIsUnreachableUntilItAnswersOrDies) {
  using Names = std::vector<std::string>;
  SetEach({Living(1), Living(2)});
  AddSubscriber(Living(1), "t");
  Instant now;
  machine_.At(now += Duration::Minutes(1));
  Fill("t");
  EXPECT_EQ(Names{}, machine_.UnreachableMembers());
  machine_.OnClosed(Step<DialStream>().at(0).stream, "refused");
  EXPECT_EQ(Names{}, machine_.At(now += Duration::Seconds(4)).UnreachableMembers());
  const StreamId stream = Step<DialStream>().at(0).stream;
  machine_.OnOpened(stream, 1);
  EXPECT_EQ(Names{"n1"}, machine_.At(now += Duration::Seconds(1)).UnreachableMembers());
  ASSERT_TRUE(PassOneBatch(stream));
  EXPECT_EQ(Names{}, machine_.UnreachableMembers());

  machine_.Subscribe("u");
  machine_.Step();
  EXPECT_EQ((Names{"n1", "n2"}), machine_.At(now += Duration::Seconds(5)).UnreachableMembers());
  machine_.SetMember({"n1", Living(1).boot_id, false});
  machine_.Step();
  EXPECT_EQ(Names{"n2"}, machine_.UnreachableMembers());
}

TEST_F(BusMachineTest, AStartingPublisherWaitsForEachMemberThatSaysItSubscribes) {
  machine_.SetJoinState(JoinState::kSearching);
  Fill("t");
  machine_.SetJoinState(JoinState::kJoined);
  SetEach({Living(1), Living(2)});
  for (const DialStream& dial : Step<DialStream>()) {
    machine_.OnOpened(dial.stream, 1);
    machine_.OnFrame(dial.stream, Ack{1, 0, true});
  }
  AddSubscriber(Living(1), "t");
  EXPECT_GE(machine_.QueuedBytes(), 4'096u);
  EXPECT_TRUE(machine_.AwaitsSubscriptions());
  AddSubscriber(Living(2), "t");
  EXPECT_FALSE(machine_.AwaitsSubscriptions());
}

TEST_F(BusMachineTest, ASubscriberWithANewBootIdDoesNotGetTheBacklogAgain) {
  machine_.SetJoinState(JoinState::kSearching);
  Fill("t");
  machine_.SetMember(Living(1));
  AddSubscriber(Living(1), "t");
  ASSERT_GE(machine_.QueuedBytes(), 4'096u);
  Member renewed = Living(1);
  renewed.boot_id = Living(2).boot_id;
  machine_.SetMember(renewed);
  AddSubscriber(renewed, "t");
  EXPECT_LT(machine_.QueuedBytes(), 1'024u);
}

// A publisher that has sent one message to a near subscriber.
class BusIdleStreamTest : public BusMachineTest {
 protected:
  BusIdleStreamTest() {
    machine_.SetMember(Living(1));
    AddSubscriber(Living(1), "t");
    machine_.OnClosed(machine_.Accept("n1", Living(1).boot_id, 1).value().stream, "idle");
    const std::string_view payload = "x";
    machine_.Publish("t", {&payload, 1});
    stream_ = Step<DialStream>().at(0).stream;
    machine_.OnOpened(stream_, 1);
  }

  // Answers every frame with `ack`. Returns how long the stream stays open.
  Duration TimeUntilClosed(const Ack& ack) {
    Instant now;
    for (; now < Instant() + Duration::Minutes(60); now += Duration::Seconds(1)) {
      std::vector<Frame> frames;
      machine_.At(now).Pull(stream_, &frames);
      if (!frames.empty()) machine_.OnFrame(stream_, ack);
      if (!Step<CloseStream>().empty()) break;
    }
    return now - Instant();
  }

  void AcceptManyStreams() {
    for (uint8_t number = 2; number < 140; ++number) {
      machine_.Accept(Living(number).name, Living(number).boot_id, 1);
    }
  }

  StreamId stream_ = 0;
};

TEST_F(BusIdleStreamTest, ItStaysOpenWhileTheTopicIsInUse) {
  const Duration open = TimeUntilClosed({.next = 2, .has_room = true});
  EXPECT_GE(open, kTopicInUseFor);
  EXPECT_LE(open, kTopicInUseFor + kIdleTimeout);
  EXPECT_EQ(Instant::Never(), machine_.Step());
}

TEST_F(BusIdleStreamTest, ItClosesIfTheSubscriberHasNoRoom) {
  EXPECT_EQ(kIdleTimeout, TimeUntilClosed({.next = 2}));
}

TEST_F(BusIdleStreamTest, ACrowdedNodeNeitherKeepsItNorOffersRoom) {
  const auto offers_room = [this] {
    const StreamId inbound = machine_.Accept("n1", Living(1).boot_id, 1).value().stream;
    machine_.OnFrame(inbound, Interest{1, {"t"}});
    std::vector<Frame> frames;
    machine_.Pull(inbound, &frames);
    return std::get<Ack>(frames.at(0)).has_room;
  };
  EXPECT_TRUE(offers_room());
  AcceptManyStreams();
  EXPECT_FALSE(offers_room());
  machine_.TakeActions();
  EXPECT_EQ(kIdleTimeout, TimeUntilClosed({.next = 2, .has_room = true}));
}

TEST_F(BusIdleStreamTest, ASilentOneClosesAndIsNotReopened) {
  ASSERT_TRUE(PassOneBatch(stream_));
  machine_.OnFrame(stream_, Ack{.next = 2, .has_room = true});
  const Instant heartbeat = machine_.Step();
  EXPECT_EQ(Instant() + Duration::Seconds(15), heartbeat);
  machine_.At(heartbeat + kSilenceWait.floor).Step();
  const std::vector<Action> actions = machine_.TakeActions();
  ASSERT_EQ(1u, actions.size());
  EXPECT_TRUE(std::holds_alternative<CloseStream>(actions[0]));
  EXPECT_TRUE(Step<DialStream>().empty());
}

// A node with four subscriptions, which it has written to one member.
class BusInterestTest : public BusMachineTest {
 protected:
  using Patterns = std::set<std::string>;

  BusInterestTest() {
    machine_.SetMember(Living(1));
    for (const char* topic : {"a", "b", "c", "d"}) machine_.Subscribe(topic);
    Reopen(1);
    EXPECT_EQ(4u, PullInterest().topics.size());
  }

  void Reopen(uint64_t session) {
    machine_.OnClosed(stream_, "reset");
    machine_.At(now_ += Duration::Seconds(1));
    stream_ = Step<DialStream>().at(0).stream;
    machine_.OnOpened(stream_, session);
  }

  Interest PullInterest() {
    std::vector<Frame> frames;
    machine_.Pull(stream_, &frames);
    return std::get<Interest>(frames.at(0));
  }

  Instant now_;
  StreamId stream_ = 0;
};

TEST_F(BusInterestTest, OnlyUnacknowledgedChangesAreRepeatedUntilTheMemberLosesItsState) {
  machine_.OnFrame(stream_, Ack{.next = 1, .interest = 4});
  machine_.Subscribe("e");
  EXPECT_EQ(Patterns{"e"}, PullInterest().topics);
  machine_.Unsubscribe("a");
  EXPECT_EQ(Patterns{}, PullInterest().topics);
  Reopen(1);
  const Interest repeated = PullInterest();
  EXPECT_EQ(4u, repeated.since);
  EXPECT_EQ(Patterns{"e"}, repeated.topics);
  EXPECT_EQ(Patterns{"a"}, repeated.removed);
  Reopen(2);
  const Interest whole = PullInterest();
  EXPECT_EQ(0u, whole.since);
  EXPECT_EQ((Patterns{"b", "c", "d", "e"}), whole.topics);
}

TEST_F(BusInterestTest, AMemberThatIsFarBehindGetsTheWholeList) {
  machine_.OnFrame(stream_, Ack{.next = 1, .interest = 4});
  for (const char* topic : {"a", "b", "c"}) machine_.Unsubscribe(topic);
  const Interest whole = PullInterest();
  EXPECT_EQ(0u, whole.since);
  EXPECT_EQ(Patterns{"d"}, whole.topics);
}

TEST_F(BusMachineTest, AChangeOfInterestAppliesToAnyLaterVersionWithinTheLimit) {
  const auto accept = [this] { return machine_.Accept("n1", Living(1).boot_id, 1).value().stream; };
  const auto subscribed = [this] {
    std::string topics;
    for (const char* topic : {"a", "b", "c", "d"}) {
      if (!machine_.Subscribers(topic).empty()) topics += topic;
    }
    return topics;
  };
  const StreamId stream = accept();
  machine_.OnFrame(stream, Interest{2, {"a", "b*"}});
  machine_.OnFrame(stream, Interest{4, {"c"}, 2, {"b*"}});
  EXPECT_EQ("ac", subscribed());
  machine_.OnFrame(stream, Interest{6, {"d"}, 2, {"b*", "c"}});
  EXPECT_EQ("ad", subscribed());

  Interest excess{7, {"b"}, 6};
  while (excess.topics.size() < kTopicsMax)
    excess.topics.insert(std::to_string(excess.topics.size()));
  machine_.OnFrame(stream, excess);
  EXPECT_EQ(1u, Step<CloseStream>().size());
  machine_.OnFrame(accept(), Interest{9, {"b"}, 8});
  EXPECT_EQ(1u, Step<CloseStream>().size());
  EXPECT_EQ("ad", subscribed());
}

// A publisher in its start phase, with one member.
class BusBacklogTest : public BusMachineTest {
 protected:
  BusBacklogTest() { machine_.SetJoinState(JoinState::kSearching); }

  void Publish(std::string_view payload) { machine_.Publish("t", {&payload, 1}); }

  StreamId Open() {
    const StreamId stream = Step<DialStream>().at(0).stream;
    machine_.OnOpened(stream, 1);
    return stream;
  }

  StreamId AnswerWithoutSubscriptions() {
    machine_.SetMember(Living(1));
    const StreamId stream = Open();
    machine_.OnFrame(stream, Ack{1, 0, false});
    return stream;
  }

  StreamId SubscribeWithANewBootId() {
    const Member renewed{"n1", Living(2).boot_id, true};
    machine_.SetMember(renewed);
    AddSubscriber(renewed, "t");
    return Open();
  }

  // A "?" stands for the notice that lets the subscriber detect a gap.
  std::string PullPayloads(StreamId stream) {
    std::vector<Frame> frames;
    while (machine_.Pull(stream, &frames)) continue;
    std::string payloads;
    for (const Frame& frame : frames) {
      const auto* batch = std::get_if<BatchRef>(&frame);
      if (batch == nullptr) continue;
      if ((*batch)->last_published) payloads += "?";
      (*batch)->ForEach([&](std::string_view, std::string_view payload) { payloads += payload; });
    }
    return payloads;
  }
};

TEST_F(BusBacklogTest, ALateSubscriberGetsNoMessageTwiceAfterANewBootId) {
  Publish("a");
  const StreamId first = AnswerWithoutSubscriptions();
  AddSubscriber(Living(1), "t");
  Publish("b");
  EXPECT_EQ("?b", PullPayloads(first));
  const StreamId second = SubscribeWithANewBootId();
  Publish("c");
  EXPECT_EQ("?c", PullPayloads(second));
}

TEST_F(BusBacklogTest, AMemberThatSubscribedWhileDeadGetsNoMessageTwiceAfterANewBootId) {
  Publish("a");
  machine_.SetMember({"n1", Living(1).boot_id, false});
  AddSubscriber(Living(1), "t");
  machine_.SetMember(Living(1));
  Publish("b");
  EXPECT_EQ("?b", PullPayloads(Open()));
  const StreamId second = SubscribeWithANewBootId();
  Publish("c");
  EXPECT_EQ("?c", PullPayloads(second));
}

TEST_F(BusBacklogTest, AMemberThatFirstSubscribesAfterARestartGetsTheBacklog) {
  Publish("a");
  AnswerWithoutSubscriptions();
  // The member asks for subscriptions in its own start phase.
  machine_.OnFrame(machine_.Accept("n1", Living(1).boot_id, 1).value().stream, Interest{});
  Publish("b");
  EXPECT_EQ("ab", PullPayloads(SubscribeWithANewBootId()));
}

TEST_F(BusMachineTest, APrefixDoesNotBypassAMembersTopicRule) {
  Member limited = Living(1);
  limited.may_use_topic = [](std::string_view topic) { return topic == "t/open"; };
  const StreamId inbound = machine_.Accept("n1", limited.boot_id, 1).value().stream;
  machine_.OnFrame(inbound, Interest{1, {"t/*"}});
  Batch mixed{.sequence = 1, .interest = 1};
  const std::string_view payload = "x";
  for (const char* topic : {"t/secret", "t/open", "t/secret"}) {
    machine_.Publish(topic, {&payload, 1});  // before the rule is known
    mixed.Add(topic, payload);
  }
  machine_.SetMember(limited);
  EXPECT_TRUE(machine_.Subscribers("t/secret").empty());
  const StreamId outbound = Step<DialStream>().at(0).stream;
  machine_.OnOpened(outbound, 1);
  std::vector<Frame> frames;
  while (machine_.Pull(outbound, &frames)) continue;
  std::string topics;
  const auto note = [&](std::string_view topic, std::string_view) { topics += topic; };
  for (const Frame& frame : frames) std::get<BatchRef>(frame)->ForEach(note);
  EXPECT_EQ("t/open", topics);

  topics.clear();
  machine_.Subscribe("t/*");
  machine_.OnFrame(inbound, std::make_shared<const Batch>(mixed));
  const std::vector<DeliverTopic> delivered = Step<DeliverTopic>();
  EXPECT_EQ(GapReason::kOverflow, delivered.at(0).delivery->gap);
  delivered.at(1).delivery->batch->ForEach(note);
  EXPECT_EQ("t/open", topics);
}

class GapRulesTest : public BusMachineTest {
 protected:
  using Lines = std::vector<std::string>;

  Machine& AtSecond(int second) {
    return machine_.At(now_ = Instant() + Duration::Seconds(second));
  }

  // Each gap of the rules, as "topic/sender".
  Lines TakeGaps() {
    Lines lines;
    for (const DeliverTopic& gap : machine_.gap_rules().TakeGaps()) {
      lines.push_back(gap.topic + "/" + gap.delivery->from);
    }
    return lines;
  }

  Lines HearOfEnd(uint8_t number, int age_s, bool is_presumed = false, int silent_s = 0) {
    machine_.gap_rules().OnEnded(now_, {BootId{{number}}, Duration::Seconds(age_s), is_presumed,
                                        Duration::Seconds(silent_s)});
    return TakeGaps();
  }

  Instant now_;
};

TEST_F(GapRulesTest, AnUnknownProcessIsOneGapForTheSubscriptionsThatPrecedeItsEnd) {
  AtSecond(10).Subscribe("old");
  AtSecond(20).Subscribe("new");
  AtSecond(30);
  EXPECT_EQ(Lines{}, HearOfEnd(1, 21));
  EXPECT_EQ(Lines{"old/"}, HearOfEnd(2, 15));
  EXPECT_EQ(Lines{"new/"}, HearOfEnd(3, 5));
  AtSecond(40);
  EXPECT_EQ(Lines{}, HearOfEnd(3, 15));
  machine_.gap_rules().OnEndsMissed(now_, Duration::Seconds(1));
  EXPECT_EQ((Lines{"new/", "old/"}), TakeGaps());
}

TEST_F(GapRulesTest, AListedProcessIsNoGapEvenAfterItsRowIsGone) {
  machine_.Subscribe("t");
  AtSecond(10).SetMember(Living(1));
  machine_.SetMember({"n2", {{2}}, false, false, /*has_left=*/true});
  EXPECT_EQ(Lines{}, HearOfEnd(1, 0, true));
  for (const char* name : {"n1", "n2"}) machine_.RemoveMember(name);
  AtSecond(1'000);
  EXPECT_EQ(Lines{}, HearOfEnd(2, 0));
}

TEST_F(GapRulesTest, AProcessThatOutlivedItsVerdictIsAnotherGap) {
  machine_.Subscribe("t");
  AtSecond(10).SetMember({"n1", {{1}}, /*is_living=*/false});
  AtSecond(60);
  EXPECT_EQ(Lines{}, HearOfEnd(1, 49, true, /*silent_s=*/3));
  EXPECT_EQ(Lines{"/n1"}, HearOfEnd(1, 10, true));
  EXPECT_EQ(Lines{}, HearOfEnd(1, 9, true));
}

TEST_F(GapRulesTest, AProcessThatBrieflyOutlivedItsVerdictIsAnotherGap) {
  machine_.Subscribe("t");
  AtSecond(10).SetMember({"n1", {{1}}, /*is_living=*/false});
  AtSecond(13);
  EXPECT_EQ(Lines{"/n1"}, HearOfEnd(1, 1, true));
}

TEST_F(GapRulesTest, ASuspendOfASecondIsAGap) {
  machine_.Subscribe("t");
  machine_.gap_rules().OnSuspended(now_, Duration::Millis(999));
  EXPECT_EQ(Lines{}, TakeGaps());
  machine_.gap_rules().OnSuspended(now_, Duration::Seconds(1));
  EXPECT_EQ(Lines{"/"}, TakeGaps());
}

TEST_F(GapRulesTest, ShortSuspendsDoNotHideAnEndAfterTheSubscription) {
  AtSecond(10).Subscribe("before");
  AtSecond(11);
  for (int i = 0; i < 3; ++i) machine_.gap_rules().OnSuspended(now_, Duration::Millis(900));
  AtSecond(12).Subscribe("after");
  AtSecond(20);
  EXPECT_EQ(Lines{}, HearOfEnd(1, 13));
  EXPECT_EQ(Lines{"before/"}, HearOfEnd(2, 11));
}

TEST_F(BusMachineTest, SmallReceiptsOvertakeLargeReplies) {
  machine_.SetMember(Living(1));
  const StreamId stream = machine_.Accept("n1", Living(1).boot_id, 1).value().stream;
  const auto large = std::make_shared<const std::string>(size_t{1} << 20, 'x');
  for (const uint64_t id : {1U, 2U, 3U}) {
    machine_.OnFrame(stream, Message{id, large, "logs", Duration::Seconds(5)});
  }
  for (const DeliverMessage& call : Step<DeliverMessage>()) {
    machine_.FinishMessage(call.ticket, {.outcome = Outcome::kDeferred});
    if (call.ticket.id < 3) machine_.FinishMessage(call.ticket, {0, Outcome::kDelivered, large});
  }
  std::vector<Frame> frames;
  while (machine_.Pull(stream, &frames)) continue;
  std::vector<uint64_t> ids;
  for (const Frame& frame : frames) ids.push_back(std::get<Receipt>(frame).id);
  EXPECT_EQ(ids, (std::vector<uint64_t>{3, 1, 2}));
}

}  // namespace
}  // namespace sotto::bus
