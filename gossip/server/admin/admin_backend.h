// What the admin server asks of the daemon: views of its state, and commands.
//
// The seam between HTTP and the running node: the daemon implements it over Node; tests use a
// double. Threads: every method may be called from several threads at once. Look() and Tags() never
// block; Snapshot() may wait for the node, a second or two; the commands up to their timeout.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_ADMIN_BACKEND_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_ADMIN_BACKEND_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/agent/agent_status.h"
#include "gossip/agent/cluster_admin.h"
#include "gossip/server/handlers/handler_runner.h"
#include "gossip/server/services/process_reports.h"
#include "gossip/server/services/service_summary.h"
#include "gossip/server/services/state_access.h"
#include "sotto/case_book.h"
#include "sotto/keyring.h"
#include "sotto/node.h"
#include "sotto/said.h"
#include "sotto/statement.h"
#include "sotto/time.h"

namespace sotto {

// All that the API shows of one moment.
struct DaemonSnapshot : AgentStatus {
  std::string version;
  int pid = 0;
  bool is_embedded = false;
  absl::Status state_access;  // why cluster_state must not be served
  NodeStats stats;
  TopicStats topics;
  std::vector<HandlerStats> handlers;  // in the order of the configuration
  ServiceSummary services;             // its notes are also in lasting_notes
  std::vector<api::VipStatus> vips;
  Duration show_left = Duration::Hours(24);
  std::optional<int64_t> https_expiry_unix_s;  // of the certificate that http.bind serves
};

// Answer of a reload, by configuration key.
struct ReloadSummary {
  std::vector<std::string> applied;
  std::vector<std::string> unchanged;
  std::vector<std::string> needs_restart;
};

// What Node::SendEvent takes.
struct EventParams {
  std::string name;
  std::string payload;
  bool coalesce = true;
};

class ApiResponders;
class ServiceRegistry;
class StateGuard;
class VipMonitor;

// What the routes for state and services act on.
struct StateAdmin {
  Node* node = nullptr;
  ServiceRegistry* services = nullptr;
  std::string self;  // this node's name
  StateAccess access;
  std::function<std::vector<std::string>()> evicted = [] { return std::vector<std::string>(); };
  std::function<std::vector<std::string>()> replaced = [] { return std::vector<std::string>(); };
  std::shared_ptr<ProcessReports> reports;
  VipMonitor* vips = nullptr;
  StateGuard* guard = nullptr;
  std::function<std::vector<std::string>()> forgotten = [] { return std::vector<std::string>(); };
  ApiResponders* responders = nullptr;
};

struct TagsOutcome {
  std::vector<Tag> tags;
  bool is_changed = false;  // the current tags, or those for the next start
};

class AdminBackend {
 public:
  virtual ~AdminBackend() = default;

  // All but what has to be asked of the node's strand: counters, refusals.
  virtual DaemonSnapshot Look() const = 0;
  virtual DaemonSnapshot Snapshot() const = 0;
  virtual std::vector<Tag> Tags() const = 0;

  // How many contacts answered; UNAVAILABLE JOIN_FAILED.
  virtual absl::StatusOr<int> Join(const std::vector<std::string>& contacts,
                                   std::chrono::milliseconds timeout) = 0;
  // The daemon ends once the answer is out.
  virtual absl::StatusOr<LeaveOutcome> Leave(std::chrono::milliseconds timeout, bool is_reset) = 0;
  // The tags as they now are; keys of `unset` go first.
  virtual absl::StatusOr<TagsOutcome> ChangeTags(const std::vector<Tag>& set,
                                                 const std::vector<std::string>& unset,
                                                 bool persist) = 0;
  virtual absl::StatusOr<ReloadSummary> Reload() = 0;

  // Says something to every member. The codes of Node::SendEvent.
  virtual absl::Status SendEvent(const EventParams& params) = 0;
  // Begins to ask. The callbacks come on any thread; on_end once and last, unless the daemon ends
  // first. The codes of Node::Query.
  virtual absl::Status Query(const QueryParams& params, QueryReplyCallback on_reply,
                             QueryEndCallback on_end) = 0;
  // MEMBER_UNKNOWN, MEMBER_IS_SELF.
  virtual absl::StatusOr<PingResult> Ping(std::string_view member,
                                          std::chrono::milliseconds timeout) = 0;
  // MEMBER_UNKNOWN, RTT_UNKNOWN.
  virtual absl::StatusOr<Duration> Rtt(std::string_view a, std::string_view b) = 0;
  // Oldest first; empty for a member that nobody has suspected, or that is not known.
  virtual std::vector<SuspicionCase> Cases(std::string_view member) = 0;
  virtual ClusterAdmin& cluster() = 0;
  // Null: this backend has no state.
  virtual const StateAdmin* state() { return nullptr; }
  // A command that came in over the socket and how it ended, for the log.
  virtual void Audit(std::string_view call, int64_t uid, int64_t pid,
                     const absl::Status& outcome) = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_ADMIN_BACKEND_H_
