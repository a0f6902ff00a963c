// An issuer's renewal rounds. A round asks all members for certificate requests, then signs and
// sends the certificates that are due (decision 0029).
//
// Threads: Wake from any; otherwise as Reconciler.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_ISSUER_ROUNDS_H_
#define SOTTO_GOSSIP_AGENT_CERTS_ISSUER_ROUNDS_H_

#include <atomic>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/certs/cert_context.h"

namespace sotto {

class IssuerRounds final : public Reconciler {
 public:
  // What a round left undone. Rounds repeat every few seconds until it is empty.
  struct Report {
    std::string blocked_by;  // the members that do not trust this issuer's new CA yet
    absl::Status failure;    // of a certificate that could not be signed or stored
  };
  IssuerRounds(CertContext context, std::function<void(const Report&)> on_report);

  // Starts a round, because there may be new work.
  void Wake();

  bool IsDue() override { return env_.Now() >= next_; }
  bool Step() override;

 private:
  struct Renewal {
    std::string member, request;
    CertificateRef present;
  };

  // Returns whether the round ended early, so that the next one should start at once.
  bool RunRound();
  // Evictions that an older CA signed must outlast that CA.
  void SignEvictionsAgain(const Issuer& issuer);
  std::vector<Renewal> Plan(const Certificate& ca, const AgentEnv::Answers& requests);
  absl::Status Renew(const Issuer& issuer, const Renewal& renewal);

  const CertContext context_;
  AgentEnv& env_;
  const std::function<void(const Report&)> on_report_;
  std::atomic<bool> is_woken_{false};

  Duration pause_;
  Instant next_;
  Report report_;
  std::string open_code_;                      // of the last attempt to read the CA key
  std::string ca_;                             // the AuthorityName in the last round
  std::set<std::string> ready_;                // members that have asked to move to `ca_`
  std::string last_renewed_;                   // the next round continues after this member
  std::map<std::string, std::string> logged_;  // the last logged serial number, by member
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_ISSUER_ROUNDS_H_
