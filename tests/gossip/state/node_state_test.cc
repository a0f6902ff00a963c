// Member state and services of real nodes on loopback.
#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "tests/gossip/node_fixture.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

StateEntries KeysAt(const Node& node, const std::string& member) {
  const ClusterStateRef state = node.State();
  const StateDocument* document = state->StateOf(member);
  return document ? SelectStateKeys(*document->entries) : StateEntries();
}

class NodeStateTest : public NodeTest {
 protected:
  std::unique_ptr<Node> Join(NodeOptions options, const Node& seed) {
    options.join = {Address(seed)};
    std::unique_ptr<Node> node = Start(std::move(options));
    EXPECT_TRUE(Eventually([&] { return node->State()->ready(); }));
    return node;
  }
};

TEST_F(NodeStateTest, AJoinerHasEveryDocumentOnceItIsReady) {
  // Together they need more than one batch of a sync.
  StateEntries large;
  for (const char* key : {"a", "b", "c", "d"}) large[key].assign(16'000, '\xff');
  std::vector<std::unique_ptr<Node>> nodes;
  for (int i = 0; i < 10; ++i) {
    NodeOptions options = Options("n" + std::to_string(i));
    options.protocol = ProtocolOptions::Lan();
    options.state = large;
    nodes.push_back(i == 0 ? Start(std::move(options)) : Join(std::move(options), *nodes[0]));
  }
  for (const auto& node : nodes) {
    ASSERT_TRUE(Eventually([&] { return node->State()->Documents().size() == 10; }));
  }
  const auto joiner = Join(Options("joiner"), *nodes[0]);
  for (int i = 0; i < 10; ++i) EXPECT_TRUE(KeysAt(*joiner, "n" + std::to_string(i)) == large) << i;

  SOTTO_ASSERT_OK(nodes[3]->UpdateState({.set = {{"e", "small"}}, .unset = {"a"}}));
  large.erase("a");
  large["e"] = "small";
  EXPECT_TRUE(KeysAt(*nodes[3], "n3") == large);
  EXPECT_TRUE(Eventually([&] { return KeysAt(*joiner, "n3") == large; }));
  EXPECT_EQ(joiner->Stats().protocol.state_rejected, 0u);
}

TEST_F(NodeStateTest, AServiceWatcherFollowsHealthAndLeaving) {
  const auto a = Start(Options("a"));
  std::atomic<int> served{-1};
  const auto watch = a->WatchState(WatchService(
      "web", [&](const auto& instances) { served = static_cast<int>(instances.size()); }));
  ASSERT_TRUE(Eventually([&] { return served == 0; }));
  NodeOptions options = Options("b");
  Service web{.name = "web", .port = 8080};
  options.services = {web};
  const auto b = Join(std::move(options), *a);
  ASSERT_TRUE(Eventually([&] { return served == 1; }));
  EXPECT_EQ(ToString(a->State()->Owners("web", "key")->owners[0].endpoint), "127.0.0.1:8080");
  web.status = ServiceStatus::kDraining;
  SOTTO_ASSERT_OK(b->Offer(web));
  ASSERT_TRUE(Eventually([&] { return served == 0; }));
  SOTTO_ASSERT_OK(b->Offer({.name = "web", .id = "second", .port = 8081}));
  ASSERT_TRUE(Eventually([&] { return served == 1; }));
  SOTTO_ASSERT_OK(b->Withdraw("web"));
  EXPECT_TRUE(
      Eventually([&] { return a->State()->Instances("web", InstanceFilter::kAll)->size() == 1; }));
  b->Leave(seconds(5)).IgnoreError();
  EXPECT_TRUE(Eventually([&] { return served == 0; }));
}

TEST_F(NodeStateTest, AJoinerCanVerifyADocumentAfterItsCertificateWasRenewed) {
  NodeOptions options = Options("a");
  options.state = {{"k", "v"}};
  const auto a = Start(std::move(options));
  const auto b = Join(Options("b"), *a);
  SOTTO_ASSERT_OK(a->ReloadTls(Certificate("a", authority_)));
  const uint64_t version = a->State()->StateOf("a")->version;
  EXPECT_EQ(version, Incarnation::Of(1, 2).value());
  ASSERT_TRUE(Eventually([&] { return b->State()->StateOf("a")->version == version; }));
  EXPECT_EQ(KeysAt(*Join(Options("c"), *b), "a"), (StateEntries{{"k", "v"}}));
}

TEST_F(NodeStateTest, AFailedUpdateChangesNothing) {
  NodeOptions options = Options("a");
  std::vector<StateEntries> stored;
  options.services = {{.name = "web", .port = 80}};
  options.persist_state = [&](const StateEntries& keys) {
    if (keys.contains("full")) return absl::ResourceExhaustedError("the disk is full");
    stored.push_back(keys);
    return absl::OkStatus();
  };
  const auto a = Start(options);
  const uint64_t version = a->UpdateState({.set = {{"k", "v"}}}).value();
  EXPECT_THAT(a->UpdateState({.set = {{"k", "v"}}, .if_version = version}), IsOkAndHolds(version));
  EXPECT_THAT(a->UpdateState({.set = {{"full", ""}}}),
              HasKind(absl::StatusCode::kResourceExhausted));
  EXPECT_THAT(a->UpdateState({.unset = {"k"}, .if_version = version - 1}),
              HasCode("STATE_VERSION_CONFLICT"));
  EXPECT_THAT(a->UpdateState({.set = {{"x", std::string(20'000, 'v')}}, .unset = {"k"}}),
              HasCode("STATE_TOO_LARGE"));
  EXPECT_EQ(a->State()->StateOf("a")->version, version);
  EXPECT_EQ(stored, std::vector<StateEntries>{KeysAt(*a, "a")});
  options.services[0].port = 0;
  EXPECT_THAT(Node::Start(options).status(), HasCode("SERVICE_INVALID"));
}

TEST_F(NodeStateTest, AHungDiskDoesNotBlockAChangeOfHealth) {
  NodeOptions options = Options("a");
  std::promise<void> entered, released;
  options.persist_state = [&](const StateEntries&) {
    entered.set_value();
    released.get_future().wait();
    return absl::OkStatus();
  };
  const auto a = Start(std::move(options));
  std::thread writer([&] { SOTTO_EXPECT_OK(a->UpdateState({.set = {{"k", "v"}}})); });
  entered.get_future().wait();
  SOTTO_EXPECT_OK(a->Offer({.name = "web", .port = 80}));
  EXPECT_TRUE(KeysAt(*a, "a").empty());
  released.set_value();
  writer.join();
  EXPECT_EQ(a->State()->StateOf("a")->entries->size(), 2u);
}

TEST_F(NodeStateTest, ConcurrentWritersLoseNoUpdate) {
  const auto a = Start(Options("a"));
  const auto b = Join(Options("b"), *a);
  const auto write = [&](const std::string& key) {
    for (int i = 1; i <= 500; ++i) {
      SOTTO_EXPECT_OK(a->UpdateState({.set = {{key, std::to_string(i)}}}));
      a->WatchState([](const ClusterStateRef&) {}).reset();
    }
  };
  std::thread other(write, "x");
  write("y");
  other.join();
  EXPECT_TRUE(
      Eventually([&] { return KeysAt(*b, "a") == StateEntries{{"x", "500"}, {"y", "500"}}; }));
}

TEST_F(NodeStateTest, ALateJoinNeverGivesAnEmptyList) {
  NodeOptions options = Options("a");
  options.services = {{.name = "web", .port = 80}};
  const auto a = Start(std::move(options));
  const auto b = Start(Options("b"));
  ASSERT_TRUE(Eventually([&] { return b->State()->ready(); }));
  SOTTO_ASSERT_OK(b->Join({Address(*a)}, seconds(10)));
  ASSERT_TRUE(Eventually([&] { return b->State()->ready(); }));
  EXPECT_EQ(b->State()->Instances("web")->size(), 1u);
}

TEST_F(NodeStateTest, AFailureIsDetectedWhileAMemberWritesFlatOut) {
  NodeOptions options = Options("writer");
  for (int i = 0; i < 64; ++i) options.services.push_back({"web", std::to_string(i), "", 80});
  const auto writer = Start(std::move(options));
  const auto reader = Join(Options("reader"), *writer);
  auto victim = Join(Options("victim"), *writer);
  ASSERT_TRUE(Eventually([&] { return Alive(*reader) == 3 && Alive(*writer) == 3; }));
  const auto watch = writer->WatchState([](const ClusterStateRef&) {});
  std::atomic<bool> is_done{false};
  std::thread thread([&] {
    for (int i = 0; !is_done; ++i) {
      SOTTO_EXPECT_OK(writer->UpdateState({.set = {{"load", std::to_string(i)}}}));
    }
  });
  EXPECT_TRUE(Eventually([&] { return KeysAt(*reader, "writer").contains("load"); }));
  victim.reset();
  EXPECT_TRUE(Eventually([&] {
    return StateOf(*writer, "victim") == MemberState::kDead &&
           StateOf(*reader, "victim") == MemberState::kDead;
  }));
  EXPECT_EQ(reader->State()->Instances("web")->size(), 64u);
  is_done = true;
  thread.join();
}

}  // namespace
}  // namespace sotto
