#include "gossip/agent/agent_cluster.h"

#include <chrono>
#include <functional>
#include <stop_token>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/bus/calling_cluster.h"
#include "gossip/bus/message_receivers.h"
#include "gossip/node/node_internals.h"

namespace sotto {
namespace {

class NodeSubscription final : public Cluster::Subscription {
 public:
  explicit NodeSubscription(std::unique_ptr<Node::Subscription> inner) : inner_(std::move(inner)) {}

 private:
  const std::unique_ptr<Node::Subscription> inner_;
};

class AgentCluster final : public CallingCluster {
 public:
  AgentCluster(std::string name, Node& node, Leases& leases)
      : CallingCluster(NodeInternals(node).bus()),
        name_(std::move(name)),
        node_(node),
        leases_(leases) {}

  const std::string& name() const override { return name_; }
  std::shared_ptr<const NodeView> View() const override { return node_.View(); }
  std::unique_ptr<Subscription> Watch(WatchCallback callback, WatchOptions options) override {
    return std::make_unique<NodeSubscription>(node_.Watch(std::move(callback), options));
  }
  absl::Status SetTags(std::vector<Tag> tags) override { return node_.SetTags(std::move(tags)); }

  ClusterStateRef State() const override { return node_.State(); }
  std::unique_ptr<Subscription> WatchState(StateWatcher watcher) override {
    return std::make_unique<NodeSubscription>(node_.WatchState(std::move(watcher)));
  }
  absl::StatusOr<uint64_t> UpdateState(const StateUpdate& update) override {
    return node_.UpdateState(update);
  }

  absl::Status SendEvent(std::string_view name, std::string_view payload, bool coalesce) override {
    return node_.SendEvent(name, payload, coalesce);
  }
  absl::StatusOr<QueryId> Query(QueryParams params, QueryReplyCallback on_reply,
                                QueryEndCallback on_end) override {
    return node_.Query(std::move(params), std::move(on_reply), std::move(on_end));
  }
  absl::Status Answer(const QueryId& query, std::string_view payload) override {
    return node_.Answer(query, payload);
  }
  absl::Status SendAsync(std::string_view member, std::string payload,
                         std::chrono::milliseconds timeout,
                         std::function<void(absl::Status)> done) override {
    return node_.SendAsync(member, std::move(payload), timeout, std::move(done));
  }
  std::unique_ptr<Subscription> WatchMessages(MessageCallback callback) override {
    return NodeInternals(node_).message_receivers().Add(std::move(callback));
  }

  void After(std::chrono::milliseconds delay, std::function<void()> callback,
             std::stop_token stop) override {
    NodeInternals(node_).After(delay, std::move(callback), std::move(stop));
  }

  Topics& topics() override { return node_.topics(); }
  Leases& leases() override { return leases_; }

 private:
  const std::string name_;
  Node& node_;
  Leases& leases_;
};

}  // namespace

std::unique_ptr<Cluster> MakeAgentCluster(std::string name, Node& node, Leases& leases) {
  return std::make_unique<AgentCluster>(std::move(name), node, leases);
}

}  // namespace sotto
