#include "gossip/server/topics/topic_routes.h"

#include <poll.h>

#include <cstdint>

#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/bus/client_topics.h"
#include "gossip/server/admin/json_parts.h"
#include "gossip/server/api/topics/frames.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr size_t kWaitingPublishersMax = 256;
constexpr size_t kWaitingPublishBytesMax = size_t{128} << 20;

absl::StatusOr<api::BatchMessages> MessagesOf(std::string_view topic, std::string_view body,
                                              bool is_batch) {
  if (is_batch) return api::ParseBatch(body, topic);
  SOTTO_RETURN_IF_ERROR(api::CheckMessageSize(body.size()));
  return api::BatchMessages{{body}, {}};
}

// Returns how many of the messages it has published.
absl::StatusOr<size_t> PublishMessages(ClientTopics& topics, std::string_view topic,
                                       const api::BatchMessages& messages) {
  if (messages.topics.empty()) {
    SOTTO_RETURN_IF_ERROR(topics.PublishBatch(topic, messages.payloads));
    return messages.payloads.size();
  }
  return topics.PublishMixed(messages.topics, messages.payloads);
}

// A sottod that leaves is about to exit. Clients of every release retry after API_BUSY.
HttpResponse TopicProblem(const absl::Status& status) {
  if (ErrorCode(status) != codes::kNodeNotReady) return Problem(status);
  return Problem(503, codes::kApiBusy, "the node is stopping; the request had no effect");
}

}  // namespace

bool HasClientGone(HttpCall& call) {
  pollfd client{call.socket(), 0, 0};
  return client.fd < 0 || (poll(&client, 1, 0) == 1 && (client.revents & POLLHUP) != 0);
}

void TopicRoutes::RefusePublishers() {
  const MutexLock lock(publish_mutex_);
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
  auto messages = MessagesOf(publication->topic, publication->body, parameters.batch);
  if (!messages.ok()) return call->Answer(Problem(messages.status()));
  publication->messages = *std::move(messages);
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
  ClientTopics& topics = ClientTopicsOf(*state.node);
  const api::BatchMessages& messages = publication->messages;
  HttpCall& call = *publication->call;
  const auto count = [&]() -> absl::StatusOr<size_t> {
    const MutexLock lock(publish_mutex_);
    if (!is_refusing_) return PublishMessages(topics, publication->topic, messages);
    // An empty batch publishes nothing, but cancels the promise of Topics::Finish().
    topics.PublishBatch(publication->topic, {}).IgnoreError();
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kNodeNotReady,
                      "the node is stopping");
  }();
  if (count.ok()) {
    const api::Published published{*count, topics.Subscribers(publication->topic).size()};
    return call.Answer({.body = Respond(api::kPostTopic, {state.self, UnixMillis()}, published),
                        .close_if_crowded = true});
  }
  const absl::Status& status = count.status();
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
  topics.WhenRoom(
      messages.topics.empty() ? std::string_view(publication->topic) : messages.topics.front(),
      [loop = loop_, retry] { loop->Post(retry); });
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
        Problem(503, codes::kApiBusy, "the node is stopping; the messages were not published"));
  }
}

}  // namespace sotto
