#include "gossip/server/services/state_access.h"

#include <string>

#include "sotto/agent.h"
#include "sotto/coded_error.h"

namespace sotto {

StateAccess StateAccessOf(Agent& agent) {
  return [&agent] {
    const auto refuse = [](const char* code, const std::string& cause) {
      return CodedError(absl::StatusCode::kUnavailable, code,
                        cause + ", so it does not exchange state or services with the cluster");
    };
    if (agent.is_evicted()) return refuse(codes::kEvicted, "this node has been evicted");
    if (agent.node().View()->standing.name_conflict) {
      return refuse(codes::kNameConflict, "this node's name is in use by another process");
    }
    return absl::OkStatus();
  };
}

}  // namespace sotto
