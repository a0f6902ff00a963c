#include "store/agent/agent.h"

#include <mutex>
#include <utility>

#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/agent/agent_parts.h"
#include "store/agent/certs/tls_files.h"
#include "store/agent/enrollment/enrollment.h"
#include "store/agent/operations.h"

namespace sotto {
namespace {

// The parts log from many threads, and never check for null.
LogSink SerializedLog(LogSink log) {
  if (!log) return [](const LogRecord&) {};
  return [sink = std::move(log), mutex = std::make_shared<std::mutex>()](const LogRecord& record) {
    const std::lock_guard lock(*mutex);
    sink(record);
  };
}

}  // namespace

Agent::Agent() : parts_(std::make_unique<AgentParts>()) {}
Agent::~Agent() = default;

absl::StatusOr<std::unique_ptr<Agent>> Agent::Start(AgentOptions options) {
  SOTTO_RETURN_IF_ERROR(CompleteOptions(&options));
  SOTTO_RETURN_IF_ERROR(PrepareIdentity(options));
  return Start(std::move(options), AgentHost());
}

absl::StatusOr<std::unique_ptr<Agent>> Agent::Start(AgentOptions options, const AgentHost& host) {
  std::unique_ptr<Agent> agent(new Agent());
  EventFeed::Consumers consumers;
  const auto self = std::ref(*agent);
  if (options.on_event) consumers.on_event = std::bind_front(options.on_event, self);
  if (options.on_user_event) consumers.on_user_event = std::bind_front(options.on_user_event, self);
  if (options.on_query) consumers.on_query = std::bind_front(options.on_query, self);
  AgentParts& parts = *agent->parts_;
  parts.config = static_cast<const AgentConfig&>(options);
  parts.log = SerializedLog(std::move(options.log));
  SOTTO_RETURN_IF_ERROR(parts.Start(host, options.configure_node, std::move(consumers)));
  return agent;
}

Node& Agent::node() { return *parts_->node; }

bool Agent::is_evicted() const { return parts_->eviction_guard->is_evicted(); }

bool Agent::MayActOn(const Event& event) {
  return parts_->eviction_guard->MayRunHandlers(node(), event);
}

std::vector<HealthNote> Agent::Problems() const {
  const std::lock_guard lock(parts_->stop_mutex);
  if (parts_->is_stopping) return {};
  const KeyReport report = parts_->keys->keeper()->Report();
  std::vector<HealthNote> notes = ServiceNotes(*parts_, report.status.ok());
  if (!report.status.ok()) {
    const std::string code = ErrorCode(report.status);
    notes.push_back({code.empty() ? "DB_UNAVAILABLE" : code, NoteLevel::kYellow,
                     std::string(report.status.message())});
  }
  std::vector<Unmet> unmet;
  for (HealthNote& note : parts_->keys->Notes(report, *parts_->node->View(), &unmet)) {
    notes.push_back(std::move(note));
  }
  parts_->issuers->AddNotes(&notes);
  return notes;
}

absl::Status Agent::Leave(std::chrono::milliseconds timeout) {
  parts_->peers->BeginLeave();
  parts_->has_left = true;
  return node().Leave(timeout);
}

}  // namespace sotto
