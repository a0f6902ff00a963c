// A small map on every node. An entry outlives its author, for as long as any node has it.
//
// A node publishes its changes. After a start or a gap, it fetches the other nodes' copies,
// and publishes the result if they differ. Any thread may call any method.
#ifndef SOTTO_DOCS_EXAMPLES_FORUM_SHARED_MAP_H_
#define SOTTO_DOCS_EXAMPLES_FORUM_SHARED_MAP_H_

#include <sotto/agent.h>

#include <chrono>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <iomanip>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <sstream>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

class SharedMap {
 public:
  explicit SharedMap(sotto::Cluster& cluster) : cluster_(cluster) {}
  ~SharedMap() { stop_.request_stop(); }

  absl::Status Start() {
    auto serving = cluster_.Serve(kName, [this](const sotto::Call& call) { call.Reply(Copy()); });
    if (!serving.ok()) return serving.status();
    serving_ = *std::move(serving);
    auto subscription = cluster_.topics().Subscribe(kName, [this](const sotto::TopicItem& item) {
      if (item.kind == sotto::TopicItem::kMessage) {
        Merge(std::string(item.payload));
      } else {
        Fetch();
      }
    });
    if (!subscription.ok()) return subscription.status();
    subscription_ = *std::move(subscription);
    return absl::OkStatus();
  }

  // The highest version of a key wins. The time of the change is a good one.
  absl::Status Set(const std::string& key, const std::string& value, int64_t version) {
    const std::string change = Format(key, {version, value});
    if (Copy().size() + change.size() > kBytesMax) {
      return absl::ResourceExhaustedError("the shared map is full");
    }
    Merge(change);
    Publish(change);
    return absl::OkStatus();
  }

  std::optional<std::string> Get(const std::string& key) const {
    const std::lock_guard lock(mutex_);
    const auto entry = entries_.find(key);
    return entry == entries_.end() ? std::nullopt : std::optional(entry->second.value);
  }

 private:
  struct Entry {
    int64_t version = 0;
    std::string value;
    auto operator<=>(const Entry&) const = default;
  };

  static constexpr char kName[] = "forum-map";  // of the topic and of the call
  static constexpr std::chrono::seconds kPatience{5};
  // A copy must fit into a reply of 1 MiB, also after the sides of a partition have merged.
  static constexpr size_t kBytesMax = size_t{256} << 10;

  static std::string Format(const std::string& key, const Entry& entry) {
    std::ostringstream text;
    text << std::quoted(key) << ' ' << entry.version << ' ' << std::quoted(entry.value) << '\n';
    return text.str();
  }

  std::string Copy() const {
    const std::lock_guard lock(mutex_);
    std::string text;
    for (const auto& [key, entry] : entries_) text += Format(key, entry);
    return text;
  }

  void Merge(const std::string& text) {
    const std::lock_guard lock(mutex_);
    std::istringstream input(text);
    std::string key;
    for (Entry entry; input >> std::quoted(key) >> entry.version >> std::quoted(entry.value);) {
      if (!entries_.contains(key) || entry > entries_[key]) entries_[key] = entry;
    }
  }

  void Publish(const std::string& changes) {
    if (!cluster_.topics().Publish(kName, changes, {}).ok()) cluster_.topics().ReportLoss(kName);
  }

  // One fetch runs at a time. A gap during a fetch needs another, because its copies may be older.
  void Fetch() {
    needs_fetch_ = is_fetching_;
    if (std::exchange(is_fetching_, true)) return;
    const auto done = [this](const std::vector<sotto::MemberReply>& copies) { OnCopies(copies); };
    cluster_.CallAll(kName, "", kPatience, done, stop_.get_token());
  }

  void OnCopies(const std::vector<sotto::MemberReply>& copies) {
    is_fetching_ = false;
    bool has_failed = false;
    std::set<std::string> distinct;
    for (const sotto::MemberReply& copy : copies) {
      // A limited host may not be allowed to change the map, so its copy must not change it either.
      if (copy.is_limited) continue;
      if (copy.payload.ok()) Merge(*distinct.insert(*copy.payload).first);
      const bool has_no_map = sotto::ErrorCode(copy.payload.status()) == "MESSAGE_REFUSED";
      has_failed |= !copy.payload.ok() && !has_no_map;
    }
    // A node gets no gap for an entry whose author it has not met, so publish the merged copy.
    if (distinct.size() > 1) Publish(Copy());
    if (has_failed) {
      is_fetching_ = true;
      const auto retry = [this] {
        is_fetching_ = false;
        Fetch();
      };
      cluster_.After(kPatience, retry, stop_.get_token());
    } else if (needs_fetch_) {
      Fetch();
    }
  }

  sotto::Cluster& cluster_;
  std::stop_source stop_;
  bool is_fetching_ = false;  // only callbacks use these two
  bool needs_fetch_ = false;
  mutable std::mutex mutex_;  // guards entries_
  std::map<std::string, Entry> entries_;
  std::unique_ptr<sotto::Cluster::Subscription> serving_;
  std::unique_ptr<sotto::TopicSubscription> subscription_;
};

#endif  // SOTTO_DOCS_EXAMPLES_FORUM_SHARED_MAP_H_
