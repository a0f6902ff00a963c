// The health findings about the `sotto render` processes on this host: those that report a problem,
// and those that have stopped reporting without a clean exit. The state file `renders` lists them,
// so that a restart of sottod does not hide a missing process.
//
// Threads: any. Only the constructor and the destructor wait for the disk.
// Errors: API_TOO_LARGE. A damaged state file counts as empty.
#ifndef SOTTO_CMD_SOTTOD_SERVICES_RENDER_REPORTS_H_
#define SOTTO_CMD_SOTTOD_SERVICES_RENDER_REPORTS_H_

#include <chrono>
#include <cstddef>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "cmd/agent/background_file.h"
#include "cmd/agent/health_note.h"
#include "cmd/api/services/messages.h"
#include "cmd/sottod/services/local_service.h"

namespace sotto {

class RenderReports {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr size_t kFilesMax = 256;  // of the operator, and of all applications together
  static constexpr size_t kFilesPerUserMax = 64;  // of one application
  // A new process reports only once the node is ready.
  static constexpr std::chrono::seconds kStartGrace{30};

  RenderReports(const std::string& state_dir, Clock::time_point now);

  // An application replaces or drops only its own reports.
  absl::Status Set(const api::RenderReport& report, Clock::time_point now, AppUser user = {});
  // Also stores which reports are overdue. Those get no grace period after a restart.
  void AddNotes(Clock::time_point now, std::vector<HealthNote>* notes);

 private:
  struct Report {
    std::string problem;
    Clock::time_point expiry;
    bool is_restored = false;
  };

  // Both require the mutex.
  absl::Status CheckRoom(AppUser user) const;
  void Save(Clock::time_point now);

  std::mutex mutex_;
  std::map<std::pair<std::string, AppUser>, Report> reports_;  // by file and user
  std::string saved_;                                          // the message in the state file
  BackgroundFile file_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_SERVICES_RENDER_REPORTS_H_
