// The file `last-served` in the state directory. It holds the other members' instances, because
// gossip does not supply those of a lost member after a restart.
//
// Threads: one at a time. Only Load and the destructor wait for the disk.
// Errors: none. The file is a cache, and the next Save repeats a failed write.
#ifndef SOTTO_GOSSIP_AGENT_CATALOG_LAST_SERVED_FILE_H_
#define SOTTO_GOSSIP_AGENT_CATALOG_LAST_SERVED_FILE_H_

#include <chrono>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/agent/background_file.h"
#include "sotto/cluster_state.h"

namespace sotto {

inline constexpr std::string_view kInstanceListsHeader = "sotto-instances 1";

struct StoredInstance {
  ServiceInstance instance;
  bool is_recent = false;   // see StalePolicy::IsRecent
  bool is_signed = false;   // its member has signed the address; stored only if it is recent
  bool is_reached = false;  // this node has reached its member at the address
  bool has_passed = false;  // this node has seen its repeated check pass, since the member was lost

  friend bool operator==(const StoredInstance&, const StoredInstance&) = default;
};

class LastServedFile {
 public:
  // No instance in an older file is recent, because its address may belong to another host by now.
  static constexpr std::chrono::hours kAgeMax{24};

  explicit LastServedFile(const std::string& state_dir)
      : file_(state_dir, StateFile::kLastServed) {}

  // The instances are not served, and their members count as dead.
  std::vector<StoredInstance> Load();
  // Writes after a change, and once an hour to keep the file recent.
  void Save(const std::vector<StoredInstance>& instances);
  // The same as a Save with the last list.
  void Refresh();

 private:
  void Write();

  BackgroundFile file_;
  std::string bytes_;  // of the last Load or Save
  std::chrono::steady_clock::time_point next_refresh_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CATALOG_LAST_SERVED_FILE_H_
