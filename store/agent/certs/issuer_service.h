// A daemon's work on issuers and on its own certificate (decision 0029).
//
// It keeps the node's issuer entry true, renews an issuer's own expired certificate, repairs
// renewed.pem, runs the renewal rounds and the CA key transfers, and reports what is unmet.
// Threads: safe. Ownership: the node and the keeper outlive it, and the owner clears `queries`
// before destroying it.
#ifndef SOTTO_STORE_AGENT_CERTS_ISSUER_SERVICE_H_
#define SOTTO_STORE_AGENT_CERTS_ISSUER_SERVICE_H_

#include <atomic>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/base/log.h"
#include "gossip/base/worker_pool.h"
#include "gossip/node.h"
#include "store/agent/agent_queries.h"
#include "store/agent/certs/ca_key_exchange.h"
#include "store/agent/certs/member_certificate.h"
#include "store/agent/health_note.h"
#include "store/certificates/certificate_keeper.h"
#include "store/certificates/issuer_health.h"
#include "store/certificates/issuer_rounds.h"

namespace sotto {

class IssuerService {
 public:
  struct Options {
    std::string cluster, name, state_dir;
    Node* node = nullptr;
    CertificateKeeper* keeper = nullptr;
    AgentQueries* queries = nullptr;
    LogSink log;
  };

  explicit IssuerService(Options options);
  ~IssuerService();

  // Does the local work once, so that the first host to join already learns who is an issuer.
  void Begin();
  // Starts background work if something has changed or has failed. Call it every few seconds.
  void Tick();
  // Call it when a member becomes alive. A pending issuer then gets the CA key without waiting for
  // the next Tick, because this node may have the only copy.
  void OnMemberAlive(const std::string& name);
  // Makes the next Tick start a round of renewals.
  void WakeRounds() { rounds_.Wake(); }

  // The next three wait for the node's strand.
  void AddNotes(std::vector<HealthNote>* notes) const;
  // Sets `ca_key` of each.
  void MarkIssuers(std::vector<MemberCertificate>* members) const;
  // Records that `name` is to be an issuer, and tries the transfer once.
  // NO_ISSUER, ISSUER_NOT_TRUSTED, MEMBER_UNKNOWN, CERT_REVOKED, ISSUER_UNSUPPORTED.
  absl::StatusOr<IssuerOutcome> Add(const std::string& name);

 private:
  IssuerFacts Facts() const;
  std::string Fingerprint(const IssuerFacts& facts) const;
  void Work();
  void SendToReceivers();
  void Maintain();
  absl::Status Announce(const Credentials* authority);
  absl::Status RenewOwn(const Issuer& issuer, const Certificate& authority);
  absl::Status StoreContact();
  absl::Status Transfer(const Issuer& issuer, const IssuerEntry& receiver);
  absl::StatusOr<IssuerEntry> AdmissionOf(const Issuer& issuer, const std::string& name) const;

  const Options options_;
  const int64_t started_ns_;
  IssuerRounds rounds_;
  CaKeyExchange exchange_;
  std::string fingerprint_;  // as of the last work; Tick's
  std::atomic<bool> is_working_{false};
  std::atomic<bool> is_stopping_{false};

  std::mutex maintain_mutex_;  // held during Maintain, and never while waiting for a member

  mutable std::mutex mutex_;  // guards what follows
  bool has_ca_key_ = false;
  bool must_spread_ = false;
  IssuerContact contact_;
  absl::Status key_problem_, renewal_problem_, write_problem_;
  std::map<std::string, std::string> transfer_errors_;

  WorkerPool worker_{"sotto-issuers", 1};  // last, so that it stops first
};

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_CERTS_ISSUER_SERVICE_H_
