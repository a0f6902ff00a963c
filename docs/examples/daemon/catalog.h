// The application: a cache on every node, and a job on one node at a time.
//
// It uses sotto only through sotto::Cluster, reads no clock and starts no thread. The same class
// therefore runs on a server (main.cc) and in the simulator (catalog_test.cc).
// Any thread may call any method.
#ifndef SOTTO_DOCS_EXAMPLES_DAEMON_CATALOG_H_
#define SOTTO_DOCS_EXAMPLES_DAEMON_CATALOG_H_

#include <sotto/agent.h>

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "database.h"

class Catalog {
 public:
  // No invalidation crosses a partition, so a value can be stale for this many calls of Tick().
  static constexpr uint64_t kMaxAgeTicks = 60;

  // `cluster` and `database` must outlive the catalog.
  static absl::StatusOr<std::unique_ptr<Catalog>> Start(sotto::Cluster& cluster,
                                                        Database& database);

  absl::StatusOr<std::string> Get(const std::string& key);
  // Writes the database, and invalidates the key on all nodes. Repeat the call after an error.
  absl::Status Set(const std::string& key, const std::string& value);
  // Call it once a second. It expires old values, and runs the job if this node holds the lock.
  absl::Status Tick();
  // Call it after the last Set(), and before the node leaves. The other nodes then keep their
  // caches, unless an invalidation was lost.
  void Finish();

 private:
  struct Entry {
    std::string value;
    uint64_t expires_at_tick;
  };

  Catalog(sotto::Cluster& cluster, Database& database) : cluster_(cluster), database_(database) {}

  void OnTopicItem(const sotto::TopicItem& item);
  void Invalidate(const std::string& key);
  void InvalidateAll();
  void ExpireOldValues();

  sotto::Cluster& cluster_;
  Database& database_;
  std::atomic<bool> has_failed_set_ = false;

  std::mutex mutex_;  // guards the next three members
  std::map<std::string, Entry> cache_;
  uint64_t invalidations_ = 0;
  uint64_t ticks_ = 0;

  std::unique_ptr<sotto::Lease> lease_;
  // The last member is destroyed first, so no callback can see a partly destroyed catalog.
  std::unique_ptr<sotto::TopicSubscription> subscription_;
};

#endif  // SOTTO_DOCS_EXAMPLES_DAEMON_CATALOG_H_
