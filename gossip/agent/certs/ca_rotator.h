// An issuer's steps in a planned CA rotation (decision 0030). Each step is derived from the cluster
// record and the staged CA, so any issuer with the new key can continue at any point.
//
// Threads: one call at a time; the calls block.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_CA_ROTATOR_H_
#define SOTTO_GOSSIP_AGENT_CERTS_CA_ROTATOR_H_

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"
#include "gossip/agent/certs/admitted_hosts.h"
#include "gossip/agent/certs/ca_admin.h"
#include "gossip/agent/certs/ca_progress.h"
#include "gossip/agent/certs/cert_context.h"
#include "gossip/agent/certs/staged_ca.h"

namespace sotto {

class CaRotator {
 public:
  // An agent query. The answer is a digest of the member's lists of members and state documents.
  static constexpr char kViewTopic[] = "view";

  // `renew_soon` starts a round of certificate renewals. `admitted` is borrowed.
  CaRotator(CertContext context, AdmittedHosts* admitted, std::function<void()> renew_soon);

  // The CA that this issuer signs with. NO_ISSUER, also if that CA is not trusted.
  absl::StatusOr<CredentialsRef> OwnCa() const;
  // Whether this host has the key of the newest CA.
  bool HasNewestKey() const;

  // NO_ISSUER, CA_ROTATION_REFUSED.
  absl::Status CheckBegin(const CaHosts& hosts) const;
  // Stores `successor` and introduces it in this node's record.
  absl::Status Begin(const PemPair& successor);
  absl::Status LockOut(const std::vector<std::string>& names);
  // Takes the steps that are possible now.
  absl::Status Continue(const CaHosts& hosts);
  // Stops waiting for members, because `--compromised` has replaced every CA.
  void Abandon() {
    is_retiring_ = false;
    lagging_.clear();
  }

  bool has_staged_ca() const { return staged_.Exists(); }
  // The old CA is retired here, and some live members have not confirmed that.
  bool is_retiring() const { return is_retiring_; }
  // The members that the last call of Continue waited for, apart from renewals.
  const std::map<std::string, CaStep>& lagging() const { return lagging_; }

 private:
  absl::Status Introduce(const Certificate& successor);
  absl::Status ContinueStaged();
  absl::Status SignAgain(const Credentials& ca);
  // Whether all live members have stored this node's record.
  absl::StatusOr<bool> Spread();
  bool HaveRenewalsSpread(const CaHosts& hosts);
  // Whether `hosts` has every host that an issuer has admitted under an old CA.
  bool HasAllAdmitted(const CaHosts& hosts);
  // Makes the old CA's issuers issuers of `ca`. Returns those that must still get its key.
  absl::StatusOr<std::vector<std::string>> CarryIssuers(const Credentials& ca,
                                                        const CaHosts& hosts);

  const CertContext context_;
  AgentEnv& env_ = *context_.env;
  AdmittedHosts& admitted_;
  const std::function<void()> renew_soon_;
  const StagedCa staged_;
  bool is_retiring_ = false;
  uint64_t stored_digest_ = 0;  // of the last record that all live members confirmed
  uint64_t signed_digest_ = 0;  // of the last record that the newest CA had signed completely
  uint64_t spread_digest_ = 0;
  std::set<std::string> confirmed_;  // the members that have stored the record with that digest
  Instant next_round_;
  Instant compare_until_ = Instant::Never();
  AgentEnv::Answers views_;  // the last answer of each member to kViewTopic
  std::map<std::string, CaStep> lagging_;
};

// Waits up to 2 s until the stored record contains the CA with `fingerprint`.
void AwaitStoredCa(const CertContext& context, const std::string& fingerprint);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_CA_ROTATOR_H_
