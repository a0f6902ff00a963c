// The read-only door for monitoring, on the address of http.bind: GET /metrics, /livez, /readyz.
// With http.service_discovery, it also serves /sd.
//
// However many ask at once, one look at the node answers them all: nobody who reaches this door
// can keep `sotto status` waiting.
// Threads: the server's; looks are taken on `looks`, which is joined before the server ends.
// Ownership: all parts are borrowed and outlive the handler.
#ifndef SOTTO_CMD_SOTTOD_ADMIN_MONITOR_HANDLER_H_
#define SOTTO_CMD_SOTTOD_ADMIN_MONITOR_HANDLER_H_

#include <atomic>
#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/http/host_names.h"
#include "cmd/http/http_handler.h"
#include "cmd/http/http_server.h"
#include "cmd/sottod/admin/admin_backend.h"
#include "gossip/base/worker_pool.h"

namespace sotto {

// The answer to one of the three paths, from one snapshot.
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

  // By the look under way alone.
  std::vector<HandlerStats> last_handlers_;
  HandlerStats removed_handlers_;  // the sum of those that reloads took away
};

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_ADMIN_MONITOR_HANDLER_H_
