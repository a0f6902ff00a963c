#include "gossip/protocol/permissions.h"

#include <variant>

#include "sotto/said.h"

namespace sotto {
namespace {

// Whether a message kind carries an application's direct message.
struct IsDirectMessage {
  bool operator()(const AppDatagram& /*message*/) const { return true; }
  // Every member takes part in failure detection and gossip.
  bool operator()(const Ping& /*message*/) const { return false; }
  bool operator()(const Ack& /*message*/) const { return false; }
  bool operator()(const IndirectPing& /*message*/) const { return false; }
  bool operator()(const Nack& /*message*/) const { return false; }
  bool operator()(const WantOwner& /*message*/) const { return false; }
  bool operator()(const AnswerReceipt& /*message*/) const { return false; }
  // ClusterState filters the resulting document.
  bool operator()(const StateDelta& /*message*/) const { return false; }
  // lease::Machine::OnLimitedMessage decides.
  bool operator()(const LeaseDatagram& /*message*/) const { return false; }
  // EndedExchange does not store or relay a limited host's entries.
  bool operator()(const EndedProcesses& /*message*/) const { return false; }
  // The rule of the event's signer decides, as for an event that arrives by gossip.
  bool operator()(const DirectEvent& /*message*/) const { return false; }
  bool operator()(const EventReceipt& /*message*/) const { return false; }
  bool operator()(const EventOffer& /*message*/) const { return false; }
  bool operator()(const WantEvents& /*message*/) const { return false; }
};

}  // namespace

// The agents report admissions, evictions and other changes under this prefix.
Permission PermissionForEvent(std::string_view name) {
  return name.starts_with("sotto:") || IsInternalName(name) ? Permission::kAdminister
                                                            : Permission::kEvent;
}

std::optional<Permission> PermissionForQuery(std::string_view name) {
  if (!IsInternalName(name)) return Permission::kQuery;
  // Any member may run the key schedule. The CA signs the lines of the record. AgentQueries decides
  // for each of its topics.
  const bool is_open = name == "_sotto/ping" || name == "_sotto/reach" ||
                       name == kTopicGapQueryName || name == kKeysQueryName ||
                       name == kEvictedQueryName || name == kAgentQueryName;
  return is_open ? std::nullopt : std::optional(Permission::kAdminister);
}

bool IsPermitted(const GroupRules& rules, const Statement& statement) {
  const GroupRule* rule = rules.RuleOf(statement.group);
  if (rule == nullptr) return true;
  switch (statement.kind) {
    case StatementKind::kAlive:
    case StatementKind::kLeave:
    case StatementKind::kSuspect:
    case StatementKind::kDead:
    case StatementKind::kAnswer:
    case StatementKind::kState:  // ClusterState filters the document
      return true;
    case StatementKind::kForget:
      return false;
    case StatementKind::kUserEvent: {
      const auto* event = std::get_if<SaidEvent>(statement.said.get());
      return event != nullptr && rule->Allows(PermissionForEvent(event->name), event->name);
    }
    case StatementKind::kQuery: {
      const auto* query = std::get_if<SaidQuery>(statement.said.get());
      if (query == nullptr) return false;
      const std::optional<Permission> needed = PermissionForQuery(query->name);
      return !needed || rule->Allows(*needed, query->name);
    }
  }
  return false;
}

bool IsPermitted(const GroupRules& rules, const MemberGroup& sender, const Message& message,
                 std::string_view receiver) {
  return !std::visit(IsDirectMessage(), message) ||
         rules.Allows(sender, Permission::kMessage, receiver);
}

}  // namespace sotto
