#include "catalog.h"

#include <chrono>
#include <functional>
#include <optional>
#include <utility>

namespace {

constexpr char kTopic[] = "catalog";  // each message is a key that has changed
constexpr char kLock[] = "catalog-report";

}  // namespace

absl::StatusOr<std::unique_ptr<Catalog>> Catalog::Start(sotto::Cluster& cluster,
                                                        Database& database) {
  std::unique_ptr<Catalog> catalog(new Catalog(cluster, database));

  auto subscription =
      cluster.topics().Subscribe(kTopic, std::bind_front(&Catalog::OnTopicItem, catalog.get()));
  if (!subscription.ok()) return subscription.status();
  catalog->subscription_ = *std::move(subscription);

  // sotto waits for the lock in the background, renews it, and waits again after a loss.
  auto lease = cluster.leases().Request(kLock, {.ttl = std::chrono::seconds(10)});
  if (!lease.ok()) return lease.status();
  catalog->lease_ = *std::move(lease);
  return catalog;
}

absl::StatusOr<std::string> Catalog::Get(const std::string& key) {
  std::unique_lock lock(mutex_);
  if (const auto hit = cache_.find(key); hit != cache_.end()) return hit->second.value;
  const uint64_t invalidations_before = invalidations_;
  const uint64_t expires_at_tick = ticks_ + kMaxAgeTicks;

  lock.unlock();  // a slow read must not block other callers
  absl::StatusOr<std::string> value = database_.Read(key);
  lock.lock();

  // If an invalidation arrived during the read, the value may already be stale.
  if (value.ok() && invalidations_ == invalidations_before) cache_[key] = {*value, expires_at_tick};
  return value;
}

absl::Status Catalog::Set(const std::string& key, const std::string& value) {
  // Write first, so that a node which reloads the key gets the new value.
  absl::Status status = database_.Write(key, value);
  if (status.ok()) {
    Invalidate(key);  // this node's own message would arrive after Set returns
    status = cluster_.topics().Publish(kTopic, key, std::chrono::seconds(1));
  }
  if (!status.ok()) has_failed_set_ = true;
  return status;
}

void Catalog::Finish() {
  if (!has_failed_set_) cluster_.topics().Finish();
}

absl::Status Catalog::Tick() {
  ExpireOldValues();
  // The lock can be lost at any time, so check it before each action.
  const std::optional<uint64_t> token = lease_->Token();
  return token ? database_.WriteReport(*token) : absl::OkStatus();
}

void Catalog::OnTopicItem(const sotto::TopicItem& item) {
  if (item.kind == sotto::TopicItem::kMessage) Invalidate(std::string(item.payload));
  if (item.kind == sotto::TopicItem::kReady) InvalidateAll();  // earlier messages are missing
  if (item.kind == sotto::TopicItem::kGap) InvalidateAll();    // some messages may be lost
}

void Catalog::Invalidate(const std::string& key) {
  const std::lock_guard lock(mutex_);
  ++invalidations_;
  cache_.erase(key);
}

void Catalog::InvalidateAll() {
  const std::lock_guard lock(mutex_);
  ++invalidations_;
  cache_.clear();
}

void Catalog::ExpireOldValues() {
  const std::lock_guard lock(mutex_);
  ++ticks_;
  std::erase_if(cache_, [this](const auto& item) { return item.second.expires_at_tick <= ticks_; });
}
