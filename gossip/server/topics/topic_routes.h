// The admin API's routes for topics. A publisher gets its response when the node has queued its
// messages, which gives back-pressure. A subscriber takes messages as fast as its socket allows.
// Subscribers and waiting publishers have their own limits, and leave other connections alone.
//
// Threads: the HTTP server's. Errors: problem+json responses.
// Ownership: destroy it after the server has stopped. The node must outlive the server.
#ifndef SOTTO_GOSSIP_SERVER_TOPICS_TOPIC_ROUTES_H_
#define SOTTO_GOSSIP_SERVER_TOPICS_TOPIC_ROUTES_H_

#include <cstddef>
#include <list>
#include <memory>
#include <string>
#include <utility>

#include "gossip/base/mutex.h"
#include "gossip/server/admin/admin_routes.h"
#include "gossip/server/api/topics/frames.h"
#include "gossip/server/http/http_server.h"
#include "gossip/server/topics/subscriber_pool.h"

namespace sotto {

// Whether the connection is closed, even if the server's thread has not noticed that yet.
bool HasClientGone(HttpCall& call);

class TopicRoutes {
 public:
  explicit TopicRoutes(std::shared_ptr<HttpLoop> loop, std::shared_ptr<SubscriberPool> subscribers =
                                                           std::make_shared<SubscriberPool>())
      : loop_(std::move(loop)), subscribers_(std::move(subscribers)) {}

  void Publish(const StateAdmin& state, ApiRequest request, std::shared_ptr<HttpCall> call);
  void Subscribe(const StateAdmin& state, const ApiRequest& request,
                 const std::shared_ptr<HttpCall>& call);
  // No message is accepted after it returns. Any thread may call it.
  void RefusePublishers();
  // Refuses the publishers that wait.
  void Stop();
  // The connections for which it has called HttpCall::ReserveWait.
  size_t reserved() const { return waiting_.size() + subscribers_->size(); }

 private:
  struct Publication {
    std::string topic;
    std::string body;
    api::BatchMessages messages;  // views into `topic` and `body`
    std::shared_ptr<HttpCall> call;
  };

  void TryPublish(const StateAdmin& state, const std::shared_ptr<Publication>& publication);
  bool HasRoomToWait(const Publication& publication) const;

  const std::shared_ptr<HttpLoop> loop_;
  Mutex publish_mutex_;  // held during a publish
  bool is_refusing_ ABSL_GUARDED_BY(publish_mutex_) = false;
  std::list<std::shared_ptr<Publication>> waiting_;
  const std::shared_ptr<SubscriberPool> subscribers_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_TOPICS_TOPIC_ROUTES_H_
