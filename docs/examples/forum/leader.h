// Competes for a lock, and steps aside once if this node is cut off from the others.
//
// A database still grants the lock to a replica that reaches nobody, and that leader's messages
// would be lost. Any thread may call any method.
#ifndef SOTTO_DOCS_EXAMPLES_FORUM_LEADER_H_
#define SOTTO_DOCS_EXAMPLES_FORUM_LEADER_H_

#include <sotto/cluster.h>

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
    watch_ = cluster_.Watch([this](const sotto::WatchItem& item) { OnView(*item.view); },
                            {.takes_earlier_events = false});
    return Request();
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
  absl::Status Request() {
    auto lease = cluster_.leases().Request("forum-leader", {.ttl = sotto::kDefaultLeaseTtl});
    if (!lease.ok()) return lease.status();
    const std::lock_guard lock(mutex_);
    lease_ = *std::move(lease);
    return absl::OkStatus();
  }

  void OnView(const sotto::NodeView& view) {
    const bool was_cut_off = is_cut_off_;
    is_cut_off_ = view.standing.isolated || view.standing.minority;
    if (was_cut_off || !is_cut_off_ || !Token()) return;
    // A sole survivor looks cut off too. If nobody takes the lock meanwhile, it leads again.
    const auto ask_again = [this] { Request().IgnoreError(); };
    cluster_.After(2 * sotto::kDefaultLeaseTtl, ask_again, stop_.get_token());
    const std::lock_guard lock(mutex_);
    lease_.reset();
  }

  sotto::Cluster& cluster_;
  std::stop_source stop_;
  bool is_cut_off_ = false;   // only callbacks use it
  mutable std::mutex mutex_;  // guards lease_
  std::unique_ptr<sotto::Lease> lease_;
  // The last member is destroyed first, so no callback can see a partly destroyed object.
  std::unique_ptr<sotto::Cluster::Subscription> watch_;
};

#endif  // SOTTO_DOCS_EXAMPLES_FORUM_LEADER_H_
