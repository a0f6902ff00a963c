#include "gossip/agent/events/change_report.h"

#include <chrono>

#include "gossip/base/escape.h"
#include "sotto/said.h"

namespace sotto {
namespace {

constexpr char kChangeTopic[] = "cluster-changed";
constexpr size_t kChangeBytesMax = 512;

// `sent` is the result of telling the members.
void ShowChange(AgentEnv& env, const ClusterChange& change, const absl::Status& sent = {}) {
  env.OnClusterChange(change);
  LogRecord record{LogLevel::kInfo,
                   ClusterChange::kEventName,
                   {{"member", change.member}, {"action", change.action}}};
  if (!sent.ok()) record.fields.emplace_back("not_announced", std::string(sent.message()));
  env.Log(record);
}

}  // namespace

// This is a query, because a user event would start handlers.
void ReportChange(AgentEnv& env, const std::string& action) {
  const char* const ellipsis = action.size() > kChangeBytesMax ? "..." : "";
  QueryParams query = AgentQuery(kChangeTopic, action.substr(0, kChangeBytesMax) + ellipsis);
  query.acks = false;
  query.timeout = std::chrono::seconds(5);
  const absl::Status sent = env.Tell(query);
  ShowChange(env, {OwnNameIn(*env.View()), action}, sent);
}

void ServeChangeReports(AgentEnv* env, AgentQueries* queries) {
  queries->Register(kChangeTopic, [env](const std::string& from, const std::string& action) {
    if (from != OwnNameIn(*env->View())) ShowChange(*env, {from, EscapeToAscii(action)});
    return std::string();
  });
}

}  // namespace sotto
