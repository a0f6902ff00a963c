#include "cmd/server/topics/topic_routes.h"

#include <poll.h>

#include <cstdint>

#include "cmd/api/topics/frames.h"
#include "cmd/server/admin/json_parts.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/bus/topics.h"

namespace sotto {
namespace {

constexpr size_t kWaitingPublishersMax = 256;
constexpr size_t kWaitingPublishBytesMax = size_t{128} << 20;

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

}  // namespace

bool HasClientGone(HttpCall& call) {
  pollfd client{call.socket(), 0, 0};
  return client.fd < 0 || (poll(&client, 1, 0) == 1 && (client.revents & POLLHUP) != 0);
}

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
  // An empty batch publishes nothing, but cancels the promise of Topics::Finish().
  if (is_refusing_) topics.PublishBatch(publication->topic, {}).IgnoreError();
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
  // A refused client must not keep its connection from others.
  if (status = subscribers_->CheckRoom(); !status.ok()) {
    HttpResponse refusal = Problem(503, ErrorCode(status), std::string(status.message()));
    refusal.headers.emplace_back(api::kLimitHeader, "subscriptions");
    refusal.close = true;
    return call->Answer(refusal);
  }
  call->ReserveWait(SIZE_MAX);
  const auto pump = [weak = std::weak_ptr(call)] {
    if (const std::shared_ptr<HttpCall> open = weak.lock()) open->Pump();
  };
  const auto wake = [loop = loop_, pump] { loop->Post(pump); };
  auto subscription = state.node->topics().Subscribe(
      parameters.name, nullptr, {.on_available = wake, .prefix = parameters.prefix});
  if (!subscription.ok()) return call->Answer(TopicProblem(subscription.status()));
  call->Stream(subscribers_->Add(*std::move(subscription), parameters.prefix, wake));
}

void TopicRoutes::Stop() {
  for (const std::shared_ptr<Publication>& publication : std::exchange(waiting_, {})) {
    publication->call->Answer(
        Problem(503, codes::kApiBusy, "sottod is stopping; the messages were not published"));
  }
}

}  // namespace sotto
