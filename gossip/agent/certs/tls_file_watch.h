// Follows changed TLS files for [sync.tls] and [http.tls]. It decides when to load them and when to
// log a refusal, and it reports files that would not work after a restart.
//
// It reports them only after a minute, because a tool may have written only some of the files.
// Threads: safe. No method blocks.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_TLS_FILE_WATCH_H_
#define SOTTO_GOSSIP_AGENT_CERTS_TLS_FILE_WATCH_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/base/mutex.h"
#include "sotto/health_note.h"
#include "sotto/time.h"

namespace sotto {

class TlsFileWatch {
 public:
  static constexpr Duration kWarnAfter = Duration::Seconds(60);

  // `section` names the settings of the files, such as "sync.tls".
  explicit TlsFileWatch(const char* section) : section_(section) {}

  // Whether the previous call had the same stamp. A file that is cut between two PEM blocks still
  // parses, so its writer needs time to finish. An empty stamp means that the files are in use.
  bool HasSettled(Instant now, const std::string& stamp);
  // Notes a refusal. False if the previous refusal was for the same stamp.
  bool IsNewRefusal(const std::string& stamp);
  // Takes the result of each check of the files. OK ends the warning.
  void Update(Instant now, const absl::Status& result);
  void AddNotes(std::vector<HealthNote>* notes) const;

 private:
  const char* const section_;
  mutable Mutex mutex_;
  std::string seen_ ABSL_GUARDED_BY(mutex_);
  std::string refused_ ABSL_GUARDED_BY(mutex_);
  std::optional<Instant> failing_since_ ABSL_GUARDED_BY(mutex_);
  std::optional<HealthNote> warning_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_TLS_FILE_WATCH_H_
