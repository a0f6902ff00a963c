// Competes for a lock, and steps aside once if this node is cut off from the others.
//
// A database still grants the lock to a replica that reaches nobody, and that leader's messages
// would be lost. Any thread may call any method.
#ifndef SOTTO_DOCS_EXAMPLES_FORUM_LEADER_H_
#define SOTTO_DOCS_EXAMPLES_FORUM_LEADER_H_

#include <sotto/agent.h>

#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>

class Leader {
 public:
  explicit Leader(sotto::Cluster& cluster) : cluster_(cluster) {}
  ~Leader() { stop_.request_stop(); }

  absl::Status Start() {
    auto lease = cluster_.leases().Request("forum-leader", {.ttl = kTtl});
    if (!lease.ok()) return lease.status();
    const std::lock_guard lock(mutex_);
    lease_ = *std::move(lease);
    cluster_.After(kTtl / 10, [this] { Check(); }, stop_.get_token());
    return absl::OkStatus();
  }

  // Set while this node leads. Check it before each action, and pass it to the database.
  std::optional<uint64_t> Token() const {
    const std::lock_guard lock(mutex_);
    return lease_ ? lease_->Token() : std::nullopt;
  }

  // The leader, as this node last saw it.
  std::optional<std::string> Name() const {
    const std::lock_guard lock(mutex_);
    return lease_ ? lease_->Holder() : std::nullopt;
  }

 private:
  static constexpr std::chrono::seconds kTtl{10};

  void Check() {
    const std::shared_ptr<const sotto::NodeView> view = cluster_.View();
    const bool is_cut_off = view->standing.isolated || view->standing.minority;
    // A sole survivor looks cut off too. It keeps the lock if nobody else has taken it.
    const bool has_rival = Name().value_or(cluster_.name()) != cluster_.name();
    if (!is_cut_off || has_rival) has_stepped_aside_ = false;
    if (!is_cut_off || !Token() || std::exchange(has_stepped_aside_, true)) {
      return cluster_.After(kTtl / 10, [this] { Check(); }, stop_.get_token());
    }
    cluster_.After(2 * kTtl, [this] { Start().IgnoreError(); }, stop_.get_token());
    const std::lock_guard lock(mutex_);
    lease_.reset();
  }

  sotto::Cluster& cluster_;
  std::stop_source stop_;
  bool has_stepped_aside_ = false;  // only callbacks use it
  mutable std::mutex mutex_;        // guards lease_
  std::unique_ptr<sotto::Lease> lease_;
};

#endif  // SOTTO_DOCS_EXAMPLES_FORUM_LEADER_H_
