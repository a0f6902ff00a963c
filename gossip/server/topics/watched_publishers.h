// The clients that hold a connection open while they publish. If that connection ends before the
// client closes its publisher, subscribers get a gap. Topics::Finish() has no effect while a
// publisher is open, so a leave at that time causes a gap too.
//
// Ownership: shared with its streams. One instance serves all sockets. It uses the node until
// Stop().
// Threads: the HTTP server's, except where noted. Errors: problem+json responses.
#ifndef SOTTO_GOSSIP_SERVER_TOPICS_WATCHED_PUBLISHERS_H_
#define SOTTO_GOSSIP_SERVER_TOPICS_WATCHED_PUBLISHERS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/server/admin/admin_routes.h"
#include "gossip/server/admin/client_limits.h"
#include "gossip/server/http/http_handler.h"
#include "sotto/health_note.h"

namespace sotto {

class ClientTopics;

bool IsPublisherRoute(const api::Route* route);

class WatchedPublishers : public std::enable_shared_from_this<WatchedPublishers> {
 public:
  // `limit` applies to each socket.
  explicit WatchedPublishers(size_t limit = kPublishersMin) : limit_(limit) {}

  // The request has a publisher route, and the backend has a node.
  void Serve(AdminBackend& backend, const ApiRequest& request,
             const std::shared_ptr<HttpCall>& call);
  // Call it after the server's thread has ended.
  void Stop() { topics_ = nullptr; }

  // Any thread may call these three.
  //
  // The node may refuse messages from now on, so no client can promise that all are published.
  void RefuseFinish() { is_stopping_ = true; }
  // The connections of one socket. They have called HttpCall::ReserveWait.
  size_t size(bool of_applications) const { return of_applications ? app_size_ : admin_size_; }
  void AddNotes(std::vector<HealthNote>* notes) const;

 private:
  class Stream;
  struct Publisher {
    std::string topic;  // empty: all topics
    int64_t pid = 0;
    std::weak_ptr<HttpCall> call;
  };

  // These respond unless they return an error.
  absl::Status Open(const StateAdmin& state, const ApiRequest& request,
                    const std::shared_ptr<HttpCall>& call);
  absl::Status Close(const StateAdmin& state, const ApiRequest& request, HttpCall& call);
  absl::Status Finish(AdminBackend& backend, const ApiRequest& request, HttpCall& call);

  // Does nothing unless the publisher is open.
  void End(const std::string& id, bool is_clean);
  void EndDisconnected();
  const char* LimitHint() const;

  const size_t limit_;
  ClientTopics* topics_ = nullptr;         // from the first request until Stop()
  std::map<std::string, Publisher> open_;  // by id
  std::atomic<size_t> admin_size_{0};
  std::atomic<size_t> app_size_{0};
  std::atomic<bool> is_stopping_{false};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_TOPICS_WATCHED_PUBLISHERS_H_
