// Replaces the cluster's CA on request, continues an unfinished replacement without the CLI, and
// reports what is unmet.
//
// Threads: safe. Ownership: the roster is borrowed.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_CA_KEEPER_H_
#define SOTTO_GOSSIP_AGENT_CERTS_CA_KEEPER_H_

#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/agent/certs/awaited_hosts.h"
#include "gossip/agent/certs/ca_admin.h"
#include "gossip/agent/certs/ca_progress.h"
#include "gossip/agent/certs/ca_reset.h"
#include "gossip/agent/certs/ca_rotator.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/base/mutex.h"

namespace sotto {

class CaKeeper final : public CaAdmin, public Reconciler {
 public:
  static constexpr std::chrono::milliseconds kPause{500};  // between steps

  // `renew_soon` is IssuerService::Wake.
  CaKeeper(CertContext context, CaReset::Parts host, Roster* roster,
           std::function<void()> renew_soon);

  bool IsDue() override;
  bool Step() override;

  AdmittedHosts& admitted() { return admitted_; }

  // Does not block.
  std::vector<HealthNote> Notes() const;
  // CA_EXPIRED if this issuer's CA can no longer sign.
  absl::Status CheckNotExpired() const;
  // Stops waiting for this host. Returns whether it was awaited. Never waits for a step.
  bool Forget(std::string_view name);

  CaStatus Status() override;
  absl::StatusOr<CaRecovery> Prepare(bool is_compromised) override;
  absl::Status Rotate(const CaRotateOrder& order) override;
  absl::StatusOr<CaRecovery> Recovery() override;

 private:
  struct Prepared {
    std::string certificate_pem;
    SecretBytes key_pem;  // an interrupted command leaves it here
    std::string fingerprint;
    bool is_compromised;
    std::string after;  // the newest CA when this one was created
  };

  absl::Status Continue(const CaHosts& hosts) ABSL_EXCLUSIVE_LOCKS_REQUIRED(work_mutex_);
  absl::Status Commit(const std::string& fingerprint, const CaHosts& hosts)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(work_mutex_);
  absl::Status UpdateAwaited(const CaHosts& hosts) ABSL_EXCLUSIVE_LOCKS_REQUIRED(work_mutex_);
  absl::Status RemoveForgotten() ABSL_EXCLUSIVE_LOCKS_REQUIRED(work_mutex_);
  CaStatus Publish(const CaHosts& hosts) ABSL_EXCLUSIVE_LOCKS_REQUIRED(work_mutex_);
  CaHosts Hosts() ABSL_EXCLUSIVE_LOCKS_REQUIRED(work_mutex_);

  const CertContext context_;
  AgentEnv& env_ = *context_.env;
  const CaReset::Parts host_;
  const Roster& roster_;
  const std::function<void()> renew_soon_;
  AdmittedHosts admitted_;

  Mutex work_mutex_;  // held while a step or a command blocks
  CaReset reset_ ABSL_GUARDED_BY(work_mutex_);
  CaRotator rotator_ ABSL_GUARDED_BY(work_mutex_);
  AwaitedHosts to_rejoin_ ABSL_GUARDED_BY(work_mutex_);  // after --compromised
  AwaitedHosts to_renew_ ABSL_GUARDED_BY(work_mutex_);   // in a planned rotation
  std::optional<Prepared> prepared_ ABSL_GUARDED_BY(work_mutex_);
  absl::Status problem_ ABSL_GUARDED_BY(work_mutex_);
  std::string summarized_ ABSL_GUARDED_BY(work_mutex_);  // the CAs in the certificate summary
  Instant hurry_until_ ABSL_GUARDED_BY(work_mutex_);
  // The CA's fingerprint by certificate. Verifying 10,000 signatures again would take seconds.
  std::map<Hash256, std::string> signers_ ABSL_GUARDED_BY(work_mutex_);

  mutable Mutex mutex_ ABSL_ACQUIRED_AFTER(work_mutex_);  // never held during I/O
  std::string settled_ ABSL_GUARDED_BY(mutex_);  // the trusted CAs; empty while work remains
  CaStatus status_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> awaited_ ABSL_GUARDED_BY(mutex_);    // the names in both lists
  std::set<std::string> forgotten_ ABSL_GUARDED_BY(mutex_);  // to be removed from them
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_CA_KEEPER_H_
