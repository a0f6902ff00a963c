#include "cmd/agent/events/change_report.h"

#include "gossip/protocol/events/send_budget.h"

namespace sotto {

void ReportChange(AgentEnv& env, const std::string& action) {
  constexpr size_t kBytesMax = 512;
  const std::string text = action.size() > kBytesMax ? action.substr(0, kBytesMax) + "..." : action;
  const absl::Status sent = env.SendEvent(kChangedEvent, text);
  LogRecord record{LogLevel::kInfo, "cluster_changed", {{"action", action}}};
  if (!sent.ok()) record.fields.emplace_back("not_announced", std::string(sent.message()));
  env.Log(record);
}

}  // namespace sotto
