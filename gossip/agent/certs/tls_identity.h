// Owns the certificates that an agent's node uses, and replaces them after a renewal, a CA change
// or a reload. Only an operator's reload can drop a revocation (crypto/pki/kept_revocations.h).
//
// Threads: safe; one change runs at a time. Ownership: `env` is borrowed from Begin to Stop.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_TLS_IDENTITY_H_
#define SOTTO_GOSSIP_AGENT_CERTS_TLS_IDENTITY_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/certs/certificate_keeper.h"
#include "gossip/agent/certs/certificate_summary.h"
#include "gossip/agent/certs/tls_files.h"
#include "gossip/base/mutex.h"
#include "sotto/agent_config.h"

namespace sotto {

class TlsIdentity {
 public:
  // `files` are those that the node starts with.
  TlsIdentity(AgentConfig config, TlsFiles files, LogSink log,
              std::function<int64_t()> unix_s = UnixSeconds);

  const std::shared_ptr<CertificateKeeper>& keeper() const { return keeper_; }

  // Applies renewed certificates to the node from now on.
  absl::Status Begin(AgentEnv* env);
  // Waits for a renewal that is being applied.
  void Stop() { keeper_->ApplyBy(nullptr); }

  // Reads the files again and makes the node use them, but keeps its revocations.
  // Codes of ReadTlsFiles and Node::ReloadTls.
  absl::Status Reload();
  // The files' stamp, if they have changed since they were last applied. Otherwise it is empty.
  std::string ChangedStamp();
  // Like Reload, if the files still have this stamp. Returns whether the node uses other bytes now.
  // RELOAD_FAILED: the change must wait for an operator's reload.
  absl::StatusOr<bool> ReloadChanged(const std::string& stamp);
  // The error that the files would cause at a start. It changes nothing.
  absl::Status CheckRestart();
  // Never blocks.
  std::vector<CertificateSummary> Summaries() const;
  // Reports revocations that the node has and its file lacks. Never blocks.
  void AddNotes(std::vector<HealthNote>* notes) const;

  // Only before Begin, when no other thread can change them.
  const TlsFiles& files() const ABSL_NO_THREAD_SAFETY_ANALYSIS { return files_; }

  // Delays renewals while `reload` runs. It gets the files in use, and returns the new paths.
  void Reconfigure(const std::function<AgentConfig::Tls(const TlsFiles&)>& reload);
  // Only from `reload`, which runs under the lock.
  absl::Status ApplyReconfigured(const TlsFiles& next) ABSL_NO_THREAD_SAFETY_ANALYSIS {
    return Apply(next);
  }

 private:
  absl::Status Apply(const TlsFiles& files) ABSL_EXCLUSIVE_LOCKS_REQUIRED(change_mutex_);
  // Returns whether anything has changed.
  absl::StatusOr<bool> ApplyUnattended(TlsFiles files) ABSL_EXCLUSIVE_LOCKS_REQUIRED(change_mutex_);
  absl::Status AddKeptLists(TlsFiles* next) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(change_mutex_);
  absl::Status UseRenewed();

  const std::shared_ptr<CertificateKeeper> keeper_;
  AgentEnv* env_ = nullptr;

  Mutex change_mutex_;  // held while the disk and the node work
  AgentConfig config_ ABSL_GUARDED_BY(change_mutex_);
  TlsFiles files_ ABSL_GUARDED_BY(change_mutex_);

  mutable Mutex mutex_;
  std::vector<CertificateSummary> summaries_ ABSL_GUARDED_BY(mutex_);
  std::optional<HealthNote> kept_lists_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_TLS_IDENTITY_H_
