// A program's own implementation of the public interfaces needs only the methods of 0.10.0.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/cluster.h"

namespace sotto {
namespace {

using Timeout = std::chrono::milliseconds;

struct MockCluster : Cluster {
  using Handle = std::unique_ptr<Subscription>;

  MOCK_METHOD(const std::string&, name, (), (const, override));
  MOCK_METHOD(std::shared_ptr<const NodeView>, View, (), (const, override));
  MOCK_METHOD(Handle, Watch, (WatchCallback, WatchOptions), (override));
  MOCK_METHOD(absl::Status, SetTags, (std::vector<Tag>), (override));
  MOCK_METHOD(ClusterStateRef, State, (), (const, override));
  MOCK_METHOD(Handle, WatchState, (StateWatcher), (override));
  MOCK_METHOD(absl::StatusOr<uint64_t>, UpdateState, (const StateUpdate&), (override));
  MOCK_METHOD(absl::Status, SendEvent, (std::string_view, std::string_view, bool), (override));
  MOCK_METHOD(absl::StatusOr<QueryId>, Query, (QueryParams, QueryReplyCallback, QueryEndCallback),
              (override));
  MOCK_METHOD(absl::Status, Answer, (const QueryId&, std::string_view), (override));
  MOCK_METHOD(absl::Status, SendAsync,
              (std::string_view, std::string, Timeout, std::function<void(absl::Status)>),
              (override));
  MOCK_METHOD(Handle, WatchMessages, (MessageCallback), (override));
  MOCK_METHOD(Topics&, topics, (), (override));
  MOCK_METHOD(Leases&, leases, (), (override));
};

struct FixedLease : Lease {
  std::optional<uint64_t> Token() const override { return 1; }
  std::chrono::nanoseconds Remaining() const override { return {}; }
  absl::Status LastFailure() const override { return absl::OkStatus(); }
};

TEST(MockClusterTest, TheCallsOfAMockFailInsteadOfHanging) {
  MockCluster cluster;
  EXPECT_TRUE(absl::IsUnimplemented(cluster.Serve("logs", [](const Call&) {}).status()));
  absl::Status status;
  cluster.Call("gw-2", "logs", "", Timeout(1),
               [&](const MemberReply& reply) { status = reply.payload.status(); });
  EXPECT_TRUE(absl::IsUnimplemented(status));
  EXPECT_EQ(FixedLease().Holder(), std::nullopt);
}

}  // namespace
}  // namespace sotto
