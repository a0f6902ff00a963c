// This node's service instances, stored in the file `services` in the state directory. It holds the
// definitions that came through the API, and the health and drain flag of every instance. Its
// format cannot express a command check.
//
//   boot 6f1c...                                the kernel's boot id
//   api serving ok {"name":"web","port":8080}   source, drain flag, health, definition
//
// Threads: as RecoverableFile. Errors: STATE_UNWRITABLE.
#ifndef SOTTO_CMD_SOTTOD_SERVICES_SERVICE_FILE_H_
#define SOTTO_CMD_SOTTOD_SERVICES_SERVICE_FILE_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/sottod/services/local_service.h"
#include "gossip/base/log.h"
#include "store/agent/document/recoverable_file.h"

namespace sotto {

class ServiceFile {
 public:
  ServiceFile(const std::string& state_dir, std::string host_boot_id);

  // The instances of the configuration come without their checks. After a reboot, or on another
  // host, the stored health is meaningless, so each instance with a check starts as failing.
  LocalServices Load(const LogSink& log);
  absl::Status Save(const LocalServices& services);
  void AddNotes(std::vector<HealthNote>* notes) const { file_.AddNotes(notes); }

 private:
  const std::string boot_line_;
  RecoverableFile file_;
};

// Changes at each reboot. Empty if the kernel does not tell.
std::string ReadHostBootId();

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_SERVICES_SERVICE_FILE_H_
