// The health findings about the `sotto render` processes on this host: those that report a problem,
// and those that have stopped reporting without a clean exit.
//
// Threads: any. Errors: none. Above kFilesMax files, the report that expires first is dropped.
#ifndef SOTTO_CMD_SOTTOD_SERVICES_RENDER_REPORTS_H_
#define SOTTO_CMD_SOTTOD_SERVICES_RENDER_REPORTS_H_

#include <chrono>
#include <cstddef>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "cmd/agent/health_note.h"
#include "cmd/api/services/messages.h"
#include "cmd/sottod/services/local_service.h"

namespace sotto {

class RenderReports {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr size_t kFilesMax = 256;

  // An application replaces or drops only its own reports.
  void Set(const api::RenderReport& report, Clock::time_point now, AppUser user = {});
  void AddNotes(Clock::time_point now, std::vector<HealthNote>* notes) const;

 private:
  struct Report {
    std::string problem;
    Clock::time_point expiry;
  };

  mutable std::mutex mutex_;
  std::map<std::pair<std::string, AppUser>, Report> reports_;  // by file and user
};

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_SERVICES_RENDER_REPORTS_H_
