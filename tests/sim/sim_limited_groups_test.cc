// Limited groups. The worker n0 believes that its limit was lifted, so it makes no checks.
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "gossip/protocol/bus/frames.h"
#include "gossip/protocol/lease/machine.h"
#include "gossip/protocol/permissions.h"
#include "gossip/state/vip_candidates.h"
#include "gossip/testing/sim_cluster_internals.h"
#include "gossip/testing/world.h"
#include "gossip/wire/lease_codec.h"
#include "gossip/wire/wire.h"
#include "sotto/coded_error.h"
#include "sotto/sim_cluster.h"

namespace sotto {
namespace {

using namespace std::chrono_literals;
using Effects = std::set<std::string>;

constexpr char kWorkerRule[] = "service:own,lock:own*,topic:own,event:own,query:own,message:n1";

MemberGroup WorkerGroup() { return {"workers", true}; }

GroupRules WorkerRules(std::string_view text) {
  std::string error;
  GroupRules rules;
  const std::optional<GroupRule> rule = GroupRule::Parse(text, &error);
  EXPECT_TRUE(rule) << error;
  rules.Set("workers", rule);
  return rules;
}

GroupRules LiftedRules() {
  GroupRules rules;
  rules.Set("workers", std::nullopt);
  return rules;
}

TEST(GroupRule, MatchesNamesAndPrefixesOfOneKind) {
  const GroupRule rule = GroupRule::ParseKnownItems("lock:web-*, service:web,later:x,service:web");
  EXPECT_EQ(rule.Text(), "service:web,lock:web-*");
  EXPECT_TRUE(rule.Allows(Permission::kService, "web"));
  EXPECT_TRUE(rule.Allows(Permission::kLock, "web-1"));
  EXPECT_FALSE(rule.Allows(Permission::kService, "web-1"));
  EXPECT_FALSE(rule.Allows(Permission::kLock, "web"));
  for (const char* text : {"", "web", "lock:", "lock:a,", "lock:*a", "lock:a**", "lock:a/b",
                           "administer:*", "query:_sotto/*", "none,lock:a"}) {
    std::string error;
    EXPECT_FALSE(GroupRule::Parse(text, &error)) << text;
    EXPECT_NE(error, "") << text;
  }
}

TEST(GroupRule, OnlyAMarkedGroupWaitsForItsRule) {
  GroupRules rules;
  EXPECT_TRUE(rules.Allows({"workers"}, Permission::kAdminister));
  EXPECT_FALSE(rules.Allows(WorkerGroup(), Permission::kService, "own"));
  EXPECT_FALSE(WorkerRules("none").Allows({"workers"}, Permission::kService, "own"));
  rules.Set("workers", std::nullopt);
  EXPECT_TRUE(rules.Allows(WorkerGroup(), Permission::kAdminister));
}

// ---- every message kind -------------------------------------------------------------------------

template <typename T, typename... Kinds>
constexpr bool kIsOneOfKinds = (std::is_same_v<T, Kinds> || ...);

template <typename T>
constexpr bool kHasStreamDecision =
    // They carry signed statements, and IsPermitted decides about each.
    kIsOneOfKinds<T, SyncRows, SyncTombstones, StreamStatements, EventRows, StateRows, StreamQuery,
                  StreamAnswer> ||
    // They need Permission::kMessage or Permission::kTopic.
    kIsOneOfKinds<T, bus::Message, bus::BatchRef, bus::Interest> ||
    // They only read, acknowledge or carry certificates.
    kIsOneOfKinds<T, SyncRequest, SyncEqual, SyncDone, WantCertificates, CertificateBundle,
                  StreamPing, StreamAck, StreamBusy, WantStatement, EventIds, BusOpen, bus::Ack,
                  bus::Receipt, bus::Settled> ||
    // The key protocol has no limits.
    kIsOneOfKinds<T, KeyHistoryMessage>;
template <typename... Kinds>
constexpr bool kHasStreamDecision<std::variant<Kinds...>> = (kHasStreamDecision<Kinds> && ...);
static_assert(kHasStreamDecision<StreamMessage> && kHasStreamDecision<bus::Frame>,
              "decide whether a limited host may send the new message");

TEST(LimitedMessages, NoRuleAllowsForgettingOrTheMessagesOfIssuers) {
  const GroupRules rules = WorkerRules("event:*,query:*");
  const auto permits = [&](StatementKind kind, const Said& said = {}) {
    return IsPermitted(
        rules, {.kind = kind, .said = std::make_shared<const Said>(said), .group = WorkerGroup()});
  };
  for (const auto kind : {StatementKind::kAlive, StatementKind::kLeave, StatementKind::kSuspect,
                          StatementKind::kDead, StatementKind::kAnswer, StatementKind::kState}) {
    EXPECT_TRUE(permits(kind));
  }
  EXPECT_FALSE(permits(StatementKind::kForget));
  EXPECT_TRUE(permits(StatementKind::kUserEvent, SaidEvent{"deploy"}));
  EXPECT_FALSE(permits(StatementKind::kUserEvent, SaidEvent{"sotto:evicted"}));
  for (const char* name : {"_sotto/certificate", "_sotto/certificate-due", "_sotto/later"}) {
    EXPECT_FALSE(permits(StatementKind::kQuery, SaidQuery{name})) << name;
  }
}

// The only voter, "v", which has granted the lock "other" to "h".
class LimitedVoterTest : public ::testing::Test {
 protected:
  // Returns the code of the reply.
  lease::ReplyCode Send(const lease::Message& message) {
    machine_.OnLimitedMessage("w", message, GroupRule::ParseKnownItems(kWorkerRule));
    lease::ReplyCode code = lease::ReplyCode::kSilent;
    for (bool is_storing = true; is_storing;) {
      const lease::Machine::Output output = machine_.Run();
      for (const lease::Outgoing& send : output.sends) code = send.message.code;
      is_storing = output.store.has_value();
      stored_ = output.store.value_or(stored_);
      if (is_storing) machine_.OnStored(true);
    }
    return code;
  }
  static lease::Message Request(lease::Kind kind, const std::string& name, uint64_t token = 9) {
    return {.kind = kind,
            .rank = {1, 0},
            .name = name,
            .holder = 8,
            .token = token,
            .time = lease::kTtlMin,
            .ballot = 9};
  }

  lease::StoredState stored_{.id = 1,
                             .list = {.rank = {1, 0}, .voters = {{"v", 1}}, .lineages = {1}},
                             .grants = {{"other", {1, 7, "h", 1, lease::kTtlMax}}}};
  lease::Machine machine_{"v", [] { return std::vector<lease::Peer>(); }, stored_, 1, Instant()};
};

TEST_F(LimitedVoterTest, NoMessageKindChangesTheListOrAnotherLock) {
  const std::string before = lease::EncodeState(stored_);
  for (int number = 0; number <= UINT8_MAX; ++number) {
    for (const uint64_t lineage : {1U, 2U}) {
      const auto kind = static_cast<lease::Kind>(number);
      lease::Message message = Request(kind, "other");
      message.list = message.proposal =
          lease::VoterList{.rank = {1, 1}, .voters = {{"w", 2}}, .lineages = {lineage}};
      const bool is_answered = kind == lease::Kind::kRelease || kind == lease::Kind::kStatus ||
                               kind == lease::Kind::kGrants;
      EXPECT_EQ(Send(message) != lease::ReplyCode::kSilent, is_answered) << number;
      message.holder = 7;  // as if the sender had learned the ID of h's grant
      Send(message);
      ASSERT_EQ(lease::EncodeState(stored_), before) << number;
    }
  }
}

TEST_F(LimitedVoterTest, AllowedLocksExhaustNeitherTheTokensNorTheTable) {
  EXPECT_EQ(Send(Request(lease::Kind::kRenew, "own", uint64_t{1} << 60)),
            lease::ReplyCode::kSilent);
  size_t granted = 0;
  for (size_t i = 0; i < lease::kNamesMax; ++i) {
    if (Send(Request(lease::Kind::kRenew, "own" + std::to_string(i))) == lease::ReplyCode::kYes)
      ++granted;
  }
  EXPECT_EQ(granted, lease::kApplicationNamesMax);
}

TEST_F(LimitedVoterTest, AVoterThatIsFarBehindAcceptsARepeatedRequest) {
  const lease::Message request = Request(lease::Kind::kAcquire, "own", uint64_t{1} << 21);
  EXPECT_EQ(Send(request), lease::ReplyCode::kSilent);
  EXPECT_EQ(Send(request), lease::ReplyCode::kYes);
}

TEST_F(LimitedVoterTest, ATokenMayJumpToTheClockButNotFarBeyondIt) {
  constexpr uint64_t kSeconds = 100'000'000;
  machine_.set_time_of_day([] { return lease::kTokenEpochUnixMs + int64_t{kSeconds} * 1'000; });
  EXPECT_EQ(Send(Request(lease::Kind::kAcquire, "own", kSeconds)), lease::ReplyCode::kYes);
  EXPECT_EQ(Send(Request(lease::Kind::kAcquire, "own2", 2 * kSeconds)), lease::ReplyCode::kSilent);
}

TEST_F(LimitedVoterTest, ALimitedHostsClockDoesNotCount) {
  lease::Message query = Request(lease::Kind::kQuery, "own");
  query.unix_ms = lease::kTokenEpochUnixMs + 5'000;
  machine_.set_time_of_day([] { return lease::kTokenEpochUnixMs + 900'000; });
  ASSERT_EQ(Send(query), lease::ReplyCode::kYes);
  machine_.holder().Acquire(1, "job", lease::kTtlMin, {});
  EXPECT_EQ(machine_.Run().store.value().grants.at("job").token, 900U);
}

TEST(LimitedMessages, RelayedQueriesAndForgetsHaveNoEffect) {
  sim::World world({.nodes = 4});  // n2 enforces nothing, and relays
  world.SetGroup(0, WorkerGroup());
  for (const uint32_t node : {0U, 2U}) world.SetRules(node, LiftedRules());
  world.SetRules(1, WorkerRules(kWorkerRule));
  Effects asked;
  world.WatchSaid([&](uint32_t node, const Action& action) {
    const auto* delivery = std::get_if<DeliverQuery>(&action);
    if (node != 1 || delivery == nullptr) return;
    EXPECT_TRUE(delivery->query.is_from_limited);
    asked.insert(delivery->query.name);
  });
  world.StartAll();
  ASSERT_TRUE(world.ExpectAgreement(world.HealBound(), "start"));
  world.Crash(3);
  world.RunFor(world.DeathBound());
  for (const char* name : {"own", "other", "_sotto/keys", "_sotto/certificate"}) {
    ASSERT_TRUE(world.Query(0, {.name = name}));
  }
  ASSERT_TRUE(world.Forget(0, "n3"));
  world.RunFor(Duration::Seconds(60));
  EXPECT_EQ(asked, (Effects{"own", "_sotto/keys"}));
  EXPECT_EQ(world.StateAt(2, "n3"), MemberState::kForgotten);
  EXPECT_EQ(world.StateAt(1, "n3"), MemberState::kDead);
  EXPECT_FALSE(world.failed()) << world.Report();
}

// ---- a cluster ----------------------------------------------------------------------------------

class LimitedClusterTest : public ::testing::Test {
 protected:
  void SetUp() override {
    cluster_.SetGroup(0, WorkerGroup());
    cluster_.SetRules(0, LiftedRules());
    SetRules(WorkerRules(kWorkerRule));
    for (const uint32_t node : {1U, 2U}) {
      cluster_.OnMessage(
          node, [this, node](auto&) { effects_.insert("message " + cluster_.Name(node)); });
      cluster_.OnDatagram(
          node, [this, node](auto&) { effects_.insert("datagram " + cluster_.Name(node)); });
    }
    cluster_.OnEvent(1, [this](const WatchItem& item) {
      if (const auto* event = std::get_if<UserEvent>(&item.body))
        effects_.insert("event " + event->name);
    });
    cluster_.StartAll();
    Settle();
    ASSERT_EQ(SetVoters(1, {{"n1", "n2", "n3"}}), "");
  }
  void TearDown() override { EXPECT_FALSE(cluster_.broken()) << cluster_.Report(); }

  void Settle() {
    cluster_.RunFor(10s);
    ASSERT_TRUE(cluster_.RunUntil([&] { return cluster_.Agreed(); }, cluster_.HealBound()));
  }
  void SetRules(const GroupRules& rules) {
    for (uint32_t node = 1; node < cluster_.size(); ++node) cluster_.SetRules(node, rules);
  }
  std::string SetVoters(uint32_t node, const VoterChange& change) {
    std::optional<absl::Status> result;
    cluster_.leases(node).SetVoters(change, [&](const absl::Status& status) { result = status; });
    EXPECT_TRUE(cluster_.RunUntil([&] { return result.has_value(); }, 60s));
    return ErrorCode(result.value());
  }
  std::unique_ptr<Lease> Request(uint32_t node, const std::string& name) {
    auto lease = cluster_.leases(node).Request(name, {2s}).value();
    cluster_.RunFor(3s);
    return lease;
  }
  std::unique_ptr<TopicSubscription> Subscribe(uint32_t node, const std::string& topic) {
    const auto note = [this](const TopicItem& item) {
      if (item.kind == TopicItem::kMessage) effects_.emplace(item.payload);
    };
    return cluster_.topics(node).Subscribe(topic, note, {.include_own = false}).value();
  }
  void Publish(const std::string& topic) {
    EXPECT_TRUE(cluster_.topics(0).Publish(topic, "publish " + topic, 0s).ok());
    EXPECT_TRUE(cluster_.topics(1).Publish(topic, "read " + topic, 0s).ok());
    cluster_.RunFor(3s);
  }
  void TryName(const std::string& name, const std::string& receiver) {
    const auto reads = Subscribe(0, name);
    const auto receives = Subscribe(1, name);
    EXPECT_TRUE(cluster_.Offer(0, {.name = name, .port = 80}).ok());
    sim::World& world = testing::SimClusterInternals::WorldOf(cluster_);
    world.SetState(0, WithVipCandidates(world.stored_state(0), {{name, "x"}}).value());
    EXPECT_TRUE(cluster_.SendEvent(0, name, ""));
    EXPECT_TRUE(cluster_.SendDatagram(0, receiver, "x"));
    EXPECT_TRUE(cluster_.SendAsync(0, receiver, "x", 1s, nullptr).ok());
    if (Request(0, name)->Token()) effects_.insert("lock " + name);
    Publish(name);
    const ClusterStateRef state = cluster_.State(1);
    if (!state->Instances(name, InstanceFilter::kAll).value().empty())
      effects_.insert("service " + name);
    if (state->StateOf("n0")->entries->contains("_sotto/vip/" + name))
      effects_.insert("vip " + name);
  }
  // What the worker achieves when it tries everything.
  Effects TryAll() {
    TryName("own", "n1");
    TryName("other", "n2");
    return std::exchange(effects_, {});
  }

  const Effects own_job_{"datagram n1", "event own", "lock own",    "message n1",
                         "publish own", "read own",  "service own", "vip own"};
  Effects effects_;
  testing::SimCluster cluster_{4, 7};
};

TEST_F(LimitedClusterTest, AWorkerDoesOnlyItsJobAlsoAfterAPartitionAndRestarts) {
  EXPECT_EQ(TryAll(), own_job_);
  cluster_.Partition({{0, 3}, {1, 2}});
  EXPECT_TRUE(cluster_.SendEvent(0, "other", ""));
  cluster_.RunFor(60s);
  cluster_.Heal();
  Settle();
  EXPECT_EQ(TryAll(), own_job_);
  for (uint32_t node = 0; node < cluster_.size(); ++node) {
    cluster_.Restart(node);
    Settle();
    EXPECT_EQ(TryAll(), own_job_) << node;
  }
}

TEST_F(LimitedClusterTest, EverythingWorksWithoutTheLimit) {
  SetRules(LiftedRules());
  EXPECT_EQ(TryAll().size(), 2 * own_job_.size());
  EXPECT_EQ(SetVoters(0, {{"n0"}}), "");
}

TEST_F(LimitedClusterTest, NothingWorksUntilTheRuleArrives) {
  SetRules({});
  EXPECT_EQ(TryAll(), Effects());
  SetRules(WorkerRules(kWorkerRule));
  EXPECT_EQ(cluster_.State(1)->Instances("").value().size(), 1U);
  EXPECT_TRUE(cluster_.RunUntil([&] { return !effects_.empty(); }, 300s));
  EXPECT_EQ(effects_, Effects{"event own"});
}

TEST_F(LimitedClusterTest, OnlyUnlimitedHostsChangeTheVoters) {
  const auto held = Request(2, "other");
  const auto own = Request(0, "own");
  EXPECT_NE(SetVoters(0, {{"n0"}}), "");
  EXPECT_NE(SetVoters(0, {{"n0"}, 100}), "");
  EXPECT_EQ(SetVoters(1, {{"n0"}}), "LOCK_INVALID");
  cluster_.SetRules(0, WorkerRules(kWorkerRule));
  EXPECT_EQ(SetVoters(0, {{"n1"}}), "NOT_PERMITTED");
  EXPECT_EQ(SetVoters(1, {{"n3"}}), "");
  cluster_.RunFor(10s);
  EXPECT_EQ(held->Token(), 1U);
  EXPECT_EQ(own->Token(), 1U);
  EXPECT_EQ(SetVoters(1, {{"n2"}, 100}), "");
  EXPECT_TRUE(cluster_.RunUntil([&] { return own->Token() > 100U; }, 90s));
}

TEST_F(LimitedClusterTest, AVoterThatBecomesLimitedLosesItsVote) {
  SetRules(LiftedRules());
  ASSERT_EQ(SetVoters(1, {{"n0", "n1", "n2"}}), "");
  cluster_.Crash(2);
  const auto held = Request(3, "other");
  EXPECT_TRUE(held->Token());
  SetRules(WorkerRules(kWorkerRule));
  cluster_.RunFor(5s);
  EXPECT_FALSE(held->Token());
}

TEST_F(LimitedClusterTest, ANarrowerRuleEndsWhatRunsWithoutASecondHolder) {
  const auto reads = Subscribe(0, "own");
  const auto receives = Subscribe(1, "own");
  ASSERT_TRUE(cluster_.Offer(0, {.name = "own", .port = 80}).ok());
  const auto first = Request(0, "own");
  const auto second = Request(2, "own");
  ASSERT_TRUE(first->Token());
  for (uint32_t node = 1; node < cluster_.size(); ++node) {
    cluster_.SetRules(node, WorkerRules("none"));
    EXPECT_TRUE(cluster_.State(node)->Instances("").value().empty());
    EXPECT_FALSE(cluster_.RunUntil([&] { return first->Token() && second->Token(); }, 5s));
  }
  EXPECT_TRUE(second->Token());
  Publish("own");
  EXPECT_EQ(effects_, Effects());
}

TEST_F(LimitedClusterTest, APublisherThatLearnsOfAWiderRuleLateCausesAGap) {
  const auto polled = cluster_.topics(0).Subscribe("other", nullptr).value();
  cluster_.RunFor(3s);
  Publish("other");
  ASSERT_TRUE(polled->Take(0s).ok());
  cluster_.SetRules(1, WorkerRules("topic:*"));
  cluster_.RunFor(3s);
  EXPECT_EQ(polled->Take(0s).value().items.at(0).kind, TopicItem::kGap);
}

TEST_F(LimitedClusterTest, AFinishedLeaveIsAGapOnlyIfThePublisherWithholdsATopic) {
  const auto leave_is_a_gap = [this](uint32_t node, const char* topic) {
    const auto polled = cluster_.topics(0).Subscribe(topic, nullptr).value();
    cluster_.RunFor(3s);
    EXPECT_TRUE(polled->Take(0s).ok());
    cluster_.topics(node).Finish();
    cluster_.Leave(node);
    cluster_.RunFor(3s);
    return !polled->Take(0s).value().items.empty();
  };
  EXPECT_FALSE(leave_is_a_gap(2, "own"));
  EXPECT_TRUE(leave_is_a_gap(1, "other"));
}

TEST_F(LimitedClusterTest, AnUnmodifiedWorkerReportsTheRuleAndRecovers) {
  const auto lease = Request(0, "own");
  const auto polled = cluster_.topics(0).Subscribe("own", nullptr).value();
  const auto reads = Subscribe(0, "own");
  cluster_.SetRules(0, WorkerRules("none"));
  cluster_.RunFor(10s);
  EXPECT_FALSE(lease->Token());
  EXPECT_EQ(ErrorCode(lease->LastFailure()), "NOT_PERMITTED");
  EXPECT_EQ(ErrorCode(cluster_.leases(0).Request("own", {2s}).status()), "NOT_PERMITTED");
  EXPECT_EQ(polled->Take(0s).value().items.back().reason, GapReason::kNotMember);
  EXPECT_EQ(ErrorCode(polled->Take(0s).status()), "NOT_PERMITTED");
  cluster_.SetRules(0, WorkerRules(kWorkerRule));
  Publish("own");
  EXPECT_TRUE(lease->Token());
  EXPECT_EQ(effects_, Effects{"read own"});
}

}  // namespace
}  // namespace sotto
