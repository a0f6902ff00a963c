// Topics and messages between real nodes: load, key rotation, revocation and a frozen member.
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <chrono>
#include <future>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "crypto/frame/frame_codec.h"
#include "crypto/pki/limited_groups.h"
#include "gossip/bus/client_topics.h"
#include "gossip/node/node_internals.h"
#include "tests/gossip/node_fixture.h"
#include "tests/support/in_child.h"

namespace sotto {
namespace {

// Counts the numbered messages of one sender, and checks their order.
struct Tally {
  void Take(const TopicItem& item) {
    if (item.kind == TopicItem::kReady) is_ready = true;
    if (item.kind == TopicItem::kGap && is_ready) ++gaps, may_skip = true;
    if (item.kind != TopicItem::kMessage) return;
    const size_t number = std::stoul(std::string(item.payload.substr(0, 12)));
    EXPECT_TRUE(number == next || (may_skip && number > next)) << number << " for " << next;
    may_skip = false;
    bytes += item.payload.size();
    next = number + 1;
  }

  std::atomic<bool> is_ready{false};
  std::atomic<size_t> next{0}, bytes{0}, gaps{0};
  bool may_skip = false;
  std::unique_ptr<TopicSubscription> subscription;
};

class NodeTopicsTest : public NodeTest {
 protected:
  void SetUp() override {
    NodeTest::SetUp();
    a_ = Start(Patient("a"));
  }

  // A loaded machine must not cause a death, which would be a gap.
  NodeOptions Patient(const std::string& name) {
    NodeOptions options = Options(name);
    options.protocol = ProtocolOptions::Wan();
    if (a_) options.join = {Address(*a_)};
    return options;
  }

  void Subscribe(Node& node, Tally& tally) {
    ASSERT_TRUE(Eventually([&] { return Alive(node) > 1; }));
    const size_t before = a_->topics().Subscribers("t").size();
    tally.subscription =
        node.topics().Subscribe("t", [&tally](const TopicItem& item) { tally.Take(item); }).value();
    ASSERT_TRUE(Eventually([&] {
      return tally.is_ready && a_->topics().Subscribers("t").size() > before &&
             Alive(*a_) > before + 1;
    }));
  }

  void Publish(size_t size) {
    std::string payload = std::to_string(published_++);
    payload.resize(size, ' ');
    const absl::Status status = a_->topics().Publish("t", payload, seconds(20));
    ASSERT_TRUE(status.ok()) << Describe(status);
  }

  std::unique_ptr<Node> a_;
  size_t published_ = 0;
};

TEST_F(NodeTopicsTest, MessagesOfEverySizeArriveInOrder) {
  const auto b = Start(Patient("b"));
  Tally tally;
  Subscribe(*b, tally);
  size_t total = 0;
  for (const size_t size : {8u, 4'096u, 4'097u, 16'384u, 65'537u, 1u << 20, 8u, 1u << 20}) {
    Publish(size);
    total += size;
  }
  EXPECT_TRUE(a_->topics().Flush(seconds(20)).ok());
  ASSERT_TRUE(Eventually([&] { return tally.next == published_; }));
  EXPECT_EQ(total, tally.bytes);
  EXPECT_EQ(0u, tally.gaps);
}

TEST_F(NodeTopicsTest, RotationsAndRenewalsUnderLoadLoseNothing) {
  NodeOptions options = Patient("b");
  std::atomic<int> delivered{0}, confirmed{0};
  options.on_message = [&](const ReceivedMessage& m) {
    EXPECT_EQ(delivered++, std::stoi(m.payload));
  };
  ClusterKeyRef key = options.keys.front();
  const auto b = Start(std::move(options));
  Tally tally;
  Subscribe(*b, tally);
  int sent = 0;
  const auto load = [&] {
    for (int i = 0; i < 200; ++i) Publish(500);
    const auto done = [&](const absl::Status& status) {
      EXPECT_TRUE(status.ok()) << Describe(status);
      confirmed += status.ok();
    };
    EXPECT_TRUE(a_->SendAsync("b", std::to_string(sent++), seconds(30), done).ok());
  };
  for (uint8_t generation = 2; generation < 8; ++generation) {
    const ClusterKeyRef next =
        ClusterKey::Create(KeyBytes(generation, 32), kCluster, generation).value();
    for (const KeyId active : {key->id(), next->id()}) {
      for (Node* node : {a_.get(), b.get()}) {
        load();
        ASSERT_TRUE(node->SetKeys({key, next}, active).ok());
      }
    }
    ASSERT_TRUE(Eventually([&] { return confirmed == sent; }));
    load();
    for (Node* node : {a_.get(), b.get()}) ASSERT_TRUE(node->SetKeys({next}, next->id()).ok());
    ASSERT_TRUE(Eventually([&] { return confirmed == sent; }));
    key = next;
  }
  load();
  ASSERT_TRUE(a_->ReloadTls(Certificate("a", authority_)).ok());
  load();
  ASSERT_TRUE(Eventually([&] { return tally.next == published_ && confirmed == sent; }));
  EXPECT_EQ(sent, delivered);
  EXPECT_EQ(0u, tally.gaps);
}

TEST_F(NodeTopicsTest, AnEvictedMemberGetsNothingMore) {
  const auto b = Start(Patient("b"));
  Tally tally;
  Subscribe(*b, tally);
  Publish(100);
  ASSERT_TRUE(Eventually([&] { return tally.next == 1; }));
  const auto authority = Credentials::FromPem(authority_.certificate_pem, authority_.key_pem);
  ASSERT_TRUE(a_->MergeRecord(SignEviction(**authority, kCluster, "b", now_ * 1000).value()).ok());
  Publish(100);
  ASSERT_TRUE(Eventually([&] { return a_->topics().Subscribers("t").empty(); }));
  EXPECT_EQ(1u, b->topics().Stats().received);
}

TEST_F(NodeTopicsTest, AFrozenMemberGetsAGapAndTheOthersEverything) {
  boost::asio::io_context io(1);
  NodeOptions options = Patient("c");
  options.io = &io;
  const auto b = Start(Patient("b"));
  Tally healthy, frozen;
  Subscribe(*b, healthy);
  auto c = Start(std::move(options));
  std::thread loop([&] { io.run(); });
  Subscribe(*c, frozen);
  std::promise<void> thaw;
  boost::asio::post(io, [&] { thaw.get_future().wait(); });
  for (int i = 0; i < 400; ++i) {
    Publish(100'000);
    // The healthy member never has a full queue, so a loaded machine cannot give it a gap.
    if (i % 40 == 39) {
      EXPECT_TRUE(Eventually([&] { return healthy.next == published_; }));
    }
  }
  EXPECT_EQ(0u, healthy.gaps);
  EXPECT_LT(a_->topics().Stats().queued_bytes, size_t{13} << 20);
  thaw.set_value();
  EXPECT_TRUE(Eventually([&] { return frozen.next == published_; }));
  EXPECT_GT(frozen.gaps, 0u);
  c.reset();
  loop.join();
}

TEST_F(NodeTopicsTest, ALeaveWaitsForAPublishThatItRefusesDuringTheAnnouncement) {
  using Clock = std::chrono::steady_clock;
  boost::asio::io_context io(1);
  NodeOptions options = Patient("b");
  options.io = &io;
  auto b = Start(std::move(options));
  std::thread loop([&] { io.run(); });
  Tally tally;
  Subscribe(*b, tally);
  a_->topics().Finish();
  auto returned_at = std::async(std::launch::async, [&] {
    EXPECT_TRUE(a_->Leave(seconds(30)).ok());
    return Clock::now();
  });
  EXPECT_TRUE(Eventually([&] { return Alive(*b) == 1; }));
  std::promise<void> frozen, thaw;
  boost::asio::post(io, [&] {
    frozen.set_value();
    thaw.get_future().wait();
  });
  frozen.get_future().wait();
  EXPECT_FALSE(a_->topics().Publish("t", "0", seconds(0)).ok());
  Clock::time_point announcing_at;  // stays zero if this thread has missed the announcement
  EXPECT_TRUE(Eventually([&] {
    const Clock::time_point now = Clock::now();
    if (a_->View()->standing.left) return true;
    announcing_at = now;
    return false;
  }));
  EXPECT_GE(returned_at.get() - announcing_at, std::chrono::milliseconds(400));
  thaw.set_value();
  EXPECT_TRUE(Eventually([&] { return tally.gaps > 0; }));
  b.reset();
  loop.join();
}

TEST_F(NodeTopicsTest, ALateStartOfTheEmbeddersLoopIsNoPause) {
  boost::asio::io_context io(1);
  NodeOptions options = Options("b");
  options.io = &io;
  auto b = Start(std::move(options));
  const auto first = b->topics().Subscribe("t", nullptr).value();
  const auto second = b->topics().Subscribe("u", nullptr).value();
  const auto has_gap = [&] { return b->topics().Stats().gaps > 0; };
  EXPECT_FALSE(Eventually(has_gap, std::chrono::milliseconds(1'600)));  // the program initialises
  io.poll();
  EXPECT_FALSE(has_gap());
  std::thread loop([&] { io.run(); });
  b.reset();
  loop.join();
}

TEST_F(NodeTopicsTest, ASubscriptionOutlivesItsNode) {
  const auto subscription = a_->topics().Subscribe("t", nullptr).value();
  EXPECT_EQ(TopicItem::kReady, subscription->Take(seconds(20)).value().items.at(0).kind);
  std::thread reader(
      [&] { EXPECT_TRUE(absl::IsCancelled(subscription->Take(seconds(20)).status())); });
  a_.reset();
  reader.join();
}

TEST_F(NodeTopicsTest, AForkedChildCannotUseOrDisturbTheNode) {
  const auto b = Start(Patient("b"));
  Tally tally;
  Subscribe(*b, tally);
  Topics& topics = a_->topics();
  auto watch = a_->Watch([](const WatchItem&) {});
  Publish(100);
  ASSERT_TRUE(topics.Flush(seconds(20)).ok());
  EXPECT_TRUE(PassesInChild([&] {
    for (const absl::Status& status :
         {topics.Publish("t", "9", seconds(1)), topics.Flush(seconds(1)),
          topics.Subscribe("t", nullptr).status(), tally.subscription->Take(seconds(1)).status(),
          a_->Send("b", "x", seconds(1)), a_->SendDatagram("b", "x"), a_->SendEvent("e", "x"),
          a_->Withdraw("id"), a_->SetTags({}), a_->Leave(seconds(1))}) {
      EXPECT_EQ("NODE_NOT_READY", ErrorCode(status));
    }
    EXPECT_EQ("", a_->View()->leader);
    watch.reset();
    tally.subscription.reset();
    a_.reset();
  }));
  Publish(100);
  EXPECT_TRUE(Eventually([&] { return tally.next == published_; }));
  EXPECT_EQ(0u, tally.gaps);
}

TEST_F(NodeTopicsTest, AForkedChildEncryptsOnlyWithItsOwnState) {
  a_.reset();  // ThreadSanitizer allows no thread in the child of a process with threads
  const auto sealer =
      StreamSealer::Create(Options("a").keys.front(), {{1}}, {{2}}, StreamSequences().Next())
          .value();
  const std::vector<uint8_t> plaintext(8);
  std::string frame;
  EXPECT_TRUE(PassesInChild([&] {
    EXPECT_FALSE(sealer->Seal(plaintext, frame).ok());
    EXPECT_EQ("", frame);
    a_ = Start(Patient("a"));
    const auto b = Start(Patient("b"));
    EXPECT_TRUE(Eventually([&] { return Alive(*a_) == 2; }));
    a_.reset();
  }));
  EXPECT_TRUE(sealer->Seal(plaintext, frame).ok());
}

TEST_F(NodeTopicsTest, AJobPublishesRightAfterItsStart) {
  Tally tally;
  tally.subscription =
      a_->topics().Subscribe("t", [&](const TopicItem& item) { tally.Take(item); }).value();
  NodeOptions options = Options("job");
  options.join = {Address(*a_)};
  auto job = Start(std::move(options));
  ASSERT_TRUE(job->topics().Publish("t", "0", {}).ok());
  EXPECT_TRUE(job->topics().Flush(seconds(20)).ok());
  job.reset();
  EXPECT_TRUE(Eventually([&] { return tally.next == 1; }));
}

TEST_F(NodeTopicsTest, AnEvictedNodeRefusesCallsUntilItIsAcceptedAgain) {
  Topics& topics = a_->topics();
  const auto subscription = topics.Subscribe("t", nullptr).value();
  ASSERT_EQ(TopicItem::kReady, subscription->Take(seconds(20)).value().items.at(0).kind);
  NodeInternals(*a_).SetEvicted(true);
  EXPECT_EQ(GapReason::kNotMember, subscription->Take({}).value().items.at(0).reason);
  for (const absl::Status& status :
       {subscription->Take(seconds(20)).status(), topics.Publish("t", "x", {}), topics.Flush({}),
        a_->SendEvent("e", "")}) {
    EXPECT_EQ("EVICTED", ErrorCode(status));
  }
  NodeInternals(*a_).SetEvicted(false);
  EXPECT_EQ(TopicItem::kGap, subscription->Take({}).value().items.back().kind);
  EXPECT_TRUE(topics.Publish("t", "x", {}).ok());
  EXPECT_EQ("x", subscription->Take({}).value().items.at(0).payload);
}

TEST_F(NodeTopicsTest, RepliesThatCrossInCallbacksDoNotWaitForEachOther) {
  std::atomic<int> requests{0}, replies{0};
  std::vector<std::unique_ptr<Node>> nodes(2);
  for (size_t i = 0; i < nodes.size(); ++i) {
    NodeOptions options = Patient(i == 0 ? "b" : "c");
    options.on_message = [&, i](const ReceivedMessage& message) {
      if (message.payload == "reply") return static_cast<void>(++replies);
      ++requests;
      EXPECT_TRUE(Eventually([&] { return requests == 2; }));
      const absl::Status sent = nodes[i]->Send(message.from, "reply", seconds(20));
      EXPECT_TRUE(sent.ok() || ErrorCode(sent) == "MESSAGE_UNCONFIRMED") << Describe(sent);
    };
    nodes[i] = Start(std::move(options));
  }
  ASSERT_TRUE(Eventually([&] { return Alive(*nodes[0]) == 3 && Alive(*nodes[1]) == 3; }));
  EXPECT_TRUE(nodes[0]->SendAsync("c", "request", seconds(20), nullptr).ok());
  EXPECT_TRUE(nodes[1]->SendAsync("b", "request", seconds(20), nullptr).ok());
  EXPECT_TRUE(Eventually([&] { return replies == 2; }));
}

TEST_F(NodeTopicsTest, AnotherCallbackGetsTheResultOfSendUnlessItBlocksAMessage) {
  std::atomic<int> entered{0}, finished{0}, delivered{0};
  std::vector<std::unique_ptr<Node>> nodes;
  for (const char* name : {"b", "c"}) {
    NodeOptions options = Patient(name);
    options.on_message = [&](const ReceivedMessage&) { ++delivered; };
    nodes.push_back(Start(std::move(options)));
  }
  ASSERT_TRUE(Eventually([&] { return Alive(*nodes[0]) == 3 && Alive(*nodes[1]) == 3; }));
  for (size_t i = 0; i < nodes.size(); ++i) {
    nodes[i]->topics().WhenRoom("t", [&, i] {
      EXPECT_EQ("MESSAGE_REFUSED", ErrorCode(nodes[i]->Send("a", "x", seconds(20))));
      ++entered;
      EXPECT_TRUE(Eventually([&] { return entered == 2; }));
      const absl::Status status = nodes[i]->Send(i == 0 ? "c" : "b", "x", seconds(20));
      EXPECT_TRUE(status.ok() || ErrorCode(status) == "MESSAGE_UNCONFIRMED") << status;
      ++finished;
    });
  }
  EXPECT_TRUE(Eventually([&] { return finished == 2 && delivered == 2; }));
}

TEST_F(NodeTopicsTest, ALimitedNodeFollowsTheRuleInTheRecord) {
  const auto rule = [this](const std::string& allow, int64_t version) {
    const auto ca = Credentials::FromPem(authority_.certificate_pem, authority_.key_pem).value();
    return SignRecordEntry(*ca, kCluster, ToRecordEntry({"web", allow, version})).value();
  };
  const PemPair pair =
      IssueCertificate(authority_, {.identity = {kCluster, CertificateRole::kNode, "w"},
                                    .not_before_unix_s = now_ - 300,
                                    .not_after_unix_s = now_ + 86'400,
                                    .mark = {"web", "1"}})
          .value();
  NodeOptions options = Patient("w");
  options.tls.cert_pem = pair.certificate_pem;
  options.tls.key_pem = pair.key_pem;
  options.tls.evicted = rule("service:web,topic:t", 1);
  options.services = {{.name = "web", .port = 80}, {.name = "db", .port = 81}};
  const auto worker = Start(options);
  Tally tally;
  Subscribe(*worker, tally);
  for (const absl::Status& status :
       {worker->Offer({.name = "db", .id = "web", .port = 81}), worker->SendEvent("deploy", ""),
        worker->Query({.name = "load"}, nullptr, nullptr).status(), worker->Forget("a"),
        worker->Send("a", "x", seconds(20)), worker->SendDatagram("a", "x"),
        worker->topics().Publish("u", "x", seconds(20)),
        worker->topics().Subscribe("t", nullptr, {.prefix = true}).status()}) {
    EXPECT_EQ(ErrorCode(status), "NOT_PERMITTED") << status;
  }
  EXPECT_TRUE(worker->Offer({.name = "db", .port = 82}).ok());
  const auto serves_only = [this](const std::string& name) {
    const auto instances = a_->State()->Instances("");
    return instances.ok() && instances->size() == 1 && instances->front().service.name == name;
  };
  ASSERT_TRUE(Eventually([&] { return serves_only("web"); }, seconds(60)));
  ASSERT_TRUE(a_->MergeRecord(rule("service:db", 2)).ok());
  EXPECT_TRUE(serves_only("db"));
}

TEST_F(NodeTopicsTest, ANodeThatHasLeftPublishesNothing) {
  const auto b = Start(Patient("b"));
  ASSERT_TRUE(Eventually([&] { return Alive(*a_) == 2 && Alive(*b) == 2; }));
  ASSERT_TRUE(a_->UpdateState({.set = {{"key", "1"}}}).ok());
  ASSERT_TRUE(a_->Leave(seconds(20)).ok());
  for (const absl::Status& status :
       {a_->UpdateState({.set = {{"key", "2"}}}).status(), a_->Offer({.name = "web", .port = 80}),
        a_->SendEvent("e", ""), a_->topics().Publish("t", "x", {})}) {
    EXPECT_EQ("NODE_NOT_READY", ErrorCode(status));
  }
  EXPECT_TRUE(a_->UpdateState({.unset = {"key"}}).ok());
}

TEST_F(NodeTopicsTest, AForkedChildDoesNotKeepThePorts) {
  NodeOptions options = Options("a");
  options.bind = {Address(*a_)};
  WithIdleChild([&] {
    a_.reset();
    EXPECT_TRUE(Eventually([&] { return Node::Start(options).ok(); }));
  });
}

using ReplicaFlushTest = NodeTest;

TEST_F(ReplicaFlushTest, FlushFailsWhileADeadReplicaStillSeemsToRun) {
  const auto a = Start(Options("a"));
  NodeOptions options = Options("b");
  options.join = {Address(*a)};
  auto b = Start(std::move(options));
  auto subscription = b->topics().Subscribe("t", nullptr).value();
  ASSERT_TRUE(Eventually([&] { return !a->topics().Subscribers("t").empty(); }));
  NodeInternals(*a).ExpectMembersFor(seconds(600));
  ASSERT_TRUE(a->topics().Publish("t", "heard", seconds(5)).ok());
  EXPECT_EQ(a->topics().Flush(seconds(20)), absl::OkStatus());

  b.reset();
  ASSERT_TRUE(Eventually([&] { return StateOf(*a, "b") == MemberState::kDead; }));
  ASSERT_TRUE(a->topics().Publish("t", "unheard", seconds(5)).ok());
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(ErrorCode(a->topics().Flush(milliseconds(10))), "MESSAGE_TIMEOUT");
  }
  EXPECT_EQ(ClientTopicsOf(*a).Drain({}), absl::OkStatus()) << "a stop does not wait for it";
  NodeInternals(*a).ExpectMembersFor(milliseconds(50));
  EXPECT_EQ(a->topics().Flush(seconds(20)), absl::OkStatus());
}

}  // namespace
}  // namespace sotto
