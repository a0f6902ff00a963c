// The admin API's backend over the agent: views, commands, and what a reload changes.
//
// Threads: every method from any thread; reloads and changes of tags run one at a time.
// Ownership: everything that the constructor gets by pointer is borrowed and outlives it.
#ifndef SOTTO_GOSSIP_SERVER_NODE_BACKEND_H_
#define SOTTO_GOSSIP_SERVER_NODE_BACKEND_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "gossip/agent/agent_admin.h"
#include "gossip/server/admin/admin_backend.h"
#include "gossip/server/apps/state_guard.h"
#include "gossip/server/config/own_address.h"
#include "gossip/server/handlers/handler_runner.h"
#include "gossip/server/leases/vip_monitor.h"
#include "gossip/server/log/log.h"
#include "gossip/server/merged_tags.h"
#include "gossip/server/reload.h"
#include "gossip/server/server_host.h"
#include "gossip/server/server_sockets.h"
#include "gossip/server/services/state_sync_watch.h"
#include "gossip/server/stored_tags.h"
#include "sotto/agent.h"

namespace sotto {

class NodeBackend final : public AdminBackend, private ReloadTarget {
 public:
  // `start_notes` are the problems that were found at the start.
  // `on_left` runs after `sotto leave`, and must not block.
  NodeBackend(Agent* agent, HandlerRunner* handlers, ApiResponders* responders,
              ServiceRegistry* services, const StateSyncWatch* syncs, const ServerHost& host,
              ProcessHooks* process, ServerSockets* sockets, std::vector<HealthNote> start_notes,
              std::function<void()> on_left, StoredTags* stored_tags, MergedTags* tags);

  // AdminBackend
  DaemonSnapshot Look() const override;
  DaemonSnapshot Snapshot() const override;
  std::vector<Tag> Tags() const override;
  absl::StatusOr<int> Join(const std::vector<std::string>& contacts,
                           std::chrono::milliseconds timeout) override;
  absl::StatusOr<LeaveOutcome> Leave(std::chrono::milliseconds timeout, bool is_reset) override;
  absl::StatusOr<TagsOutcome> ChangeTags(const std::vector<Tag>& set,
                                         const std::vector<std::string>& unset,
                                         bool persist) override;
  absl::StatusOr<ReloadSummary> Reload() override;
  absl::Status SendEvent(const EventParams& params) override;
  absl::Status Query(const QueryParams& params, QueryReplyCallback on_reply,
                     QueryEndCallback on_end) override;
  absl::StatusOr<PingResult> Ping(std::string_view member,
                                  std::chrono::milliseconds timeout) override;
  absl::StatusOr<Duration> Rtt(std::string_view a, std::string_view b) override;
  std::vector<SuspicionCase> Cases(std::string_view member) override;
  ClusterAdmin& cluster() override { return admin_; }
  const StateAdmin* state() override { return &state_; }
  void Audit(std::string_view call, int64_t uid, int64_t pid, const absl::Status& outcome) override;

 private:
  absl::Status ApplyTls(const TlsFiles& files) override;
  std::vector<Tag> OperatorTags() const override { return tags_.OfOperator(); }
  std::vector<Tag> WithStoredTags(const std::vector<Tag>& tags) const override;
  absl::Status ApplyTags(const std::vector<Tag>& tags) override;
  void ApplyLogLevel(LogLevel level) override;
  void ApplyHandlers(const std::vector<HandlerConfig>& handlers) override;
  absl::Status ApplyServices(const std::vector<ServiceConfig>& services) override;
  absl::StatusOr<KekRingRef> ReadKeks(const Config& config) override;
  void ApplyKeks(const Config& config, const KekRingRef& keks) override;
  void LogReload(const absl::StatusOr<ReloadSummary>& result);

  AgentAdmin& admin_;
  Node& node_;
  HandlerRunner* const handlers_;
  StateGuard guard_{node_, admin_.config().node.state_dir};
  const StateAdmin state_;
  VipMonitor vips_{node_, *admin_.leases(), *state_.reports};
  const StateSyncWatch* const syncs_;
  DaemonLog* const log_;
  const std::vector<HealthNote> start_notes_;
  const bool is_embedded_;
  ProcessHooks& process_;
  ServerSockets& sockets_;
  const std::function<void()> on_left_;
  const std::vector<HostView::Address> interfaces_ = LookAtThisHost().addresses;  // as started

  std::mutex change_mutex_;                   // one change at a time; guards the reloader
  std::vector<Tag> tags_before_last_change_;  // the operator's; under change_mutex_
  Reloader reloader_;
  StoredTags& stored_tags_;
  MergedTags& tags_;

  mutable std::mutex mutex_;      // guards what follows, never held while something blocks
  std::string reload_refusal_;    // of the last reload; empty if it went well
  std::string pending_restart_;   // changed settings that the last reload could not apply
  mutable NodeStats last_stats_;  // for the time when the node does not answer
  mutable TopicStats last_topics_;
  mutable std::vector<Refusal> last_refusals_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_NODE_BACKEND_H_
