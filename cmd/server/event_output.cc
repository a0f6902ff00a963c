#include "cmd/server/event_output.h"

#include <chrono>
#include <utility>

#include "cmd/server/evidence_text.h"
#include "cmd/server/log/event_log.h"
#include "gossip/base/clock.h"

namespace sotto {

EventOutput::EventOutput(const Config& config, DaemonLog* log)
    : log_(log),
      handlers_(config.handlers,
                HandlerIdentity{config.node.cluster, config.node.name, config.admin.socket},
                config.node.tags, [log](const LogRecord& record) { log->Write(record); }) {}

void EventOutput::LoadHandled(const std::string& state_dir) {
  handled_ = std::make_unique<HandledEvents>(
      state_dir, [log = log_](const LogRecord& record) { log->Write(record); });
}

void EventOutput::OnEvent(Agent& agent, const Event& event, const NodeView& view) {
  const LogRecord record = ToLogRecord(event);
  log_->Write(record);
  RingEvent shown = ToRingEvent(event, UnixMillis());
  if (event.kind == EventKind::kSuspected || event.kind == EventKind::kDied) {
    const std::string evidence = LastEvidence(agent.node().CasesOf(event.member));
    if (!evidence.empty()) {
      shown.detail += (shown.detail.empty() ? "" : "; ") + evidence;
    }
  }
  events_.Append(std::move(shown));
  const MemberInfo* member = nullptr;
  for (const MemberInfo& row : view.members) {
    if (row.name == event.member) member = &row;
  }
  if (agent.MayActOn(event)) handlers_.OnEvent(record.event, event, member);
}

void EventOutput::OnRecord(const LogRecord& record) {
  const bool has_ended = record.event == "lock_released" || record.event == "lock_expired";
  if (!has_ended && record.event != "lock_acquired" && record.event != "cluster_changed") return;
  RingEvent shown{.unix_ms = UnixMillis(), .event = record.event};
  for (const auto& [key, value] : record.fields) {
    if (key == "member") shown.member = value;
    if (key == "action") shown.detail = value;
    if (key == "lock") shown.detail += "lock " + value;
    if (key == "fence") shown.detail += ", token " + value;
    if (key == "held_s" && has_ended) shown.detail += ", held for " + value + " s";
  }
  events_.Append(std::move(shown));
}

void EventOutput::OnUserEvent(const UserEvent& event) {
  const bool is_handled = handled_->Contains(event);
  RingEvent shown = ToRingEvent(event, UnixMillis());
  shown.said->replayed = event.replayed || is_handled;
  events_.Append(std::move(shown));
  if (is_handled) return;
  // Recorded before the handler starts, because the handler may restart sottod or the host.
  handlers_.OnUserEvent({event.from, event.name, event.payload, event.lamport, event.replayed},
                        [handled = handled_.get(), event] { handled->Add(event); });
}

void EventOutput::OnQuery(Agent& agent, const ReceivedQuery& query, bool program_answers) {
  events_.Append(ToRingEvent(query, UnixMillis()));
  const std::chrono::steady_clock::time_point deadline{
      std::chrono::nanoseconds(query.deadline.nanos())};
  const auto answer = [node = &agent.node(), id = query.id](const std::string& payload) {
    // An error is harmless: the query may have expired while the handler ran.
    node->Answer(id, payload).IgnoreError();
  };
  // Without a handler, send an empty answer so that the querying node does not wait.
  const HandlerMessage message{query.from, query.name, query.payload, 0, false};
  if (!handlers_.OnQuery(message, deadline, answer) && !program_answers) answer("");
}

}  // namespace sotto
