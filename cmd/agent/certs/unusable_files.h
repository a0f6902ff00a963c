// Reports TLS files that would not work after a restart, once that has lasted a minute.
//
// The delay hides the moment in which a tool has written only some of the files.
// Threads: safe. No method blocks.
#ifndef SOTTO_CMD_AGENT_CERTS_UNUSABLE_FILES_H_
#define SOTTO_CMD_AGENT_CERTS_UNUSABLE_FILES_H_

#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "cmd/agent/health_note.h"
#include "gossip/base/mutex.h"
#include "gossip/base/time.h"

namespace sotto {

class UnusableFiles {
 public:
  static constexpr Duration kWarnAfter = Duration::Seconds(60);

  // `section` names the settings of the files, such as "sync.tls".
  explicit UnusableFiles(const char* section) : section_(section) {}

  // Takes the result of each check of the files. OK ends the warning.
  void Update(Instant now, const absl::Status& result);
  void AddNotes(std::vector<HealthNote>* notes) const;

 private:
  const char* const section_;
  mutable Mutex mutex_;
  std::optional<Instant> failing_since_ ABSL_GUARDED_BY(mutex_);
  std::optional<HealthNote> warning_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_CERTS_UNUSABLE_FILES_H_
