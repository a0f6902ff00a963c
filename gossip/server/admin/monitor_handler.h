// The read-only monitoring endpoint on http.bind: GET /metrics, /livez, /readyz.
// With http.service_discovery, it also serves /sd.
//
// Concurrent requests share one snapshot, so clients of this endpoint cannot starve `sotto status`.
// Threads: the server's thread. Snapshots are taken on `looks`, which must be joined before the
// server is destroyed. Ownership: all parts are borrowed and must outlive the handler.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_MONITOR_HANDLER_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_MONITOR_HANDLER_H_

#include <atomic>
#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/base/worker_pool.h"
#include "gossip/server/admin/admin_backend.h"
#include "gossip/server/http/host_names.h"
#include "gossip/server/http/http_handler.h"
#include "gossip/server/http/http_server.h"

namespace sotto {

// Builds the response for a metrics or health path from one snapshot.
HttpResponse AnswerMonitor(std::string_view path, const DaemonSnapshot& snapshot,
                           size_t watch_clients);

class MonitorHandler final : public HttpHandler {
 public:
  MonitorHandler(const AdminBackend* backend, std::vector<std::string> hosts,
                 const std::atomic<size_t>* watch_clients, WorkerPool* looks,
                 std::shared_ptr<HttpLoop> loop, bool service_discovery = false);

  void Handle(HttpRequest request, std::shared_ptr<HttpCall> call) override;
  HttpResponse Refusal(int http_status, std::string_view code, std::string_view message) override;

 private:
  struct Waiting {
    std::string path;
    std::string target;  // with the query
    std::shared_ptr<HttpCall> call;
  };
  void Look();
  void KeepCounts(std::vector<HandlerStats>* handlers);

  const AdminBackend* const backend_;
  const HostNames hosts_;
  const std::atomic<size_t>* const watch_clients_;
  WorkerPool* const looks_;
  const std::shared_ptr<HttpLoop> loop_;
  const bool service_discovery_;
  std::vector<Waiting> waiting_;
  bool looking_ = false;

  // Used only by the running snapshot task.
  std::vector<HandlerStats> last_handlers_;
  HandlerStats removed_handlers_;  // totals of the handlers that reloads removed
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_MONITOR_HANDLER_H_
