#include "gossip/server/event_output.h"

#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/lease/lease_service.h"
#include "gossip/agent/settings.h"
#include "gossip/base/clock.h"
#include "gossip/server/evidence_text.h"
#include "gossip/server/log/event_log.h"
#include "store/files/file_info.h"
#include "store/files/node_state.h"

namespace sotto {

EventOutput::EventOutput(const Config& config, DaemonLog* log)
    : log_(log),
      handlers_(
          config.handlers,
          HandlerIdentity{config.node.cluster, config.node.name, config.admin.socket},
          config.node.tags, [log](const LogRecord& record) { log->Write(record); },
          [this](const Event& missed) {
            log_->Write(ToLogRecord(missed));
            events_.Append(ToRingEvent(missed, UnixMillis()));
          }) {}

void EventOutput::LoadHandlers(const Config& config, InternalNodeOptions& node) {
  const std::string& state_dir = config.node.state_dir;
  const auto stored = NodeState::Read(state_dir, config.node.cluster, config.node.name);
  // Without the file, a host that has started before comes from 0.9.0, or has lost it.
  const bool is_first_start = stored.ok() && stored->boot_number <= 1;
  // The database names all running replicas. Another host without contacts may be dialed later.
  const bool can_found = !PolicyOf(config).peers_return || FileExists(CaKeyPathIn(state_dir));
  const bool is_alone = node.join.empty() && node.hints.empty() && !node.has_unread_hints;
  const bool is_founder = can_found && is_alone;
  handlers_.HoldUserEvents(true);
  handlers_.Load(state_dir, /*is_new_host=*/is_first_start && !is_founder,
                 stored.ok() ? stored->boot_number : 0);
  node.on_join_history = std::bind_front(&HandlerRunner::OnJoinHistory, &handlers_);
  node.on_synced_event = std::bind_front(&HandlerRunner::OnSyncedEvent, &handlers_);
}

void EventOutput::OnEvent(Agent& agent, const Event& event, const NodeView& view) {
  log_->Write(ToLogRecord(event));
  RingEvent shown = ToRingEvent(event, UnixMillis());
  if (event.kind == EventKind::kSuspected || event.kind == EventKind::kDied) {
    const std::string evidence = LastEvidence(agent.node().CasesOf(event.member));
    if (!evidence.empty()) {
      shown.detail += (shown.detail.empty() ? "" : "; ") + evidence;
    }
  }
  const MemberInfo* member = view.Find(event.member);
  if (event.kind == EventKind::kUpdated && shown.detail.empty() && member != nullptr) {
    for (const Tag& tag : member->claims->tags) {
      shown.detail += (shown.detail.empty() ? "tags: " : ", ") + tag.key + "=" + tag.value;
    }
  }
  events_.Append(std::move(shown));
  if (agent.MayActOn(event)) handlers_.OnEvent(FullEventName(event.kind), event, member);
}

void EventOutput::OnHolderChange(const lease::HolderChange& change) {
  const lease::GrantInfo& grant = change.grant;
  RingEvent shown{.unix_ms = UnixMillis(),
                  .event = LockEventName(change.type),
                  .member = grant.member,
                  .detail = absl::StrCat("lock ", grant.name, ", token ", grant.token)};
  if (change.type != lease::HolderChange::Type::kAcquired) {
    absl::StrAppend(&shown.detail, ", held for ", grant.age.seconds(), " s");
  }
  events_.Append(std::move(shown));
}

void EventOutput::OnClusterChange(const ClusterChange& change) {
  events_.Append({.unix_ms = UnixMillis(),
                  .event = ClusterChange::kEventName,
                  .member = change.member,
                  .detail = change.action});
}

void EventOutput::OnUserEvent(const UserEvent& event) {
  RingEvent shown = ToRingEvent(event, UnixMillis());
  shown.said->replayed |= handlers_.OnUserEvent(event);
  events_.Append(std::move(shown));
}

void EventOutput::OnQuery(Agent& agent, const ReceivedQuery& query, bool program_answers) {
  events_.Append(ToRingEvent(query, UnixMillis()));
  const std::chrono::steady_clock::time_point deadline{
      std::chrono::nanoseconds(query.deadline.nanos())};
  const auto answer = [node = &agent.node(), id = query.id](const std::string& payload) {
    // An error is harmless: the query may have expired while the handler ran.
    node->Answer(id, payload).IgnoreError();
  };
  const HandlerMessage message{query.from, query.name, query.payload};
  if (handlers_.OnQuery(message, deadline, answer) || program_answers) return;
  // The reply keeps the querying node from waiting.
  if (!responders_.Offer(query)) NodeInternals(agent.node()).ReplyUnhandled(query.id).IgnoreError();
}

}  // namespace sotto
