// The file `last-served` in the state directory. It holds the other members' instances, because
// gossip does not supply those of a lost member after a restart.
//
// Threads: one at a time. Only Load and the destructor wait for the disk.
// Errors: none. The file is a cache, and the next Save repeats a failed write.
#ifndef SOTTO_GOSSIP_AGENT_CATALOG_LAST_SERVED_FILE_H_
#define SOTTO_GOSSIP_AGENT_CATALOG_LAST_SERVED_FILE_H_

#include <chrono>
#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/agent/background_file.h"
#include "gossip/base/mutex.h"
#include "sotto/cluster_state.h"
#include "sotto/time.h"
#include "store/files/state_directory.h"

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

// The content of the file. It encodes each instance at once, so the caller needs no list of all.
class LastServedContent {
 public:
  void Add(const StoredInstance& one);
  size_t size() const { return size_; }
  std::string Encode() const;

 private:
  size_t size_ = 0;
  std::map<std::string, std::string> probed_;  // an encoded List for each service
  std::string unprobed_;                       // an encoded Lists
};

class LastServedFile {
 public:
  // No instance in an older file is recent, because its address may belong to another host by now.
  static constexpr std::chrono::hours kAgeMax{24};

  // The time between two writes grows with the file. With the agent's tick, it is at most a minute.
  static Duration PauseAfter(size_t instances);

  explicit LastServedFile(const std::string& state_dir) : directory_(state_dir) {}
  ~LastServedFile() { file_.Close(); }

  // The instances are not served, and their members count as dead.
  std::vector<StoredInstance> Load();
  // Writes after a change, and once an hour to keep the file recent.
  void Save(const LastServedContent& content);
  // The same as a Save with the last content.
  void Refresh();

 private:
  void WriteIfDue(bool has_changed) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status WriteFile();

  const StateDirectory directory_;
  Mutex mutex_;
  std::string bytes_ ABSL_GUARDED_BY(mutex_);  // of the last Load or Save
  std::chrono::steady_clock::time_point next_refresh_;
  BackgroundFile file_{[this] { return WriteFile(); }};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CATALOG_LAST_SERVED_FILE_H_
