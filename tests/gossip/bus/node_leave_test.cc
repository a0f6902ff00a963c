// What Node::Leave does with the messages of topics and of SendAsync.
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <utility>

#include "gossip/node/leave_status.h"
#include "gossip/node/node_internals.h"
#include "tests/gossip/node_fixture.h"

namespace sotto {
namespace {

class NodeLeaveTest : public NodeTest {
 protected:
  void TearDown() override {
    Release();
    sender_.reset();
    receiver_.reset();
    NodeTest::TearDown();
  }

  // A loaded machine must not cause a death.
  NodeOptions Patient(const std::string& name) {
    NodeOptions options = Options(name);
    options.protocol = ProtocolOptions::Wan();
    return options;
  }

  // The options of a node whose only seed has stopped.
  NodeOptions WithoutItsSeed() {
    NodeOptions options = Options("job");
    options.join = {Address(*Start(Options("seed")))};
    return options;
  }

  // The receiver confirms no message until Release().
  void StartPair() {
    NodeOptions options = Patient("receiver");
    options.on_message = [this](const ReceivedMessage&) {
      released_.wait();
      ++received_;
    };
    receiver_ = Start(std::move(options));
    options = Patient("sender");
    options.join = {Address(*receiver_)};
    sender_ = Start(std::move(options));
    ASSERT_TRUE(Eventually([&] { return Alive(*sender_) == 2 && Alive(*receiver_) == 2; }));
  }

  void Release() {
    if (!std::exchange(is_released_, true)) release_.set_value();
  }

  void SendMessages(int count) {
    const auto done = [this](const absl::Status& status) {
      if (status.ok()) ++confirmed_;
      if (ErrorCode(status) == "MESSAGE_TIMEOUT") ++expired_;
    };
    for (int i = 0; i < count; ++i) {
      ASSERT_TRUE(sender_->SendAsync("receiver", "job", seconds(30), done).ok());
    }
  }

  std::promise<void> release_;
  const std::shared_future<void> released_ = release_.get_future();
  bool is_released_ = false;
  std::atomic<int> received_{0}, confirmed_{0}, expired_{0};
  std::unique_ptr<Node> receiver_, sender_;
};

TEST_F(NodeLeaveTest, APublisherThatReachedNoSeedLeavesAndFails) {
  const auto job = Start(WithoutItsSeed());
  ASSERT_TRUE(job->topics().Publish("t", "x", {}).ok());
  job->topics().Finish();
  const absl::Status left = job->Leave(seconds(1));
  EXPECT_EQ("MESSAGE_TIMEOUT", ErrorCode(left));
  EXPECT_EQ(absl::OkStatus(), AnnouncementStatus(left));
  EXPECT_TRUE(job->View()->standing.left);
  EXPECT_EQ("MESSAGE_TIMEOUT", ErrorCode(job->Leave(seconds(1))));
}

TEST_F(NodeLeaveTest, AnEvictedPublisherSucceeds) {
  const auto job = Start(WithoutItsSeed());
  ASSERT_TRUE(job->topics().Publish("t", "x", {}).ok());
  NodeInternals(*job).SetEvicted(true);
  EXPECT_EQ(absl::OkStatus(), job->Leave(seconds(20)));
}

TEST_F(NodeLeaveTest, APublisherThatExpectsNobodySucceeds) {
  const auto job = Start(Options("job"));
  ASSERT_TRUE(job->topics().Publish("t", "x", {}).ok());
  EXPECT_EQ(absl::OkStatus(), job->Leave(seconds(20)));
}

TEST_F(NodeLeaveTest, APublisherThatCannotBlockAlsoLearnsOfTheLoss) {
  boost::asio::io_context io(1);
  NodeOptions options = WithoutItsSeed();
  options.io = &io;
  const auto job = Start(std::move(options));
  ASSERT_TRUE(job->topics().Publish("t", "x", {}).ok());
  absl::Status left;
  boost::asio::post(io, [&] { left = job->Leave(seconds(20)); });
  io.poll();
  EXPECT_EQ("MESSAGE_TIMEOUT", ErrorCode(left));
}

TEST(LeaveStatusTest, AFailedFlushKeepsTheResultOfTheAnnouncement) {
  const auto kind = absl::StatusCode::kDeadlineExceeded;
  const absl::Status unheard = CodedError(kind, codes::kLeaveTimeout, "unheard");
  const absl::Status both = LeaveStatus(CodedError(kind, codes::kMessageTimeout, "lost"), unheard);
  EXPECT_EQ("MESSAGE_TIMEOUT: lost", Describe(both));
  EXPECT_EQ(unheard, AnnouncementStatus(both));
  EXPECT_EQ(unheard, AnnouncementStatus(LeaveStatus(absl::OkStatus(), unheard)));
}

TEST_F(NodeLeaveTest, WaitsForQueuedMessagesBeforeItAnnounces) {
  StartPair();
  SendMessages(100);
  auto confirmed_at_return = std::async(std::launch::async, [&] {
    EXPECT_EQ(absl::OkStatus(), sender_->Leave(seconds(60)));
    return confirmed_.load();
  });
  EXPECT_TRUE(Eventually([&] { return !sender_->topics().PublishBatch("t", {}).ok(); }));
  EXPECT_TRUE(receiver_->IsResponsive(seconds(20)));
  EXPECT_EQ(2u, Alive(*receiver_));
  Release();
  EXPECT_EQ(100, confirmed_at_return.get());
  EXPECT_EQ(100, received_);
}

TEST_F(NodeLeaveTest, FailsTheRestAndRefusesARetryBeforeItReturns) {
  StartPair();
  SendMessages(100);
  std::string refusal;
  std::function<void(absl::Status)> retry = [&](const absl::Status&) {
    refusal = ErrorCode(sender_->SendAsync("receiver", "job", seconds(30), retry));
  };
  ASSERT_TRUE(sender_->SendAsync("receiver", "job", seconds(30), retry).ok());
  sender_->Leave(seconds(2)).IgnoreError();  // the announcement may need longer
  EXPECT_EQ(100, expired_);
  EXPECT_EQ("NODE_NOT_READY", refusal);
  sender_.reset();
}

TEST_F(NodeLeaveTest, InACallbackItLeavesTheResultsForLater) {
  StartPair();
  SendMessages(1);
  std::promise<int> expired_at_return;
  sender_->topics().WhenRoom("t", [&] {
    sender_->Leave(std::chrono::milliseconds(200)).IgnoreError();
    expired_at_return.set_value(expired_);
  });
  EXPECT_EQ(0, expired_at_return.get_future().get());
  EXPECT_TRUE(Eventually([&] { return expired_ == 1; }));
}

TEST_F(NodeLeaveTest, ACallbackThatOutlastsTheTimeoutFailsIt) {
  StartPair();
  const auto done = [this](const absl::Status&) { released_.wait(); };
  ASSERT_TRUE(sender_->SendAsync("receiver", "job", seconds(30), done).ok());
  EXPECT_EQ("MESSAGE_TIMEOUT", ErrorCode(sender_->Leave(std::chrono::milliseconds(200))));
}

TEST_F(NodeLeaveTest, TheDestructorRunsNoCallback) {
  StartPair();
  bool has_run = false;
  const auto done = [&](const absl::Status&) { has_run = true; };
  ASSERT_TRUE(sender_->SendAsync("receiver", "job", seconds(30), done).ok());
  sender_.reset();
  EXPECT_FALSE(has_run);
}

}  // namespace
}  // namespace sotto
