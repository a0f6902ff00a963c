// BusDriver: subscribing.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "gossip/bus/bus_driver.h"
#include "sotto/coded_error.h"

namespace sotto {

class BusDriver::Handle final : public DeliverySubscription {
 public:
  Handle(std::weak_ptr<BusDriver> driver, std::string topic,
         std::shared_ptr<TopicSubscriber> subscriber)
      : driver_(std::move(driver)), topic_(std::move(topic)), subscriber_(std::move(subscriber)) {}
  ~Handle() override {
    if (fork_.InChild()) {
      NeverDestroy(subscriber_);
      return;
    }
    if (const auto driver = driver_.lock()) driver->Unsubscribe(topic_, subscriber_);
    subscriber_->Close();
  }

  absl::StatusOr<TopicItems> Take(std::chrono::milliseconds timeout) override {
    SOTTO_RETURN_IF_ERROR(fork_.Check());
    if (timeout.count() <= 0 || subscriber_->HasItems()) return subscriber_->Take({});
    return subscriber_->Take(MayBlock() ? std::min(timeout, kWaitMax)
                                        : std::chrono::milliseconds(0));
  }
  absl::StatusOr<std::vector<bus::DeliveryRef>> TakeDeliveries() override {
    SOTTO_RETURN_IF_ERROR(fork_.Check());
    return subscriber_->TakeDeliveries({});
  }

 private:
  bool MayBlock() const {
    const auto driver = driver_.lock();
    return driver && driver->MayBlock();
  }

  const ForkGuard fork_;
  const std::weak_ptr<BusDriver> driver_;
  const std::string topic_;
  const std::shared_ptr<TopicSubscriber> subscriber_;
};

absl::StatusOr<std::unique_ptr<TopicSubscription>> BusDriver::Subscribe(std::string_view topic,
                                                                        Callback callback,
                                                                        SubscribeOptions options) {
  SOTTO_RETURN_IF_ERROR(fork_.Check());
  SOTTO_RETURN_IF_ERROR(ValidateTopic(topic));
  const std::string name = options.prefix ? bus::PrefixPattern(topic) : std::string(topic);
  const auto subscriber = std::make_shared<TopicSubscriber>(runner_, std::move(callback),
                                                            std::move(options), local_.gaps());
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return NodeStopped();
  SOTTO_RETURN_IF_ERROR(local_.membership());
  SOTTO_RETURN_IF_ERROR(CheckOwnRule(name));
  const bool is_new = !local_.contains(name);
  if (is_new && local_.patterns() >= kTopicsMax) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kTopicsExhausted,
                      absl::StrCat("this node already subscribes to ", kTopicsMax,
                                   " topics, which is the limit; end a subscription first"));
  }
  Step();  // earlier changes of the member list are no gap for this subscription
  if (is_new) Machine().Subscribe(name);
  local_.Add(name, subscriber);
  StepLater();
  return std::make_unique<Handle>(weak_from_this(), name, subscriber);
}

void BusDriver::Unsubscribe(const std::string& topic,
                            const std::shared_ptr<TopicSubscriber>& subscriber) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_ || !local_.Remove(topic, subscriber)) return;
  Machine().Unsubscribe(topic);
  StepLater();
}

std::vector<std::string> BusDriver::Subscribers(std::string_view topic) {
  if (fork_.InChild()) return {};
  const std::lock_guard lock(*lock_);
  std::vector<std::string> names = machine_.Subscribers(topic);
  if (local_.Matches(topic)) names.push_back(name_);
  std::ranges::sort(names);
  names.erase(std::unique(names.begin(), names.end()), names.end());
  return names;
}

TopicStats BusDriver::Stats() {
  if (fork_.InChild()) return {};
  const std::lock_guard lock(*lock_);
  TopicStats stats{.published = published_,
                   .received = machine_.received(),
                   .queued_bytes = machine_.QueuedBytes(),
                   .subscriptions = local_.subscriptions()};
  for (size_t reason = 0; reason < kGapReasons; ++reason) {
    stats.gaps += stats.gaps_by_reason[reason] = (*local_.gaps())[reason];
  }
  return stats;
}

}  // namespace sotto
