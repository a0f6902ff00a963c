// Taking over a changed configuration and changed certificates without a restart, all or nothing.
//
// Level, tags, handlers, services, the files of [sync.tls] and the key-encryption keys are applied;
// every other difference to what the daemon was started with is named as needing a restart. Tags
// set at run time stay unless the file's tags changed. Threads: none; the caller serialises calls.
// Blocks on disk and on the node.
#ifndef SOTTO_GOSSIP_SERVER_RELOAD_H_
#define SOTTO_GOSSIP_SERVER_RELOAD_H_

#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/server/admin/admin_backend.h"
#include "gossip/server/config/check_config.h"
#include "gossip/server/config/config.h"

namespace sotto {

// What a reload acts on: the running parts. A failed call has changed nothing.
class ReloadTarget {
 public:
  virtual ~ReloadTarget() = default;
  virtual absl::Status ApplyTls(const TlsFiles& files) = 0;
  virtual std::vector<Tag> OperatorTags() const = 0;
  // Applies the changes that were made with `--persist`.
  virtual std::vector<Tag> WithStoredTags(const std::vector<Tag>& tags) const { return tags; }
  virtual absl::Status ApplyTags(const std::vector<Tag>& tags) = 0;
  virtual void ApplyLogLevel(LogLevel level) = 0;
  virtual void ApplyHandlers(const std::vector<HandlerConfig>& handlers) = 0;
  virtual absl::Status ApplyServices(const std::vector<ServiceConfig>& services) = 0;
  // The key-encryption keys that `config` names; null for none. Changes nothing that runs.
  virtual absl::StatusOr<KekRingRef> ReadKeks(const Config& config) = 0;
  virtual void ApplyKeks(const Config& config, const KekRingRef& keks) = 0;
};

class Reloader {
 public:
  // `started`, `files`, `keks`: what the daemon runs with. `target` is borrowed.
  Reloader(ConfigSources sources, ConfigResult started, TlsFiles files, KekRingRef keks,
           ReloadTarget* target);
  Reloader(const Reloader&) = delete;
  Reloader& operator=(const Reloader&) = delete;

  // FAILED_PRECONDITION RELOAD_FAILED, or the code of the file or certificate that is wrong:
  // nothing has changed.
  absl::StatusOr<ReloadSummary> Run();
  // A renewal changes the certificates between two reloads.
  void SetFilesInUse(const TlsFiles& files);
  // As of the last successful reload.
  const Config& config() const { return current_.config; }

 private:
  struct Changes {
    bool tls = false, services = false, tags = false;
  };
  // The steps that can fail. A failure takes back the steps before it.
  absl::Status ApplyOrUndo(const Changes& changes, const TlsFiles& files, const Config& next);

  ConfigSources sources_;
  const ConfigResult started_;
  ConfigResult current_;
  TlsFiles files_;
  KekRingRef keks_;
  ReloadTarget* target_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_RELOAD_H_
