// Tells an instance that was removed on purpose from one that expired, and from one that a starting
// member has not offered yet.
//
// Threads: one at a time. Errors: none.
#ifndef SOTTO_CMD_SOTTO_RENDER_REMOVAL_WATCH_H_
#define SOTTO_CMD_SOTTO_RENDER_REMOVAL_WATCH_H_

#include <chrono>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "gossip/server/api/responses.h"
#include "gossip/server/api/services/messages.h"

namespace sotto::cli {

class RemovalWatch {
 public:
  using Clock = std::chrono::steady_clock;
  // How long a member's new process may take to offer its instances.
  static constexpr std::chrono::minutes kStartTime{2};

  void OnMembers(const std::vector<api::Member>& members, Clock::time_point now);
  // Whether OnInstances needs a newer member list.
  bool LacksMembers(const std::vector<api::Instance>& instances) const;
  void OnInstances(const std::vector<api::Instance>& instances);

  // For an instance that the node no longer lists. The member list must be current.
  bool IsRemoved(const api::Instance& instance, Clock::time_point now) const;

 private:
  struct Process {
    std::string boot_id;
    Clock::time_point first_seen;
    std::set<std::string> offered{};  // the ids that began to be served under this process
    // The ids whose TTL had expired when they were last listed. `remove_after` removes those.
    std::set<std::string> expired{};
  };

  std::map<std::string, Process> processes_;              // of the living members
  std::set<std::pair<std::string, std::string>> served_;  // member and id
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_RENDER_REMOVAL_WATCH_H_
