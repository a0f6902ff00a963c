// What all parts of a node share: the protocol, the statement cache, the reporter and the strand.
//
// Ownership: one shared object (NodeParts) owns the context and the parts, so parts can refer to
// each other by reference. A coroutine keeps that owner alive with Hold(). A completion handler
// does not: it is wrapped in IfAlive() or IfRunning(), and may then capture `this`.
// Threads: the strand, or any thread that holds the node lock (decision 0009). executor(), lock(),
// Hold() and the wrapped handlers' ownership check are safe on any thread.
// Errors: none.
#ifndef SOTTO_GOSSIP_NODE_NODE_CONTEXT_H_
#define SOTTO_GOSSIP_NODE_NODE_CONTEXT_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/base/clock.h"
#include "gossip/base/group_refusal.h"
#include "gossip/node/node_callbacks.h"
#include "gossip/node/node_internals.h"
#include "gossip/node/node_reporter.h"
#include "gossip/node/reached_addresses.h"
#include "gossip/protocol/protocol.h"
#include "gossip/protocol/protocol_values.h"
#include "gossip/wire/statement_cache.h"
#include "sotto/certificate.h"
#include "sotto/node.h"
#include "sotto/options.h"
#include "sotto/statement.h"
#include "sotto/time.h"

namespace boost::asio {
class any_io_executor;
}

namespace sotto {

class NodeContext {
 public:
  // `options.seed` must be final: 0 is not replaced by a random seed here.
  NodeContext(const InternalNodeOptions& options, const boost::asio::any_io_executor& executor,
              std::shared_ptr<std::recursive_mutex> lock, std::shared_ptr<CallbackRunner> runner,
              TrustStoreRef trust, SelfIdentity self);
  ~NodeContext();
  NodeContext(const NodeContext&) = delete;
  NodeContext& operator=(const NodeContext&) = delete;

  // Call both before any part starts an asynchronous operation.
  void SetOwner(std::weak_ptr<void> owner) { owner_ = std::move(owner); }
  void SetActionLoop(std::function<void()> loop) { action_loop_ = std::move(loop); }

  const std::string& cluster() const { return cluster_; }
  const std::string& name() const { return name_; }
  const ProtocolOptions& options() const { return options_; }
  Protocol& protocol() { return protocol_; }
  StatementCache& cache() { return cache_; }
  NodeReporter& reporter() { return reporter_; }
  ReachedAddresses& reached() { return reached_; }
  const ReachedAddresses& reached() const { return reached_; }
  NodeStats& stats() { return reporter_.stats(); }
  void OnSync(const SyncReport& report) const {
    if (on_sync_) on_sync_(report);
  }
  const std::shared_ptr<CallbackRunner>& runner() const { return runner_; }
  // The same as runner() unless NodeOptions::post_disk_work is set.
  const std::shared_ptr<CallbackRunner>& disk_runner() const { return disk_runner_; }
  // The strand. Each of its handlers holds lock().
  const boost::asio::any_io_executor& executor() const { return *executor_; }
  std::recursive_mutex& lock() const { return *lock_; }

  absl::Status CheckOwnRule(Permission permission, std::string_view subject) const {
    return CheckGroupRule(protocol_.rules(), protocol_.own_group(), permission, subject);
  }

  bool stopped() const { return stopped_; }
  void MarkStopped() { stopped_ = true; }

  // Performs the protocol's pending actions. Call it after every input to the protocol.
  void RunActions() const {
    if (action_loop_) action_loop_();
  }
  // Passes statements that waited for a certificate to the protocol.
  void Release(const std::vector<StatementRef>& statements);
  uint64_t statements_released() const { return statements_released_; }  // for tests

  // A pointer to `part` that keeps the owner alive. The caller must know that it is alive now.
  template <typename Part>
  std::shared_ptr<Part> Hold(Part* part) const {
    return std::shared_ptr<Part>(std::shared_ptr<void>(owner_), part);
  }
  // The result calls `handler` unless the owner has been destroyed.
  template <typename Handler>
  auto IfAlive(Handler handler) const {
    return [owner = owner_, handler = std::move(handler)](auto&&... args) {
      if (const auto held = owner.lock()) handler(std::forward<decltype(args)>(args)...);
    };
  }
  // The result calls `handler` unless the node has stopped. It must run on the strand.
  template <typename Handler>
  auto IfRunning(Handler handler) const {
    return IfAlive([this, handler = std::move(handler)](auto&&... args) {
      if (!stopped_) handler(std::forward<decltype(args)>(args)...);
    });
  }

  // Runs `work` as an application callback, without the node lock, and then the function that it
  // returns (if any) on the strand, unless the node has stopped. `work` must not use any part.
  using Work = std::function<std::function<void()>()>;
  void RunAsCallback(Work work) const { RunOn(*runner_, std::move(work)); }
  // The same on disk_runner().
  void RunAsDiskWork(Work work) const;
  // While this holds, drop requests that would add disk work. Their senders repeat them.
  bool IsDiskQueueFull() const { return *disk_queue_size_ >= kDiskQueueMax; }

 private:
  static constexpr int kDiskQueueMax = 64;

  void RunOn(CallbackRunner& target, Work work) const;

  const std::string cluster_;
  const std::string name_;
  const ProtocolOptions options_;
  const std::shared_ptr<std::recursive_mutex> lock_;
  const std::unique_ptr<const boost::asio::any_io_executor> executor_;
  const std::shared_ptr<CallbackRunner> runner_;
  const std::shared_ptr<CallbackRunner> disk_runner_;
  const std::shared_ptr<std::atomic<int>> disk_queue_size_ = std::make_shared<std::atomic<int>>(0);
  NodeReporter reporter_;
  const std::function<void(const SyncReport&)> on_sync_;
  StatementCache cache_;
  Protocol protocol_;
  ReachedAddresses reached_;
  std::weak_ptr<void> owner_;
  std::function<void()> action_loop_;
  uint64_t statements_released_ = 0;
  bool stopped_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_NODE_CONTEXT_H_
