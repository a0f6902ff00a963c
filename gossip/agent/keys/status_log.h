// Logs a status only when its code differs from the one before. Threads: one at a time.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_STATUS_LOG_H_
#define SOTTO_GOSSIP_AGENT_KEYS_STATUS_LOG_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "gossip/agent/agent_env.h"

namespace sotto {

class StatusLog {
 public:
  void Report(AgentEnv& env, std::string_view event, const absl::Status& status, LogLevel level);
  const std::string& code() const { return code_; }

 private:
  std::string code_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_STATUS_LOG_H_
