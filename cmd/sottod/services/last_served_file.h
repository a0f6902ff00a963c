// The file `last-served` in the state directory. It holds the other members' instances that this
// node would probe if it were cut off, so that it can also do so after a restart.
//
// Threads: one at a time. Only Load and the destructor wait for the disk.
// Errors: none. The file is a cache, and the next Save repeats a failed write.
#ifndef SOTTO_CMD_SOTTOD_SERVICES_LAST_SERVED_FILE_H_
#define SOTTO_CMD_SOTTOD_SERVICES_LAST_SERVED_FILE_H_

#include <chrono>
#include <string>
#include <vector>

#include "cmd/sottod/services/background_file.h"
#include "gossip/state/cluster_state.h"

namespace sotto {

class LastServedFile {
 public:
  // The addresses in an older file may belong to other hosts by now.
  static constexpr std::chrono::hours kAgeMax{24};

  explicit LastServedFile(const std::string& state_dir)
      : file_(state_dir, StateFile::kLastServed) {}

  // The instances are passing but not served, and their members count as dead.
  std::vector<ServiceInstance> Load();
  // Writes after a change, and once an hour to keep the file recent.
  void Save(const std::vector<ServiceInstance>& instances);
  // The same as a Save with the last list.
  void Refresh();

 private:
  void Write();

  BackgroundFile file_;
  std::string bytes_;  // of the last Load or Save
  std::chrono::steady_clock::time_point next_refresh_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_SERVICES_LAST_SERVED_FILE_H_
