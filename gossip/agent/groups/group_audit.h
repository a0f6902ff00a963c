// Finds members whose certificates do not carry their group's limit (decision 0058).
//
// An issuer renews a certificate that only lacks the mark. It revokes a certificate that lost its
// limited group in a rejoin through another issuer.
// Threads: AddNotes from any; otherwise as Reconciler. Ownership: the token desk is borrowed.
#ifndef SOTTO_GOSSIP_AGENT_GROUPS_GROUP_AUDIT_H_
#define SOTTO_GOSSIP_AGENT_GROUPS_GROUP_AUDIT_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/agent/certs/cert_context.h"
#include "gossip/agent/enroll/token_desk.h"
#include "gossip/agent/findings/finding_case.h"
#include "gossip/base/mutex.h"
#include "sotto/health_note.h"

namespace sotto {

// Adds a GROUP_RULES_NOT_ENFORCED warning, unless `members` is empty.
void NoteNotEnforced(const FindingCase<1>& finding, const std::vector<std::string>& members,
                     std::vector<HealthNote>* notes);

class GroupAudit final : public Reconciler {
 public:
  using Names = std::vector<std::string>;

  GroupAudit(CertContext context, TokenDesk* tokens, std::function<Names()> lock_voters,
             std::function<void()> start_renewals);

  bool IsDue() override;
  bool Step() override;
  void AddNotes(std::vector<HealthNote>* notes) const;

 private:
  // Changes whenever a step could give another result. Empty if this node has nothing to check.
  std::string Inputs() const;
  // The limited group that the member had before it got `used`; empty if it has lost none.
  absl::StatusOr<std::string> LostGroup(const Issuer& issuer, const ClusterRecord& record,
                                        const std::string& name, const Certificate& used) const;
  bool MayRevoke(const std::string& name, const std::string& group) const;

  const CertContext context_;
  AgentEnv& env_ = *context_.env;
  TokenDesk& tokens_;
  const std::function<Names()> lock_voters_;
  const std::function<void()> start_renewals_;
  // Both are from the last step.
  std::string inputs_;
  Names unmarked_;

  mutable Mutex mutex_;
  Names unlimited_ ABSL_GUARDED_BY(mutex_);  // they lost their group, and are not revoked
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_GROUPS_GROUP_AUDIT_H_
