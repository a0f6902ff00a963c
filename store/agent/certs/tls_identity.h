// Owns the certificates that an agent's node uses, and replaces them after a renewal, a CA change
// or a reload.
//
// Threads: safe; one change runs at a time. Ownership: the node is borrowed from Begin to Stop.
#ifndef SOTTO_STORE_AGENT_CERTS_TLS_IDENTITY_H_
#define SOTTO_STORE_AGENT_CERTS_TLS_IDENTITY_H_

#include <memory>
#include <mutex>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/node.h"
#include "store/agent/agent_config.h"
#include "store/agent/certs/certificate_summary.h"
#include "store/agent/certs/tls_files.h"
#include "store/certificates/certificate_keeper.h"

namespace sotto {

class TlsIdentity {
 public:
  // `files` are those that the node starts with.
  TlsIdentity(AgentConfig config, TlsFiles files, LogSink log);
  ~TlsIdentity();

  const std::shared_ptr<CertificateKeeper>& keeper() const { return keeper_; }

  // Applies renewed certificates to `node` from now on.
  absl::Status Begin(Node* node);
  // Waits for a renewal that is being applied.
  void Stop() { keeper_->ApplyBy(nullptr); }

  // Reads the files again and makes the node use them. Codes of ReadTlsFiles and Node::ReloadTls.
  absl::Status Reload();
  // Never blocks.
  std::vector<CertificateSummary> Summaries() const;

  // Delays renewals while the caller changes the files. The next three calls need this lock.
  [[nodiscard]] std::unique_lock<std::mutex> Lock() { return std::unique_lock(change_mutex_); }
  const TlsFiles& files() const { return files_; }
  absl::Status Apply(const TlsFiles& files);
  void SetPaths(const AgentConfig::Tls& paths) { config_.tls = paths; }

 private:
  absl::Status UseRenewed();

  const LogSink log_;
  const std::shared_ptr<CertificateKeeper> keeper_;
  Node* node_ = nullptr;

  std::mutex change_mutex_;  // guards the next two; held while the disk and the node work
  AgentConfig config_;
  TlsFiles files_;

  mutable std::mutex mutex_;  // guards summaries_
  std::vector<CertificateSummary> summaries_;
};

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_CERTS_TLS_IDENTITY_H_
