// Caches rows of the database, and drops an entry when any node has changed its row.
// Any thread may call any method.
#ifndef SOTTO_DOCS_EXAMPLES_FORUM_CACHE_H_
#define SOTTO_DOCS_EXAMPLES_FORUM_CACHE_H_

#include <sotto/agent.h>

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <utility>

class Cache {
 public:
  using Loader = std::function<std::string(const std::string& key)>;

  Cache(sotto::Cluster& cluster, Loader load) : cluster_(cluster), load_(std::move(load)) {}
  ~Cache() { stop_.request_stop(); }

  absl::Status Start() {
    auto subscription = cluster_.topics().Subscribe(kTopic, [this](const sotto::TopicItem& item) {
      const std::lock_guard lock(mutex_);
      if (item.kind == sotto::TopicItem::kMessage) {
        entries_.erase(std::string(item.payload));
      } else {
        entries_.clear();  // kReady and kGap mean that messages may be missing
      }
    });
    if (!subscription.ok()) return subscription.status();
    subscription_ = *std::move(subscription);
    Expire();
    return absl::OkStatus();
  }

  // It reads under the mutex, so no invalidation can overtake the read.
  std::string Get(const std::string& key) {
    const std::lock_guard lock(mutex_);
    if (!entries_.contains(key)) entries_.emplace(key, load_(key));
    return entries_[key];
  }

  // Call it after the database has the new value.
  void Invalidate(const std::string& key) {
    if (!cluster_.topics().Publish(kTopic, key, {}).ok()) cluster_.topics().ReportLoss(kTopic);
    const std::lock_guard lock(mutex_);
    entries_.erase(key);
  }

 private:
  static constexpr char kTopic[] = "forum-cache";

  // No invalidation crosses a partition, so entries need a maximum age.
  void Expire() {
    cluster_.After(std::chrono::minutes(5), [this] { Expire(); }, stop_.get_token());
    const std::lock_guard lock(mutex_);
    entries_.clear();
  }

  sotto::Cluster& cluster_;
  const Loader load_;
  std::stop_source stop_;
  std::mutex mutex_;  // guards entries_
  std::map<std::string, std::string> entries_;
  std::unique_ptr<sotto::TopicSubscription> subscription_;
};

#endif  // SOTTO_DOCS_EXAMPLES_FORUM_CACHE_H_
