// The subscriptions of one node: it fills their queues, and limits their memory.
//
// Ownership: belongs to BusDriver, and refers to its machine. Threads: call it under the node lock.
// Errors: none.
#ifndef SOTTO_GOSSIP_BUS_LOCAL_TOPICS_H_
#define SOTTO_GOSSIP_BUS_LOCAL_TOPICS_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "gossip/bus/topic_subscriber.h"
#include "gossip/protocol/bus/machine.h"
#include "gossip/protocol/bus/pattern.h"

namespace sotto {

class LocalTopics {
 public:
  LocalTopics(const bus::Machine& machine, size_t unread_bytes_max)
      : machine_(machine), unread_bytes_max_(unread_bytes_max) {}

  void Add(const std::string& pattern, std::shared_ptr<TopicSubscriber> subscriber);
  // True if it was the pattern's last subscriber.
  bool Remove(const std::string& pattern, const std::shared_ptr<TopicSubscriber>& subscriber);
  // The node has stopped.
  void CancelAll();

  bool contains(const std::string& pattern) const { return topics_.contains(pattern); }
  bool Matches(std::string_view topic) const;
  size_t patterns() const { return topics_.size(); }
  uint64_t subscriptions() const { return subscriptions_; }
  const std::shared_ptr<GapCounts>& gaps() const { return gaps_; }

  // Why this node is no longer a member, or OK.
  const absl::Status& membership() const { return membership_; }
  // An error from either of these suspends a subscription. It gets a gap before and afterwards.
  void SetMembership(const absl::Status& status);
  void UpdatePermissions(const std::function<absl::Status(std::string_view pattern)>& check_rule);

  void Deliver(const bus::DeliverTopic& action);
  // `from` is this node's name.
  void DeliverOwn(const std::string& from, std::string_view topic,
                  std::span<const std::string_view> payloads);
  // The same, with a topic for each payload.
  void DeliverOwnMixed(const std::string& from, std::span<const std::string_view> topics,
                       std::span<const std::string_view> payloads);
  // An empty topic stands for all.
  void ReportOwnLoss(const std::string& from, std::string_view topic);

 private:
  struct LocalTopic {
    std::vector<std::shared_ptr<TopicSubscriber>> subscribers;
    bool is_ready = false;
    absl::Status permission;  // an error while this node's rule forbids the subscription
  };

  void ReportGap(GapReason reason);
  void Push(TopicSubscriber& subscriber, const bus::DeliveryRef& delivery);
  void PushReady(const std::string& topic, TopicSubscriber& subscriber);
  // Call it after `added` was pushed. Over the shared limit, the longest queues overflow.
  void LimitUnreadBytes(const bus::Delivery& added);
  size_t MeasureUnreadBytes() const;

  const bus::Machine& machine_;
  const size_t unread_bytes_max_;
  size_t unread_bytes_ = 0;  // an upper bound: the last measurement plus what was pushed since
  std::map<std::string, LocalTopic, std::less<>> topics_;  // by pattern
  bus::PatternIndex index_;
  absl::Status membership_;
  uint64_t subscriptions_ = 0;
  const std::shared_ptr<GapCounts> gaps_ = std::make_shared<GapCounts>();
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BUS_LOCAL_TOPICS_H_
