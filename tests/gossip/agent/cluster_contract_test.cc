// The contract of sotto::Cluster. Each case runs on two real agents and on two simulated nodes.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/bus/message_receivers.h"
#include "sotto/agent.h"
#include "sotto/cluster.h"
#include "sotto/sim_cluster.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::UnorderedElementsAre;

constexpr std::chrono::seconds kPatience{30};

// Runs the members n0 and n1. Only n0 has an on_message callback.
class Members {
 public:
  virtual ~Members() = default;
  virtual Cluster& At(uint32_t index) = 0;
  // It waits longer than any timeout or TTL in these tests.
  virtual bool Await(const std::function<bool()>& condition) = 0;
  virtual void Leave(uint32_t index) = 0;
};

class RealMembers final : public Members {
 public:
  explicit RealMembers(const Cluster::MessageCallback& on_message) {
    AgentOptions first = OptionsOf("n0");
    first.configure_node = [&](NodeOptions& node) { node.on_message = on_message; };
    agents_.push_back(Agent::Start(first).value());
    AgentOptions second = OptionsOf("n1");
    second.gossip.join = {ToString(agents_[0]->node().View()->bound[0])};
    agents_.push_back(Agent::Start(second).value());
  }

  Cluster& At(uint32_t index) override { return agents_[index]->cluster(); }
  bool Await(const std::function<bool()>& condition) override {
    return Eventually(condition, 2 * kPatience);
  }
  void Leave(uint32_t index) override { SOTTO_EXPECT_OK(agents_[index]->Leave(kPatience)); }

 private:
  std::string Write(const std::string& name, const std::string& text) const {
    std::string path = dir_.File(name);
    std::ofstream(path) << text;
    std::filesystem::permissions(path, std::filesystem::perms(0600));
    return path;
  }

  AgentOptions OptionsOf(const std::string& name) const {
    const PemPair pair = pki_.Issue(name);
    AgentOptions options;
    options.node = {pki_.cluster(), name, {}, dir_.File(name)};
    options.gossip.bind = {"127.0.0.1:0"};
    options.tls = {Write(name + ".ca", pki_.ca_pem()), Write(name + ".crt", pair.certificate_pem),
                   Write(name + ".key", pair.key_pem)};
    options.store.url = "sqlite:" + dir_.File("keys.db");
    options.store.create = true;
    return options;
  }

  const TempDir dir_;
  const TestPki pki_;
  std::vector<std::unique_ptr<Agent>> agents_;
};

class SimulatedMembers final : public Members {
 public:
  explicit SimulatedMembers(const Cluster::MessageCallback& on_message) {
    sim_.OnMessage(0, on_message);
    sim_.StartAll();
  }

  Cluster& At(uint32_t index) override { return sim_.cluster(index); }
  bool Await(const std::function<bool()>& condition) override {
    return sim_.RunUntil(condition, 2 * kPatience);
  }
  void Leave(uint32_t index) override { sim_.Leave(index); }

 private:
  testing::SimCluster sim_{testing::SimOptions{.nodes = 2, .protocol = ProtocolOptions::Lan()}};
};

class ClusterContract : public ::testing::TestWithParam<std::string> {
 protected:
  void SetUp() override {
    if (GetParam() == "Agent") {
      members_ = std::make_unique<RealMembers>(Receiver("on_message"));
    } else {
      members_ = std::make_unique<SimulatedMembers>(Receiver("on_message"));
    }
    for (Cluster* member : {&n0(), &n1()}) {
      ASSERT_TRUE(members_->Await([member] {
        const auto view = member->View();
        return member->State()->ready() &&
               std::ranges::count(view->members, MemberState::kAlive, &MemberInfo::state) == 2 &&
               view->standing.announced;
      }));
    }
  }

  Cluster& n0() { return members_->At(0); }
  Cluster& n1() { return members_->At(1); }

  // Callbacks record lines, and the test waits for them.
  template <typename... Parts>
  void Record(const Parts&... parts) {
    const std::lock_guard lock(mutex_);
    lines_.push_back(absl::StrCat(parts...));
  }

  // Waits for `count` lines, and takes all that there are.
  std::vector<std::string> Take(size_t count) {
    members_->Await([&] {
      const std::lock_guard lock(mutex_);
      return lines_.size() >= count;
    });
    const std::lock_guard lock(mutex_);
    return std::exchange(lines_, {});
  }

  Cluster::MessageCallback Receiver(const std::string& label) {
    return [this, label](const ReceivedMessage& message) {
      Record(label, ": ", message.payload, " from ", message.from);
    };
  }

  absl::Status Send(Cluster& from, const std::string& to) {
    return from.SendAsync(to, "hi", kPatience, [this](const absl::Status& status) {
      Record(status.ok() ? "delivered" : ErrorCode(status));
    });
  }

  absl::StatusOr<QueryId> Ask(const std::string& name, const QueryFilter& filter = {}) {
    return n0().Query(
        {.name = name, .payload = "disk", .filter = filter, .timeout = kPatience},
        [this](const QueryReply& reply) {
          if (!reply.is_ack)
            Record(reply.from, reply.unhandled ? " unhandled" : "=", reply.payload);
        },
        [this](const QuerySummary& end) { Record(end.answered, " of ", end.expected); });
  }

  std::mutex mutex_;
  std::vector<std::string> lines_;
  std::unique_ptr<Members> members_;
};

TEST_P(ClusterContract, WatchGivesASnapshotAndThenTagsEventsAndALeave) {
  EXPECT_EQ(n1().name(), "n1");
  const auto watch = n0().Watch([this, last = uint64_t{0}](const WatchItem& item) mutable {
    const uint64_t previous = std::exchange(last, item.sequence);
    if (std::holds_alternative<WatchSnapshot>(item.body)) {
      return Record(item.view->members.size(), " members");
    }
    EXPECT_EQ(item.sequence, previous + 1);
    if (const auto* user = std::get_if<UserEvent>(&item.body)) {
      Record(user->from, " ", user->name, " ", user->payload, user->coalesce ? " coalesced" : "");
    }
    const auto* event = std::get_if<Event>(&item.body);
    if (event && event->kind == EventKind::kLeft) Record(event->member, " left");
  });
  EXPECT_THAT(Take(1), ElementsAre("2 members"));

  EXPECT_THAT(n1().SetTags({{"a", "1"}, {"a", "2"}}), HasCode("TAGS_INVALID"));
  SOTTO_ASSERT_OK(n1().SetTags({{"zone", "b"}, {"role", "db"}}));
  const std::vector<Tag> sorted = {{"role", "db"}, {"zone", "b"}};
  EXPECT_TRUE(members_->Await([&] { return n0().View()->members[1].claims->tags == sorted; }));

  EXPECT_THAT(n1().SendEvent("a b", ""), HasCode("EVENT_INVALID"));
  EXPECT_THAT(n1().SendEvent("deploy", std::string(1 << 16, 'x')), HasCode("EVENT_TOO_LARGE"));
  SOTTO_ASSERT_OK(n1().SendEvent("deploy", "v2", /*coalesce=*/false));
  EXPECT_THAT(Take(1), ElementsAre("n1 deploy v2"));

  members_->Leave(1);
  EXPECT_THAT(Take(1), ElementsAre("n1 left"));
  EXPECT_THAT(n1().SendEvent("deploy", "v3"), HasCode("NODE_NOT_READY"));
  EXPECT_THAT(n1().Offer({.name = "web", .port = 80}), HasCode("NODE_NOT_READY"));
}

TEST_P(ClusterContract, OnlyTheFirstWatchGetsEarlierEvents) {
  const auto watch = [this](const std::string& label, const WatchOptions& options) {
    const auto on_item = [this, label](const WatchItem& item) {
      if (const auto* user = std::get_if<UserEvent>(&item.body)) Record(label, " ", user->name);
    };
    return n0().Watch(on_item, options);
  };
  auto observer = watch("observer", {.takes_earlier_events = false});
  SOTTO_ASSERT_OK(n1().SendEvent("deploy", ""));
  EXPECT_THAT(Take(1), ElementsAre("observer deploy"));
  observer.reset();

  const auto first = watch("first", {});
  const auto second = watch("second", {});
  SOTTO_ASSERT_OK(n1().SendEvent("later", ""));
  EXPECT_THAT(Take(3), UnorderedElementsAre("first deploy", "first later", "second later"));
}

TEST_P(ClusterContract, StateAndServicesReachTheOtherMember) {
  const auto keys = n0().WatchState(WatchPrefix("load", [this](const auto& changes) {
    for (const StateChange& change : changes) Record(change.member, " ", change.set.at("load"));
  }));
  const auto version = n1().UpdateState({.set = {{"load", "7"}}});
  SOTTO_ASSERT_OK(version);
  EXPECT_EQ(n1().State()->StateOf("n1")->entries->at("load"), "7");
  EXPECT_THAT(Take(1), ElementsAre("n1 7"));
  EXPECT_THAT(n1().UpdateState({.unset = {"load"}, .if_version = *version - 1}),
              HasCode("STATE_VERSION_CONFLICT"));

  const auto services =
      n0().WatchState(WatchService("web", [this, last = SIZE_MAX](const auto& instances) mutable {
        if (std::exchange(last, instances.size()) != instances.size()) Record(last, " served");
      }));
  EXPECT_THAT(Take(1), ElementsAre("0 served"));
  EXPECT_THAT(n1().Offer({.name = "a b", .port = 80}), HasCode("SERVICE_INVALID"));
  SOTTO_ASSERT_OK(n1().Offer({.name = "web", .port = 80}));
  EXPECT_THAT(Take(1), ElementsAre("1 served"));
  SOTTO_ASSERT_OK(n1().Withdraw("web"));
  EXPECT_THAT(Take(1), ElementsAre("0 served"));
}

TEST_P(ClusterContract, AQueryGetsTheHandlersAnswerOrAnEmptyOne) {
  auto handler = n1().Watch(
      [this](const WatchItem& item) {
        const auto* query = std::get_if<ReceivedQuery>(&item.body);
        if (!query) return;
        EXPECT_THAT(n1().Answer(query->id, std::string(2000, 'x')), HasCode("ANSWER_TOO_LARGE"));
        SOTTO_EXPECT_OK(n1().Answer(query->id, query->payload + " full"));
        EXPECT_THAT(n1().Answer(query->id, "again"), HasCode("QUERY_UNKNOWN"));
      },
      {.answers_queries = true});
  EXPECT_THAT(Ask("a b"), HasCode("QUERY_INVALID"));
  SOTTO_ASSERT_OK(Ask("usage"));
  EXPECT_THAT(Take(3), UnorderedElementsAre("n0 unhandled", "n1=disk full", "2 of 2"));
  handler.reset();
  SOTTO_ASSERT_OK(Ask("usage", {.names = {"n1"}}));
  EXPECT_THAT(Take(2), ElementsAre("n1 unhandled", "1 of 1"));
}

TEST_P(ClusterContract, ACallToAllGetsDeferredRepliesFromTimers) {
  std::stop_source stop;
  const auto later = [&](const Call& call) {
    const auto reply = [call] { call.Reply(call.payload() + " from " + call.member()); };
    n1().After(std::chrono::milliseconds(10), reply, stop.get_token());
  };
  const auto serving = n1().Serve("greet", later).value();
  n0().CallAll("greet", "hi", kPatience, [this](const std::vector<MemberReply>& replies) {
    for (const MemberReply& reply : replies) {
      Record(reply.member + ": " + reply.payload.value_or(ErrorCode(reply.payload.status())));
    }
    Record(ErrorCode(n0().CallAndWait("n1", "greet", "", kPatience).payload.status()));
  });
  EXPECT_THAT(Take(3), ElementsAre("n0: MESSAGE_REFUSED", "n1: hi from n0", "MUST_NOT_BLOCK"));
  stop.request_stop();
}

TEST_P(ClusterContract, AMessageGoesToEachReceiverOrIsRefused) {
  EXPECT_THAT(Send(n0(), "n0"), HasCode("MEMBER_IS_SELF"));
  EXPECT_THAT(Send(n0(), "n9"), HasCode("MEMBER_UNKNOWN"));
  SOTTO_ASSERT_OK(Send(n0(), "n1"));
  EXPECT_THAT(Take(1), ElementsAre("MESSAGE_REFUSED"));

  const auto first = n0().WatchMessages(Receiver("first"));
  const auto second = n0().WatchMessages(Receiver("second"));
  SOTTO_ASSERT_OK(Send(n1(), "n0"));
  EXPECT_THAT(Take(4), ElementsAre("on_message: hi from n1", "first: hi from n1",
                                   "second: hi from n1", "delivered"));

  auto receiver = n1().WatchMessages([](const auto&) { throw std::runtime_error("bad"); });
  SOTTO_ASSERT_OK(Send(n0(), "n1"));
  EXPECT_THAT(Take(1), ElementsAre("MESSAGE_FAILED"));

  receiver.reset();
  std::unique_lock lock(mutex_);  // the callback uses `receiver`
  receiver = n1().WatchMessages([&](const ReceivedMessage&) {
    Record("once");
    receiver.reset();
    Record("unsubscribed");
  });
  lock.unlock();
  SOTTO_ASSERT_OK(Send(n0(), "n1"));
  SOTTO_ASSERT_OK(Send(n0(), "n1"));
  EXPECT_THAT(Take(4),
              UnorderedElementsAre("once", "unsubscribed", "delivered", "MESSAGE_REFUSED"));
}

TEST_P(ClusterContract, TopicsAndLocksWorkAndHandlesOutliveTheMembers) {
  const auto topic = n1().topics().Subscribe("cache", [this](const TopicItem& item) {
    if (item.kind == TopicItem::kMessage) Record(std::string(item.payload));
  });
  SOTTO_ASSERT_OK(topic);
  ASSERT_TRUE(members_->Await([&] { return !n0().topics().Subscribers("cache").empty(); }));
  for (const char* key : {"a", "b"}) SOTTO_ASSERT_OK(n0().topics().Publish("cache", key, {}));
  EXPECT_THAT(Take(2), ElementsAre("a", "b"));

  // A change of voters can time out on a busy machine.
  bool has_voters = false;
  for (int attempt = 0; attempt < 5 && !has_voters; ++attempt) {
    n0().leases().SetVoters({{"n0"}},
                            [this](const absl::Status& status) { Record(status.ToString()); });
    has_voters = Take(1) == std::vector<std::string>{"OK"};
  }
  ASSERT_TRUE(has_voters);
  auto first = n0().leases().Request("job", {.ttl = kPatience}).value();
  ASSERT_TRUE(members_->Await([&] { return first->Token().has_value(); }));
  const auto token = first->Token();
  const auto second = n1().leases().Request("job", {.ttl = kPatience}).value();
  EXPECT_TRUE(members_->Await([&] { return ErrorCode(second->LastFailure()) == "LOCK_HELD"; }));
  first.reset();
  EXPECT_TRUE(members_->Await([&] { return second->Token() > token; }));

  const auto watch = n1().Watch([](const WatchItem&) {});
  const auto state = n1().WatchState([](const ClusterStateRef&) {});
  const auto messages = n1().WatchMessages(Receiver("late"));
  members_.reset();
  EXPECT_FALSE(second->Token());
}

INSTANTIATE_TEST_SUITE_P(, ClusterContract, ::testing::Values("Agent", "Simulator"),
                         [](const auto& test) { return test.param; });

TEST(MessageReceivers, UnsubscribingWaitsForTheRunningReceiver) {
  std::atomic<bool> has_started{false}, has_finished{false};
  const auto receivers = std::make_shared<MessageReceivers>();
  auto receiver = receivers->Add([&](const ReceivedMessage&) {
    has_started = true;
    // The list is empty once the subscription's destructor has begun.
    has_finished = Eventually([&] { return receivers->empty(); }, kPatience);
  });
  const std::jthread callbacks([&] { EXPECT_TRUE(receivers->Deliver({"n1", "hi"})); });
  ASSERT_TRUE(Eventually([&] { return has_started.load(); }, kPatience));
  receiver.reset();
  EXPECT_TRUE(has_finished);
}

}  // namespace
}  // namespace sotto
