#include "gossip/server/topics/subscriber_pool.h"

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/base/check.h"
#include "gossip/bus/topic_subscriber.h"
#include "gossip/protocol/bus/subscriber_queue.h"
#include "gossip/protocol/nearly_full.h"
#include "gossip/server/api/topics/frames.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr size_t kHeldMessageBytesMax = size_t{64} << 20;
// A stalled client keeps a copy of one write. Writes of each size take at most 16 MiB in total.
constexpr size_t kFewSubscribers = 64;
constexpr size_t kWriteBytesForFew = size_t{256} << 10;
constexpr size_t kWriteBytesForMany = size_t{16} << 10;
constexpr size_t kFrameHeadBytesMax = 512;

// Renders deliveries as frames, in pieces. A piece can end inside a payload.
class FrameCursor {
 public:
  FrameCursor() = default;
  FrameCursor(std::vector<bus::DeliveryRef> taken, bool names_topics)
      : names_topics_(names_topics), deliveries_(std::move(taken)) {}

  const std::vector<bus::DeliveryRef>& deliveries() const { return deliveries_; }
  bool done() const { return next_ == deliveries_.size(); }

  std::string Next(size_t bytes) {
    using Kind = api::TopicFrame::Kind;
    std::string out;
    for (; !done() && out.size() < bytes; ++next_) {
      const bus::Delivery& delivery = *deliveries_[next_];
      if (delivery.batch) {
        if (!AppendMessages(delivery.from, *delivery.batch, bytes, &out)) break;
      } else if (delivery.gap) {
        api::AppendFrame({Kind::kGap, delivery.from, ToString(*delivery.gap)}, &out);
      } else {
        api::AppendFrame({Kind::kReady, "", ""}, &out);
      }
    }
    return out;
  }

 private:
  struct Position {
    size_t index = 0;
    size_t topics_offset = 0;
    size_t data_offset = 0;
  };

  void BeginMessage(std::string_view from, const bus::Batch& batch, std::string* out) {
    std::string_view topic = batch.topic;
    if (const size_t at = position_.topics_offset; at < batch.topics.size()) {
      topic = std::string_view(batch.topics).substr(at + 1, static_cast<uint8_t>(batch.topics[at]));
      position_.topics_offset += 1 + topic.size();
    }
    const size_t size = batch.sizes[position_.index++];
    payload_ = std::string_view(batch.data).substr(position_.data_offset, size);
    position_.data_offset += size;
    api::AppendMessageHead(from, names_topics_ ? topic : "", size, out);
  }

  // Returns whether the batch is finished.
  bool AppendMessages(std::string_view from, const bus::Batch& batch, size_t bytes,
                      std::string* out) {
    if (out->size() + batch.cost() > bytes / 16) out->reserve(bytes + kFrameHeadBytesMax);
    while (out->size() < bytes) {
      if (payload_) {
        const std::string_view part = payload_->substr(0, bytes - out->size());
        out->append(part);
        payload_->remove_prefix(part.size());
        if (!payload_->empty()) return false;
        out->push_back('\n');
        payload_.reset();
      }
      if (position_.index == batch.sizes.size()) {
        position_ = {};
        return true;
      }
      BeginMessage(from, batch, out);
    }
    return false;
  }

  bool names_topics_ = false;
  std::vector<bus::DeliveryRef> deliveries_;
  size_t next_ = 0;
  Position position_;                        // in the batch of that delivery
  std::optional<std::string_view> payload_;  // the rest of a frame that has begun
};

const char* SubscriptionLimitHint(size_t limit) {
  return limit < kAppSubscriptionsMax ? "; for more, raise the node's limit of open files" : "";
}

}  // namespace

// It ends when the node's membership does, so that the client reconnects and learns the reason.
class SubscriberPool::Stream final : public HttpStream {
 public:
  Stream(std::shared_ptr<SubscriberPool> pool, std::unique_ptr<TopicSubscription> subscription,
         bool names_topics, std::function<void()> wake)
      : pool_(std::move(pool)),
        // A node returns no other kind of subscription.
        subscription_(std::static_pointer_cast<DeliverySubscription>(
            std::shared_ptr<TopicSubscription>(std::move(subscription)))),
        names_topics_(names_topics),
        wake_(std::move(wake)) {
    SOTTO_CHECK(subscription_ != nullptr);
    ++pool_->size_;
  }
  ~Stream() override {
    Release();
    --pool_->size_;
  }

  std::string Take() override {
    if (state_ != State::kOpen) return "";
    if (cursor_.done()) {
      auto taken = subscription_->TakeDeliveries();
      if (!taken.ok()) {
        state_ = State::kOver;
        return ": ended\n";  // the server looks at state() again after it has written this comment
      }
      cursor_ = FrameCursor(*std::move(taken), names_topics_);
    }
    std::string out =
        cursor_.Next(pool_->size_ <= kFewSubscribers ? kWriteBytesForFew : kWriteBytesForMany);
    if (cursor_.done()) {
      Release();
    } else {
      Hold();
    }
    return out;
  }
  State state() const override { return state_; }
  std::string_view content_type() const override { return "application/octet-stream"; }
  // The subscription's queue is bounded, and a reader that falls behind gets a gap.
  bool has_write_deadline() const override { return false; }

 private:
  void Hold() {
    std::list<Stream*>& holders = pool_->holders_;
    if (place_) return holders.splice(holders.end(), holders, *place_);
    place_ = holders.insert(holders.end(), this);
    for (const bus::DeliveryRef& delivery : cursor_.deliveries()) {
      const bus::Batch* const batch = delivery->batch.get();
      if (batch != nullptr && ++pool_->holds_[batch] == 1) pool_->held_bytes_ += batch->cost();
    }
    // No gap can follow half a frame. A client treats the end of its connection as a gap.
    while (pool_->held_bytes_ > kHeldMessageBytesMax && holders.front() != this) {
      Stream* const stalled = holders.front();
      stalled->Release();
      stalled->state_ = State::kBroken;
      stalled->wake_();
    }
  }

  void Release() {
    const FrameCursor released = std::exchange(cursor_, {});
    if (!place_) return;
    pool_->holders_.erase(*place_);
    place_.reset();
    for (const bus::DeliveryRef& delivery : released.deliveries()) {
      const bus::Batch* const batch = delivery->batch.get();
      if (batch == nullptr || --pool_->holds_[batch] > 0) continue;
      pool_->holds_.erase(batch);
      pool_->held_bytes_ -= batch->cost();
    }
  }

  const std::shared_ptr<SubscriberPool> pool_;
  const std::shared_ptr<DeliverySubscription> subscription_;
  const bool names_topics_;
  const std::function<void()> wake_;
  FrameCursor cursor_;
  std::optional<std::list<Stream*>::iterator> place_;  // in the pool's holders
  State state_ = State::kOpen;
};

absl::Status SubscriberPool::CheckRoom() const {
  if (size_ < limit_) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kUnavailable, codes::kApiBusy,
      absl::StrCat("this socket already serves ", limit_, " subscriptions, which is its limit",
                   SubscriptionLimitHint(limit_)));
}

std::shared_ptr<HttpStream> SubscriberPool::Add(std::unique_ptr<TopicSubscription> subscription,
                                                bool names_topics, std::function<void()> wake) {
  return std::make_shared<Stream>(shared_from_this(), std::move(subscription), names_topics,
                                  std::move(wake));
}

void SubscriberPool::AddNotes(std::string_view socket, std::vector<HealthNote>* notes) const {
  const size_t open = size_;
  if (!IsNearlyFull(open, limit_)) return;
  notes->push_back(findings::kTopicsExhausted.Note(std::string(socket), open, limit_,
                                                   SubscriptionLimitHint(limit_)));
}

}  // namespace sotto
