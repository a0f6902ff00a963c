#include "gossip/server/admin/monitor_handler.h"

#include <algorithm>
#include <boost/json.hpp>
#include <functional>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/escape.h"
#include "gossip/server/admin/admin_routes.h"
#include "gossip/server/admin/health.h"
#include "gossip/server/admin/metrics.h"
#include "gossip/server/admin/prometheus_targets.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

namespace json = boost::json;

constexpr std::string_view kMetrics = "/metrics", kLive = "/livez", kReady = "/readyz";
constexpr std::string_view kTargets = "/sd";
constexpr std::string_view kIssuerReady = "/readyz/issuer";

HttpResponse AnswerChecks(const DaemonSnapshot& snapshot, const std::vector<HealthCheck>& checks) {
  const bool ok =
      std::all_of(checks.begin(), checks.end(), [](const HealthCheck& check) { return check.ok; });
  json::array shown;
  for (const HealthCheck& check : checks) {
    shown.push_back(json::object{
        {"check", ValidUtf8(check.name)}, {"ok", check.ok}, {"reason", ValidUtf8(check.reason)}});
  }
  const json::object body{
      {"ok", ok}, {"node", ValidUtf8(snapshot.node)}, {"checks", std::move(shown)}};
  return {ok ? 200 : 503, "application/json", json::serialize(body) + "\n", ""};
}

}  // namespace

HttpResponse AnswerMonitor(std::string_view path, const DaemonSnapshot& snapshot,
                           size_t watch_clients) {
  if (path == kLive) return AnswerChecks(snapshot, CheckLiveness(snapshot));
  if (path == kReady) {
    return AnswerChecks(snapshot, CheckReadiness(snapshot, FindHealthNotes(snapshot)));
  }
  if (path == kIssuerReady) {
    return AnswerChecks(snapshot, CheckIssuerReadiness(snapshot, FindHealthNotes(snapshot)));
  }
  return {200, kMetricsContentType, MetricsText(snapshot, watch_clients), ""};
}

MonitorHandler::MonitorHandler(const AdminBackend* backend, std::vector<std::string> hosts,
                               const std::atomic<size_t>* watch_clients, WorkerPool* looks,
                               std::shared_ptr<HttpLoop> loop, bool service_discovery)
    : backend_(backend),
      hosts_(std::move(hosts)),
      watch_clients_(watch_clients),
      looks_(looks),
      loop_(std::move(loop)),
      service_discovery_(service_discovery) {}

void MonitorHandler::Handle(HttpRequest request, std::shared_ptr<HttpCall> call) {
  if (!hosts_.Allows(request.host)) {
    return call->Answer(
        Refusal(421, codes::kHttpHostRefused,
                absl::StrCat("this node does not accept the HTTP Host header ", request.host)));
  }
  std::string path = request.target.substr(0, request.target.find('?'));
  if (path == kTargets && !service_discovery_) {
    return call->Answer(
        Refusal(404, codes::kApiUnknownCall,
                "/sd is off; set http.service_discovery = true and restart the node"));
  }
  if (path != kMetrics && path != kLive && path != kReady && path != kIssuerReady &&
      path != kTargets) {
    return call->Answer(Refusal(
        404, codes::kApiUnknownCall,
        "this listener serves only /metrics, /livez and /readyz; the API is on the admin socket"));
  }
  if (request.method != "GET") {
    HttpResponse refusal =
        Refusal(405, codes::kApiMethod, "HTTP method not allowed; this route accepts GET, HEAD");
    refusal.allow = "GET, HEAD";
    return call->Answer(refusal);
  }
  waiting_.push_back({std::move(path), std::move(request.target), std::move(call)});
  if (!looking_) Look();
}

HttpResponse MonitorHandler::Refusal(int http_status, std::string_view code,
                                     std::string_view message) {
  return Problem(http_status, code, message);
}

// Keeps the last counts of handlers that a reload removed. Otherwise the sum would decrease, which
// Prometheus treats as a counter reset.
void MonitorHandler::KeepCounts(std::vector<HandlerStats>* handlers) {
  for (const HandlerStats& before : last_handlers_) {
    if (std::ranges::count(*handlers, before.worker, &HandlerStats::worker) > 0) continue;
    removed_handlers_.runs += before.runs;
    removed_handlers_.failed += before.failed;
    removed_handlers_.dropped += before.dropped;
  }
  last_handlers_ = *handlers;
  handlers->push_back(removed_handlers_);
}

void MonitorHandler::Look() {
  looking_ = true;
  const std::function<void()> look = [this, waiting = std::exchange(waiting_, {})]() mutable {
    DaemonSnapshot snapshot = backend_->Snapshot();
    KeepCounts(&snapshot.handlers);
    std::vector<HttpResponse> replies;
    std::transform(waiting.begin(), waiting.end(), std::back_inserter(replies),
                   [&](const Waiting& one) {
                     if (one.path != kTargets)
                       return AnswerMonitor(one.path, snapshot, *watch_clients_);
                     if (!snapshot.state_access.ok()) return Problem(snapshot.state_access);
                     return AnswerPrometheusTargets(one.target, *snapshot.cluster_state);
                   });
    // The calls go back to the server's thread, so that their connections end there.
    loop_->Post([this, waiting = std::move(waiting), replies = std::move(replies)] {
      for (size_t i = 0; i < waiting.size(); ++i) waiting[i].call->Answer(replies[i]);
      looking_ = false;
      if (!waiting_.empty()) Look();
    });
  };
  // If no thread can be created, run inline so that liveness checks still get a response.
  if (!looks_->Post(look)) look();
}

}  // namespace sotto
