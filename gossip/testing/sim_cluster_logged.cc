#include "gossip/testing/sim_cluster_logged.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/base/status_macros.h"

namespace sotto::testing {
namespace {

// Take() still returns queued items after the SimCluster is destroyed, so the pointer is weak.
void LogTopicItem(const std::weak_ptr<SimLog>& weak_log, const std::string& node,
                  const std::string& topic, const TopicItem& item) {
  if (item.kind == TopicItem::kMessage) return;
  const std::shared_ptr<SimLog> log = weak_log.lock();
  if (!log) return;
  if (item.kind == TopicItem::kReady) return log->AddEvent("topic " + topic + " is ready on", node);
  log->AddEvent("topic " + topic + " has a gap (" + std::string(ToString(item.reason)) + ") on",
                node);
}

class LoggedSubscription final : public TopicSubscription {
 public:
  LoggedSubscription(std::unique_ptr<TopicSubscription> inner, Topics::Callback log_item)
      : inner_(std::move(inner)), log_item_(std::move(log_item)) {}

  absl::StatusOr<TopicItems> Take(std::chrono::milliseconds timeout) override {
    absl::StatusOr<TopicItems> taken = inner_->Take(timeout);
    if (taken.ok()) std::ranges::for_each(taken->items, log_item_);
    return taken;
  }

 private:
  const std::unique_ptr<TopicSubscription> inner_;
  const Topics::Callback log_item_;
};

class LoggedTopics final : public Topics {
 public:
  LoggedTopics(std::shared_ptr<Topics> inner, SimLog& log, std::string node)
      : inner_(std::move(inner)), log_(log), node_(std::move(node)) {}

  absl::StatusOr<std::unique_ptr<TopicSubscription>> Subscribe(std::string_view topic,
                                                               Callback callback,
                                                               SubscribeOptions options) override {
    const Callback log_item =
        std::bind_front(LogTopicItem, log_.weak_from_this(), node_, std::string(topic));
    if (callback) {
      callback = [log_item, call = std::move(callback)](const TopicItem& item) {
        log_item(item);
        call(item);
      };
    }
    SOTTO_ASSIGN_OR_RETURN(std::unique_ptr<TopicSubscription> subscription,
                           inner_->Subscribe(topic, std::move(callback), std::move(options)));
    return std::make_unique<LoggedSubscription>(std::move(subscription), log_item);
  }
  void WhenRoom(std::string_view topic, std::function<void()> callback) override {
    inner_->WhenRoom(topic, std::move(callback));
  }
  absl::Status PublishBatch(std::string_view topic,
                            std::span<const std::string_view> payloads) override {
    return inner_->PublishBatch(topic, payloads);
  }
  absl::Status Publish(std::string_view topic, std::string_view payload,
                       std::chrono::milliseconds timeout) override {
    return inner_->Publish(topic, payload, timeout);
  }
  absl::Status Flush(std::chrono::milliseconds timeout) override { return inner_->Flush(timeout); }
  std::vector<std::string> Subscribers(std::string_view topic) override {
    return inner_->Subscribers(topic);
  }
  TopicStats Stats() override { return inner_->Stats(); }
  void Finish() override { inner_->Finish(); }
  void ReportLoss(std::string_view topic) override { inner_->ReportLoss(topic); }

 private:
  const std::shared_ptr<Topics> inner_;
  SimLog& log_;
  const std::string node_;
};

class LoggedLeases final : public Leases {
 public:
  LoggedLeases(std::shared_ptr<Leases> inner, SimLog& log, std::string node)
      : inner_(std::move(inner)), log_(log), node_(std::move(node)) {}

  absl::StatusOr<std::unique_ptr<Lease>> Request(std::string_view name,
                                                 LeaseOptions options) override {
    const auto log_change = [&log = log_, lock = "lock " + std::string(name) + ":", node = node_](
                                const std::string& verb) { log.AddEvent(lock, node + verb); };
    options.on_acquired = [log_change, call = std::move(options.on_acquired)](uint64_t token) {
      log_change(" acquires it with token " + std::to_string(token));
      if (call) call(token);
    };
    options.on_lost = [log_change, call = std::move(options.on_lost)] {
      log_change(" loses it");
      if (call) call();
    };
    return inner_->Request(name, std::move(options));
  }
  void SetVoters(VoterChange change, std::function<void(absl::Status)> done) override {
    inner_->SetVoters(std::move(change), std::move(done));
  }

 private:
  const std::shared_ptr<Leases> inner_;
  SimLog& log_;
  const std::string node_;
};

}  // namespace

std::unique_ptr<Topics> LogTopics(std::shared_ptr<Topics> topics, SimLog& log, std::string node) {
  return std::make_unique<LoggedTopics>(std::move(topics), log, std::move(node));
}

std::unique_ptr<Leases> LogLeases(std::shared_ptr<Leases> leases, SimLog& log, std::string node) {
  return std::make_unique<LoggedLeases>(std::move(leases), log, std::move(node));
}

}  // namespace sotto::testing
