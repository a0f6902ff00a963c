#include "gossip/agent/events/change_report.h"

#include <chrono>

#include "gossip/base/escape.h"
#include "sotto/said.h"

namespace sotto {
namespace {

constexpr char kChangeTopic[] = "cluster-changed";
constexpr size_t kChangeBytesMax = 512;

LogRecord ChangeRecord(const std::string& member, const std::string& action) {
  return {LogLevel::kInfo, "cluster_changed", {{"member", member}, {"action", action}}};
}

}  // namespace

// This is a query, because a user event would start handlers.
void ReportChange(AgentEnv& env, const std::string& action) {
  const char* const ellipsis = action.size() > kChangeBytesMax ? "..." : "";
  QueryParams query = AgentQuery(kChangeTopic, action.substr(0, kChangeBytesMax) + ellipsis);
  query.acks = false;
  query.timeout = std::chrono::seconds(5);
  const absl::Status sent = env.Tell(query);
  LogRecord record = ChangeRecord(OwnNameIn(*env.View()), action);
  if (!sent.ok()) record.fields.emplace_back("not_announced", std::string(sent.message()));
  env.Log(record);
}

void ServeChangeReports(AgentEnv* env, AgentQueries* queries) {
  queries->Register(kChangeTopic, [env](const std::string& from, const std::string& action) {
    if (from != OwnNameIn(*env->View())) env->Log(ChangeRecord(from, EscapeToAscii(action)));
    return std::string();
  });
}

}  // namespace sotto
