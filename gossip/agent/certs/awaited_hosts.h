// The hosts that a CA replacement waits for, stored in a file of the state directory.
//
// The member table drops a host that is down for days. This list keeps it until it has moved to the
// new CA or is forgotten. Threads: one call at a time; the calls block on the disk.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_AWAITED_HOSTS_H_
#define SOTTO_GOSSIP_AGENT_CERTS_AWAITED_HOSTS_H_

#include <set>
#include <string>

#include "absl/status/status.h"
#include "store/files/state_directory.h"

namespace sotto {

class AwaitedHosts {
 public:
  // A missing or damaged file is an empty list.
  AwaitedHosts(const std::string& state_dir, StateFile file);

  // The fingerprint of the new CA that the list belongs to.
  const std::string& ca() const { return ca_; }
  const std::set<std::string>& names() const { return names_; }

  // Both write the file if the list changes. STATE_UNWRITABLE.
  absl::Status Set(std::string ca, std::set<std::string> names);
  absl::Status Remove(const std::string& name);

 private:
  const StateDirectory directory_;
  const StateFile file_;
  std::string ca_;
  std::set<std::string> names_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_AWAITED_HOSTS_H_
