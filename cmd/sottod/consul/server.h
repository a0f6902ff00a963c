// The listener of consul.bind: Consul's catalog and health API, read-only, with blocking queries.
// It holds a request while the node is not ready, so a client never sees an incomplete list.
//
// Threads: one of its own, so its clients delay neither the admin API nor DNS. The source runs on
// it. Wake may be called from any thread.
// Ownership: the destructor closes all connections. What the source uses must outlive the server.
// Errors: a request that cannot be answered gets an error status.
#ifndef SOTTO_CMD_SOTTOD_CONSUL_SERVER_H_
#define SOTTO_CMD_SOTTOD_CONSUL_SERVER_H_

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "cmd/sottod/consul/catalog.h"
#include "cmd/sottod/consul/query.h"
#include "cmd/sottod/consul/replies.h"
#include "gossip/server/http/host_names.h"
#include "gossip/server/http/http_server.h"

namespace sotto::consul {

struct Snapshot {
  absl::Status access;  // see state_access.h
  ClusterStateRef state;
  std::shared_ptr<const NodeView> view;
};

// 5/8 of the process's limit of open files and at most 4,096, so that the rest of sottod has room.
size_t DefaultWaitingMax();

struct ServerOptions {
  Identity identity;
  std::vector<std::string> hosts;  // see HostNames
  // Clients discard a reply with an index that they know, so each start needs a new range.
  uint64_t first_index = 1;
  size_t waiting_max = DefaultWaitingMax();
};

class Server final : private HttpHandler {
 public:
  // Takes over the listening socket. `source` must not block.
  Server(int listener, ServerOptions options, std::function<Snapshot()> source);
  ~Server() override;
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Call it when the source has changed.
  void Wake();

 private:
  using Clock = std::chrono::steady_clock;
  struct Waiter {
    Query query;
    Clock::time_point deadline;
    std::shared_ptr<HttpCall> call;
  };

  void Handle(HttpRequest request, std::shared_ptr<HttpCall> call) override;
  HttpResponse Refusal(int http_status, std::string_view code, std::string_view message) override;
  void Refresh();
  void ReplaceForeignIndex(Query& query) const;
  bool MustWait(const Query& query) const;
  HttpResponse ReplyTo(const Selection& selection) const;
  void ServeWaiters();
  void ServeWaitersBy(Clock::time_point deadline);

  const ServerOptions options_;
  const HostNames hosts_;
  const std::function<Snapshot()> source_;
  Catalog catalog_;
  absl::Status status_;  // why the catalog cannot be served
  bool is_starting_ = true;
  std::optional<Clock::time_point> timer_;  // when ServeWaiters runs next
  std::atomic<bool> wake_pending_{false};
  HttpServer http_;
  std::vector<Waiter> waiters_;  // after http_, which must outlive the connections
};

}  // namespace sotto::consul

#endif  // SOTTO_CMD_SOTTOD_CONSUL_SERVER_H_
