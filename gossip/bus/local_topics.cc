#include "gossip/bus/local_topics.h"

#include <algorithm>
#include <utility>

namespace sotto {

void LocalTopics::Add(const std::string& pattern, std::shared_ptr<TopicSubscriber> subscriber) {
  if (!contains(pattern)) index_.Add(pattern);
  LocalTopic& local = topics_[pattern];
  local.subscribers.push_back(std::move(subscriber));
  ++subscriptions_;
  if (local.is_ready) PushReady(pattern, *local.subscribers.back());
}

bool LocalTopics::Remove(const std::string& pattern,
                         const std::shared_ptr<TopicSubscriber>& subscriber) {
  --subscriptions_;
  const auto it = topics_.find(pattern);
  std::erase(it->second.subscribers, subscriber);
  if (!it->second.subscribers.empty()) return false;
  topics_.erase(it);
  index_.Remove(pattern);
  return true;
}

void LocalTopics::CancelAll() {
  for (const auto& [topic, local] : std::exchange(topics_, {})) {
    for (const auto& subscriber : local.subscribers) subscriber->Cancel();
  }
}

bool LocalTopics::Matches(std::string_view topic) const {
  bool has_match = false;
  index_.ForEachMatch(topics_, topic, [&](const auto&, const auto&) { has_match = true; });
  return has_match;
}

void LocalTopics::SetMembership(const absl::Status& status) {
  if (status == membership_) return;
  if (!status.ok()) ReportGap(GapReason::kNotMember);
  membership_ = status;
  for (const auto& [topic, local] : topics_) {
    for (const auto& subscriber : local.subscribers) {
      subscriber->SetMembership(status.ok() ? local.permission : status);
      if (local.is_ready) PushReady(topic, *subscriber);
    }
  }
  if (status.ok()) ReportGap(GapReason::kOverflow);
}

void LocalTopics::UpdatePermissions(
    const std::function<absl::Status(std::string_view pattern)>& check_rule) {
  for (auto& [topic, local] : topics_) {
    const absl::Status status = check_rule(topic);
    if (std::exchange(local.permission, status).ok() == status.ok() || !membership_.ok()) continue;
    const auto gap = std::make_shared<const bus::Delivery>(
        bus::Delivery{.gap = status.ok() ? GapReason::kOverflow : GapReason::kNotMember});
    for (const auto& subscriber : local.subscribers) {
      Push(*subscriber, gap);
      subscriber->SetMembership(status);
      if (local.is_ready) PushReady(topic, *subscriber);
    }
  }
}

void LocalTopics::DeliverOwn(const std::string& from, std::string_view topic,
                             std::span<const std::string_view> payloads) {
  bus::DeliveryRef delivery;
  index_.ForEachMatch(topics_, topic, [&](const std::string&, const LocalTopic& local) {
    for (const auto& subscriber : local.subscribers) {
      if (!subscriber->includes_own()) continue;
      if (!delivery) {
        const auto batch = std::make_shared<bus::Batch>(bus::Batch{.topic = std::string(topic)});
        for (const std::string_view payload : payloads) batch->Add(topic, payload);
        delivery = std::make_shared<const bus::Delivery>(bus::Delivery{from, batch});
      }
      Push(*subscriber, delivery);
    }
  });
  if (delivery) LimitUnreadBytes(*delivery);
}

void LocalTopics::DeliverOwnMixed(const std::string& from, std::span<const std::string_view> topics,
                                  std::span<const std::string_view> payloads) {
  if (topics_.empty() || payloads.empty()) return;
  const auto batch = std::make_shared<bus::Batch>();
  const auto takes_own = [](const LocalTopic& local) {
    return std::ranges::any_of(local.subscribers, &TopicSubscriber::includes_own);
  };
  for (size_t i = 0; i < payloads.size(); ++i) {
    bool is_wanted = false;
    index_.ForEachMatch(topics_, topics[i], [&](const std::string&, const LocalTopic& local) {
      is_wanted = is_wanted || takes_own(local);
    });
    if (is_wanted) batch->Add(topics[i], payloads[i]);
  }
  if (batch->sizes.empty()) return;
  for (auto& [pattern, part] : machine_.subscriptions().Route(batch).parts) {
    const LocalTopic& local = topics_.at(pattern);
    if (!takes_own(local)) continue;
    const auto delivery =
        std::make_shared<const bus::Delivery>(bus::Delivery{from, std::move(part)});
    for (const auto& subscriber : local.subscribers) {
      if (subscriber->includes_own()) Push(*subscriber, delivery);
    }
    LimitUnreadBytes(*delivery);
  }
}

void LocalTopics::ReportOwnLoss(const std::string& from, std::string_view topic) {
  if (!membership_.ok()) return;
  const auto gap = std::make_shared<const bus::Delivery>(
      bus::Delivery{from, nullptr, GapReason::kLateSubscription});
  for (const auto& [pattern, local] : topics_) {
    if (!local.permission.ok() || !bus::LossAffects(pattern, topic)) continue;
    for (const auto& subscriber : local.subscribers) {
      if (subscriber->includes_own()) Push(*subscriber, gap);
    }
  }
  LimitUnreadBytes(*gap);
}

void LocalTopics::Push(TopicSubscriber& subscriber, const bus::DeliveryRef& delivery) {
  unread_bytes_ += sizeof(bus::DeliveryRef);
  subscriber.Push(delivery);
}

void LocalTopics::PushReady(const std::string& topic, TopicSubscriber& subscriber) {
  if (!membership_.ok() || !topics_.at(topic).permission.ok()) return;
  for (const bus::DeliveryRef& gap : machine_.GapsBeforeReady(topic)) Push(subscriber, gap);
  Push(subscriber, std::make_shared<const bus::Delivery>());
}

void LocalTopics::Deliver(const bus::DeliverTopic& action) {
  const bus::Delivery& delivery = *action.delivery;
  if (!membership_.ok() && (delivery.batch || delivery.gap)) return;
  auto [it, end] = topics_.equal_range(action.topic);
  if (action.topic.empty()) {
    it = topics_.begin();
    end = topics_.end();
  }
  for (; it != end; ++it) {
    const bool is_ready_notice = !delivery.batch && !delivery.gap;
    it->second.is_ready |= is_ready_notice;
    if (!it->second.permission.ok()) continue;
    for (const auto& subscriber : it->second.subscribers) {
      if (is_ready_notice) {
        PushReady(it->first, *subscriber);
      } else {
        Push(*subscriber, action.delivery);
      }
    }
    LimitUnreadBytes(delivery);
  }
}

void LocalTopics::ReportGap(GapReason reason) {
  Deliver(
      bus::DeliverTopic{{}, std::make_shared<const bus::Delivery>(bus::Delivery{.gap = reason})});
}

size_t LocalTopics::MeasureUnreadBytes() const {
  size_t bytes = 0;
  for (const auto& [topic, local] : topics_) {
    // Among subscriptions that get the same messages, the longest queue contains the others.
    size_t with_own = 0;
    size_t without_own = 0;
    for (const auto& subscriber : local.subscribers) {
      size_t& longest = subscriber->includes_own() ? with_own : without_own;
      longest = std::max(longest, subscriber->QueuedBytes());
      bytes += subscriber->QueuedDeliveries() * sizeof(bus::DeliveryRef);
    }
    bytes += with_own + without_own;
  }
  return bytes;
}

void LocalTopics::LimitUnreadBytes(const bus::Delivery& added) {
  unread_bytes_ += added.cost();
  if (unread_bytes_ <= unread_bytes_max_) return;
  std::multimap<size_t, TopicSubscriber*, std::greater<>> longest_first;
  for (const auto& [topic, local] : topics_) {
    for (const auto& subscriber : local.subscribers) {
      longest_first.emplace(subscriber->QueuedBytes(), subscriber.get());
    }
  }
  // The headroom keeps measurements rare.
  const size_t target = unread_bytes_max_ - unread_bytes_max_ / 16;
  for (const auto& [bytes, subscriber] : longest_first) {
    unread_bytes_ = MeasureUnreadBytes();
    if (unread_bytes_ <= target) return;
    subscriber->Overflow();
  }
}

}  // namespace sotto
