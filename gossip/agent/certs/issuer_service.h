// A daemon's work on issuers and on its own certificate (decision 0029).
//
// It keeps the node's issuer entry true, renews an issuer's own expired certificate, repairs
// renewed.pem, runs the renewal rounds and the CA key transfers, and reports what is unmet.
// Threads: safe. Ownership: the keeper outlives it, and the owner clears the queries first.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_ISSUER_SERVICE_H_
#define SOTTO_GOSSIP_AGENT_CERTS_ISSUER_SERVICE_H_

#include <atomic>
#include <chrono>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/agent/agent_queries.h"
#include "gossip/agent/certs/ca_key_exchange.h"
#include "gossip/agent/certs/certificate_keeper.h"
#include "gossip/agent/certs/issuer_health.h"
#include "gossip/agent/certs/issuer_rounds.h"
#include "gossip/agent/certs/member_certificate.h"
#include "gossip/agent/certs/watched_certificates.h"
#include "gossip/base/mutex.h"
#include "sotto/health_note.h"

namespace sotto {

class IssuerService final : public Reconciler {
 public:
  // The pause between steps. It limits the work when many members join.
  static constexpr std::chrono::milliseconds kPause{200};

  IssuerService(CertContext context, CertificateKeeper* keeper);
  // The runner needs it too. A round can take minutes, and must not delay a CA key transfer.
  IssuerRounds& rounds() { return rounds_; }

  // Does the local work once, so that the first host to join already learns who is an issuer.
  void Begin(AgentQueries* queries);
  // Call it when a member becomes alive. A pending issuer then gets the CA key before the next
  // tick, because this node may have the only copy.
  void OnMemberAlive();
  // Starts a step and a round of renewals.
  void Wake();

  bool IsDue() override;
  bool Step() override;

  // As of the last step. The key may be unusable.
  bool has_ca_key_file() const { return has_ca_key_file_; }

  // The next four wait for the node's strand.
  IssuerFacts Facts() const;
  void AddNotes(std::vector<HealthNote>* notes) const;
  // Sets `ca_key` of each.
  void MarkIssuers(std::vector<MemberCertificate>* members) const;
  // Records that `name` is to be an issuer, and tries the transfer once.
  // NO_ISSUER, ISSUER_NOT_TRUSTED, MEMBER_UNKNOWN, CERT_REVOKED, ISSUER_UNSUPPORTED.
  absl::StatusOr<IssuerOutcome> Add(const std::string& name);
  // Deletes this node's CA key, and tells the members. Returns whether it had one.
  // NO_ISSUER, CA_ROTATION_PENDING, ISSUER_PENDING, STATE_UNWRITABLE.
  absl::StatusOr<bool> Remove(bool allow_last);
  // Like Remove, for a host that is being reset. It never refuses, and accepts no key afterwards.
  void Resign();

 private:
  absl::Status CheckMayRemove(bool allow_last);
  // Only for NextContact. It lists just the issuers, and reads no certificate.
  IssuerFacts ContactFacts() const;
  bool NeedsMaintenance() const;
  std::string Fingerprint() const;
  void SpreadOwnEntry();
  void SendToReceivers();
  void Maintain() ABSL_LOCKS_EXCLUDED(maintain_mutex_);
  absl::Status Announce(const Credentials* authority)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(maintain_mutex_);
  absl::Status RenewOwn(const Issuer& issuer);
  absl::Status StoreContact();
  absl::Status Transfer(const Issuer& issuer, const IssuerEntry& receiver);
  absl::StatusOr<IssuerEntry> AdmissionOf(const Issuer& issuer, const std::string& name) const;

  const CertContext context_;
  AgentEnv& env_ = *context_.env;
  CertificateKeeper& keeper_;
  const Instant started_ = env_.Now();
  IssuerRounds rounds_;
  CaKeyExchange exchange_;
  mutable WatchedCertificates watched_;
  std::atomic<bool> has_ca_key_{false};
  std::atomic<bool> has_ca_key_file_{false};
  std::atomic<int> spreads_left_{0};  // attempts to tell the members of a new issuer entry

  // As of the last step.
  std::string fingerprint_;
  Instant next_check_;

  Mutex remove_mutex_;    // held during Remove
  Mutex maintain_mutex_;  // held during Maintain, and never while waiting for a member
  // Stops the other issuers from sending a deleted CA key again while the disk is unwritable.
  std::string unwritten_withdrawal_ ABSL_GUARDED_BY(maintain_mutex_);

  mutable Mutex mutex_;  // never held during I/O
  IssuerContact contact_ ABSL_GUARDED_BY(mutex_);
  absl::Status key_problem_ ABSL_GUARDED_BY(mutex_);
  absl::Status renewal_problem_ ABSL_GUARDED_BY(mutex_);
  absl::Status write_problem_ ABSL_GUARDED_BY(mutex_);
  IssuerRounds::Report round_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, std::string> transfer_errors_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_ISSUER_SERVICE_H_
