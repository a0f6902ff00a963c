// The latest reports of the `sotto render` and `sotto vip` processes on this host. A process that
// stops reporting without a clean exit becomes overdue. The state file `renders` lists the
// processes, so that a restart of sottod does not hide a missing one.
//
// Threads: any. Only the constructor and the destructor wait for the disk.
// Errors: API_TOO_LARGE. A damaged state file counts as empty.
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_PROCESS_REPORTS_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_PROCESS_REPORTS_H_

#include <chrono>
#include <compare>
#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/background_file.h"
#include "gossip/base/mutex.h"
#include "gossip/server/api/leases/messages.h"
#include "gossip/server/api/services/messages.h"
#include "gossip/server/services/local_service.h"
#include "sotto/health_note.h"
#include "store/files/state_directory.h"

namespace sotto {

class ProcessReports {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr size_t kFilesMax = 256;  // of the operator, and of all applications together
  static constexpr size_t kFilesPerUserMax = 64;  // of one application
  // A new process reports only once the node is ready.
  static constexpr std::chrono::seconds kStartGrace{30};

  ProcessReports(const std::string& state_dir, Clock::time_point now);
  ~ProcessReports() { file_.Close(); }

  // An application replaces or drops only its own reports.
  absl::Status Set(const api::RenderReport& report, Clock::time_point now, AppUser user = {});
  absl::Status SetVip(const api::VipReport& report, Clock::time_point now);
  // By lock. An overdue candidate has the state "fault" and no TTL.
  std::map<std::string, api::VipReport> Vips(Clock::time_point now);
  // Remembers that another host has competed for the lock, also after this host's candidate exits.
  void NoteStandby(const std::string& lock, Clock::time_point now);
  bool HasHadStandby(const std::string& lock);
  // Adds the findings about rendered files. It also stores which reports are overdue. Those get no
  // grace period after a restart.
  void AddNotes(Clock::time_point now, std::vector<HealthNote>* notes);

 private:
  struct Key {
    bool is_vip = false;
    std::string name;  // of the file or the lock
    AppUser user;
    friend auto operator<=>(const Key&, const Key&) = default;
  };
  struct Report {
    std::string problem;
    Clock::time_point expiry;
    bool is_restored = false;
    api::VipReport vip;

    std::string OverdueCause() const;
  };

  absl::Status Replace(const Key& key, Report report, std::optional<double> ttl_s,
                       Clock::time_point now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status CheckRoom(AppUser user) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Save(Clock::time_point now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status WriteFile();

  const StateDirectory directory_;
  Mutex mutex_;
  std::map<Key, Report> reports_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::string> vips_with_standby_ ABSL_GUARDED_BY(mutex_);  // the oldest first
  std::string saved_ ABSL_GUARDED_BY(mutex_);  // the message in the state file
  BackgroundFile file_{[this] { return WriteFile(); }};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_PROCESS_REPORTS_H_
