// This node's service instances, stored in the file `services` in the state directory. It holds the
// definitions that came through the API, and the drain flag of every instance. Its format cannot
// express a command check. Health is stored only when sottod exits for a restart.
//
//   restart 6f1c... 5120     the kernel's boot id and the uptime in seconds; otherwise "running"
//   api serving ok 0 {...}   source, drain flag, health, milliseconds left of a TTL, definition
//
// The first line ends in " drained" while the whole host is drained. The definition of an
// application's instance has the field "owner". The ids that the operator has drained are in a line
// that has the form of a configured instance.
//
// Threads: as RecoverableFile. Errors: STATE_UNWRITABLE.
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_FILE_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_FILE_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/state_loss.h"
#include "gossip/server/services/local_service.h"
#include "sotto/log.h"

namespace sotto {

struct HostBoot {
  std::string id;                     // changes at each reboot; empty if it is unknown
  std::function<int64_t()> uptime_s;  // includes the time in suspend
};
HostBoot ReadHostBoot();

struct StoredServices {
  LocalServices instances;
  bool is_host_drained = false;
  // The ids of applications' instances that the operator has drained, oldest first. An id stays
  // after its application has removed the instance.
  std::vector<std::string> operator_drains{};
};

class ServiceFile {
 public:
  static constexpr int64_t kRestartGapMaxS = 30;

  ServiceFile(const std::string& state_dir, HostBoot boot);

  // The instances of the configuration come without their checks. The stored health is used only
  // within kRestartGapMaxS of the exit. Otherwise each instance with a check starts as failing.
  StoredServices Load(const LogSink& log);
  absl::Status Save(const StoredServices& services, bool with_health = false);
  void AddNotes(std::vector<HealthNote>* notes) const { file_.AddNotes(notes); }
  Reconciler& loss_check() { return file_; }

 private:
  bool IsRecentRestart(const std::string& first_line) const;

  const HostBoot boot_;
  RecoverableFile file_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_FILE_H_
