#include "cmd/sottod/topics/topic_routes.h"

#include <poll.h>

#include <chrono>
#include <cstdint>

#include "cmd/api/topics/frames.h"
#include "cmd/sottod/admin/json_parts.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/bus/topics.h"

namespace sotto {
namespace {

constexpr size_t kSubscribersMax = 64;
constexpr size_t kWaitingPublishersMax = 256;
constexpr size_t kWaitingPublishBytesMax = size_t{128} << 20;

api::TopicFrame FrameOf(const TopicItem& item, bool names_topic) {
  using Kind = api::TopicFrame::Kind;
  if (item.kind == TopicItem::kMessage) {
    return {Kind::kMessage, item.from, item.payload, names_topic ? item.topic : std::string_view()};
  }
  if (item.kind == TopicItem::kGap) return {Kind::kGap, item.from, ToString(item.reason)};
  return {Kind::kReady, "", ""};
}

// It ends when the node's membership does, so that the client reconnects and learns the reason.
class SubscriberStream final : public HttpStream {
 public:
  // Counts itself in `count`.
  SubscriberStream(std::unique_ptr<TopicSubscription> subscription, bool names_topics,
                   std::shared_ptr<size_t> count)
      : subscription_(std::move(subscription)),
        names_topics_(names_topics),
        count_(std::move(count)) {
    ++*count_;
  }
  ~SubscriberStream() override { --*count_; }

  std::string Take() override {
    constexpr size_t kHeaderBytes = 32;  // without the sender and the topic
    const absl::StatusOr<TopicItems> taken = subscription_->Take(std::chrono::milliseconds(0));
    // The server looks at state() again after it has written this comment.
    if (!taken.ok()) return std::exchange(is_stopped_, true) ? "" : ": ended\n";
    std::string out;
    size_t bytes = 0;
    for (const TopicItem& item : taken->items) {
      bytes += kHeaderBytes + item.from.size() + item.topic.size() + item.payload.size();
    }
    out.reserve(bytes);
    for (const TopicItem& item : taken->items) {
      api::AppendFrame(FrameOf(item, names_topics_), &out);
    }
    return out;
  }
  State state() const override { return is_stopped_ ? State::kOver : State::kOpen; }
  std::string_view content_type() const override { return "application/octet-stream"; }
  // The subscription's queue is bounded, and a reader that falls behind gets a gap.
  bool has_write_deadline() const override { return false; }

 private:
  const std::unique_ptr<TopicSubscription> subscription_;
  const bool names_topics_;
  const std::shared_ptr<size_t> count_;
  bool is_stopped_ = false;
};

absl::StatusOr<std::vector<std::string_view>> PayloadsOf(std::string_view body, bool is_batch) {
  if (is_batch) return api::ParseBatch(body);
  SOTTO_RETURN_IF_ERROR(api::CheckMessageSize(body.size()));
  return std::vector<std::string_view>{body};
}

// A sottod that leaves is about to exit. Clients of every release retry after API_BUSY.
HttpResponse TopicProblem(const absl::Status& status) {
  if (ErrorCode(status) != codes::kNodeNotReady) return Problem(status);
  return Problem(503, codes::kApiBusy, "sottod is stopping; the request had no effect");
}

bool HasClientGone(HttpCall& call) {
  pollfd client{call.socket(), 0, 0};
  return poll(&client, 1, 0) == 1 && (client.revents & POLLHUP) != 0;
}

}  // namespace

void TopicRoutes::RefusePublishers() {
  const std::lock_guard lock(publish_mutex_);
  is_refusing_ = true;
}

void TopicRoutes::Publish(const StateAdmin& state, ApiRequest request,
                          std::shared_ptr<HttpCall> call) {
  api::PublishRequest parameters;
  absl::Status status = api::ParseRequest(request.target, "", &parameters);
  if (!status.ok()) return call->Answer(Problem(status));
  const auto publication = std::make_shared<Publication>();
  publication->topic = std::move(parameters.name);
  publication->body = std::move(request.body);
  auto payloads = PayloadsOf(publication->body, parameters.batch);
  if (!payloads.ok()) return call->Answer(Problem(payloads.status()));
  publication->payloads = *std::move(payloads);
  publication->call = std::move(call);
  TryPublish(state, publication);
}

bool TopicRoutes::HasRoomToWait(const Publication& publication) const {
  size_t bytes = publication.body.size();
  for (const auto& waiter : waiting_) bytes += waiter->body.size();
  return waiting_.size() < kWaitingPublishersMax && bytes <= kWaitingPublishBytesMax;
}

void TopicRoutes::TryPublish(const StateAdmin& state,
                             const std::shared_ptr<Publication>& publication) {
  Topics& topics = state.node->topics();
  HttpCall& call = *publication->call;
  std::unique_lock lock(publish_mutex_);
  const absl::Status status = is_refusing_
                                  ? CodedError(absl::StatusCode::kFailedPrecondition,
                                               codes::kNodeNotReady, "sottod is stopping")
                                  : topics.PublishBatch(publication->topic, publication->payloads);
  lock.unlock();
  if (status.ok()) {
    const api::Published published{publication->payloads.size(),
                                   topics.Subscribers(publication->topic).size()};
    return call.Answer({.body = Respond(api::kPostTopic, {state.self, UnixMillis()}, published),
                        .close_if_crowded = true});
  }
  if (ErrorCode(status) != codes::kMessagesExhausted) return call.Answer(TopicProblem(status));
  if (!HasRoomToWait(*publication) || !call.ReserveWait(SIZE_MAX)) {
    HttpResponse busy = Problem(503, codes::kApiBusy, "too many publishers are waiting for room");
    busy.close = true;
    return call.Answer(busy);
  }
  waiting_.push_back(publication);
  const auto retry = [this, &state, weak = std::weak_ptr(publication)] {
    const std::shared_ptr<Publication> waiter = weak.lock();
    if (waiter == nullptr) return;
    waiting_.remove(waiter);
    // A client that has given up may have published a newer message since.
    if (HasClientGone(*waiter->call)) {
      return waiter->call->Answer(Problem(503, codes::kApiBusy, "the client has disconnected"));
    }
    TryPublish(state, waiter);
  };
  topics.WhenRoom(publication->topic, [loop = loop_, retry] { loop->Post(retry); });
}

void TopicRoutes::Subscribe(const StateAdmin& state, const ApiRequest& request,
                            const std::shared_ptr<HttpCall>& call) {
  api::SubscribeRequest parameters;
  absl::Status status = api::ParseRequest(request.target, "", &parameters);
  if (!status.ok()) return call->Answer(Problem(status));
  if (*subscribers_ >= kSubscribersMax || !call->ReserveWait(SIZE_MAX)) {
    return call->Answer(Problem(503, codes::kApiBusy, "too many subscriptions are open"));
  }
  const auto pump = [weak = std::weak_ptr(call)] {
    if (const std::shared_ptr<HttpCall> open = weak.lock()) open->Pump();
  };
  auto subscription = state.node->topics().Subscribe(
      parameters.name, nullptr,
      {.on_available = [loop = loop_, pump] { loop->Post(pump); }, .prefix = parameters.prefix});
  if (!subscription.ok()) return call->Answer(TopicProblem(subscription.status()));
  call->Stream(std::make_shared<SubscriberStream>(*std::move(subscription), parameters.prefix,
                                                  subscribers_));
}

void TopicRoutes::Stop() {
  for (const std::shared_ptr<Publication>& publication : std::exchange(waiting_, {})) {
    publication->call->Answer(
        Problem(503, codes::kApiBusy, "sottod is stopping; the messages were not published"));
  }
}

}  // namespace sotto
