#include "gossip/agent/keys/status_log.h"

#include <utility>

#include "sotto/coded_error.h"

namespace sotto {

void StatusLog::Report(AgentEnv& env, std::string_view event, const absl::Status& status,
                       LogLevel level) {
  std::string code = ErrorCode(status);
  if (!status.ok() && code.empty()) code = codes::kInternal;
  if (code == std::exchange(code_, code) || status.ok()) return;
  env.Log({level,
           std::string(event),
           {{"code", std::move(code)}, {"message", std::string(status.message())}}});
}

}  // namespace sotto
