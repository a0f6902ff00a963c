// Calls, timers and the visibility of callbacks on real nodes, with their threads.
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <future>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "gossip/bus/bus_driver.h"
#include "gossip/node/node_internals.h"
#include "tests/gossip/node_fixture.h"

namespace sotto {
namespace {

class NodeCallsTest : public NodeTest {
 protected:
  void SetUp() override {
    NodeTest::SetUp();
    a_ = Start(Options("a"));
    NodeOptions options = Options("b");
    options.join = {Address(*a_)};
    options.tags = {{"role", "server"}};
    options.log = [this](const LogRecord& record) {
      const std::lock_guard lock(mutex_);
      if (record.event == "callback_threw") exceptions_.push_back(FormatRecord(record));
    };
    b_ = Start(std::move(options));
    ASSERT_TRUE(Eventually([&] { return Alive(*a_) == 2 && Alive(*b_) == 2; }));
    Serve(*b_, "echo", [](const Call& call) { call.Reply(call.payload()); });
  }
  void Serve(Node& node, const char* name, Cluster::CallHandler handler) {
    serving_.push_back(NodeInternals(node).bus().Serve(name, std::move(handler), {}).value());
  }
  BusDriver& caller() { return NodeInternals(*a_).bus(); }
  // The payload, or the error's code.
  std::string Ask(const char* name, std::string payload = "", const char* member = "b") {
    const MemberReply reply =
        caller().CallAndWait(member, name, std::move(payload), seconds(20)).at(0);
    return reply.payload.value_or(ErrorCode(reply.payload.status()));
  }

  std::mutex mutex_;
  std::vector<std::string> exceptions_;
  std::unique_ptr<Node> a_;
  std::unique_ptr<Node> b_;
  std::vector<std::unique_ptr<Cluster::Subscription>> serving_;
};

TEST_F(NodeCallsTest, ThreadsGetTheirOwnRepliesThroughKeyRotations) {
  std::atomic<bool> is_over = false;
  std::vector<std::jthread> threads;
  for (const size_t size : {size_t{0}, size_t{100}, size_t{1} << 20, size_t{1} << 20}) {
    threads.emplace_back([&, size] {
      for (char letter = 'a'; !is_over;
           letter = letter == 'z' ? 'a' : static_cast<char>(letter + 1)) {
        const std::string payload(size, letter);
        const std::string reply = Ask("echo", payload);
        EXPECT_TRUE(reply == payload) << reply.substr(0, 30);
      }
    });
  }
  std::vector<ClusterKeyRef> keys = Options("a").keys;
  for (uint8_t generation = 2; generation <= 4; ++generation) {
    const uint64_t answered = a_->Stats().calls_answered;
    EXPECT_TRUE(Eventually([&] { return a_->Stats().calls_answered > answered + 20; }));
    const KeyId active = keys.back()->id();
    keys.push_back(ClusterKey::Create(KeyBytes(generation, 32), kCluster, generation).value());
    for (const KeyId sealing : {active, keys.back()->id()}) {
      for (Node* node : {a_.get(), b_.get()}) EXPECT_TRUE(node->SetKeys(keys, sealing).ok());
    }
  }
  is_over = true;
  threads.clear();
  EXPECT_EQ(a_->Stats().calls_failed, 0U);
  EXPECT_EQ(a_->Stats().calls_answered, b_->Stats().calls_received);
}

TEST_F(NodeCallsTest, AnotherThreadCanReplyAlsoAfterItsNodeIsGone) {
  std::promise<Call> first;
  std::promise<Call> second;
  Serve(*b_, "later",
        [&](const Call& call) { (call.payload() == "1" ? first : second).set_value(call); });
  const std::jthread worker([&] {
    first.get_future().get().Reply("done");
    const Call call = second.get_future().get();
    EXPECT_TRUE(b_->Leave(seconds(5)).ok());
    b_.reset();
    call.Reply("late");
  });
  EXPECT_EQ(Ask("later", "1"), "done");
  EXPECT_EQ(Ask("later", "2"), "MESSAGE_UNCONFIRMED");
}

TEST_F(NodeCallsTest, ALeaveWaitsForTheCallbacksOfRetries) {
  std::vector<Call> kept;
  Serve(*b_, "never", [&](const Call& call) { kept.push_back(call); });
  std::atomic<int> ended = 0;
  Cluster::ReplyCallback retry;
  retry = [&](const MemberReply&) {
    if (ended < 1'000) caller().Call("b", "never", "", seconds(60), retry, {});
    ++ended;
  };
  caller().Call("b", "never", "", seconds(60), retry, {});
  EXPECT_EQ(a_->Leave(seconds(4)), absl::OkStatus());
  EXPECT_EQ(ended, 1'001);
  a_.reset();
  b_.reset();
}

TEST_F(NodeCallsTest, RepliesThatWereGivenBeforeALeaveArrive) {
  constexpr int kCalls = 30;
  std::vector<Call> kept;
  Serve(*b_, "later", [&](const Call& call) { kept.push_back(call); });
  std::atomic<int> answered = 0;
  const Cluster::ReplyCallback done = [&](const MemberReply& one) { answered += one.payload.ok(); };
  for (int i = 0; i < kCalls; ++i) caller().Call("b", "later", "", seconds(60), done, {});
  ASSERT_EQ(Ask("echo", "behind them"), "behind them");
  for (const Call& call : kept) call.Reply(std::string(size_t{1} << 20, 'x'));
  EXPECT_EQ(b_->Leave(seconds(60)), absl::OkStatus());
  b_.reset();
  EXPECT_TRUE(Eventually([&] { return answered == kCalls; }));
  a_.reset();
}

TEST_F(NodeCallsTest, ABlockingCallInACallbackFailsInsteadOfDeadlocking) {
  Serve(*a_, "nested", [this](const Call& call) { call.Reply(Ask("nested", "", "a")); });
  EXPECT_EQ(Ask("nested", "", "a"), "MUST_NOT_BLOCK");
}

TEST_F(NodeCallsTest, ACancellationWaitsForARunningCallback) {
  for (const bool is_timer : {false, true}) {
    std::stop_source stop;
    std::atomic<bool> has_begun = false;
    std::atomic<bool> has_returned = false;
    const auto callback = [&] {
      has_begun = true;
      EXPECT_TRUE(Eventually([&] { return stop.stop_requested(); }));
      EXPECT_EQ(a_->Stats().calls_open, 0U);  // takes the node lock
      has_returned = true;
    };
    if (is_timer) {
      NodeInternals(*a_).After(milliseconds(1), callback, stop.get_token());
    } else {
      caller().Call("b", "echo", "", seconds(20),
                    Cluster::ReplyCallback([&](const MemberReply&) { callback(); }),
                    stop.get_token());
    }
    ASSERT_TRUE(Eventually([&] { return has_begun.load(); }));
    EXPECT_GT(a_->Stats().callback_running_for, Duration());
    stop.request_stop();
    EXPECT_TRUE(has_returned);
  }
}

TEST_F(NodeCallsTest, ACancelledTimerFreesItsCallbackAndMayOutliveItsNode) {
  const auto captured = std::make_shared<int>();
  std::stop_source early;
  std::stop_source late;
  NodeInternals(*a_).After(std::chrono::hours(1), [captured] { FAIL(); }, early.get_token());
  NodeInternals(*a_).After(milliseconds::max(), [] { FAIL(); }, late.get_token());
  early.request_stop();
  EXPECT_TRUE(Eventually([&] { return captured.use_count() == 1; }));
  a_.reset();
  late.request_stop();
}

TEST_F(NodeCallsTest, ExceptionsAreCountedAndLoggedAtALimitedRate) {
  Serve(*b_, "throw", [](const Call&) { throw std::runtime_error("planted bug"); });
  for (int i = 0; i < 50; ++i) ASSERT_EQ(Ask("throw"), "MESSAGE_FAILED");
  EXPECT_EQ(b_->Stats().callback_exceptions, 50U);
  b_.reset();
  ASSERT_GE(exceptions_.size(), 5U);
  EXPECT_LT(exceptions_.size(), 20U);
  EXPECT_EQ(exceptions_[0], "callback_threw exception=\"planted bug\" total=1");
}

TEST_F(NodeCallsTest, AViewFindsAMemberWithItsTagsAndAddress) {
  const auto view = a_->View();
  EXPECT_EQ(view->Find("c"), nullptr);
  EXPECT_EQ(view->Find("aa"), nullptr);
  const MemberInfo* member = view->Find("b");
  ASSERT_NE(member, nullptr);
  EXPECT_EQ(member->tag("role"), "server");
  EXPECT_EQ(member->tag("zone"), std::nullopt);
  EXPECT_EQ(member->address(), b_->View()->bound.front());
  EXPECT_EQ(MemberInfo().address(), std::nullopt);
}

}  // namespace
}  // namespace sotto
