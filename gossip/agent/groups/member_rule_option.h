// Applies `sotto run --member-allow` on an issuer, if the value has changed since its last start.
//
// Each issuer stores its last value in the cluster record. A restart, a new issuer and the later
// issuers of a rollout therefore keep a rule that a command has set.
// Threads: the const methods are safe. Ownership: the environment and the roster are borrowed.
// Errors: health reports a change that failed, and the next step tries again.
#ifndef SOTTO_GOSSIP_AGENT_GROUPS_MEMBER_RULE_OPTION_H_
#define SOTTO_GOSSIP_AGENT_GROUPS_MEMBER_RULE_OPTION_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/certs/cert_context.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/reconciler.h"
#include "gossip/base/mutex.h"
#include "sotto/health_note.h"

namespace sotto {

class MemberRuleOption final : public Reconciler {
 public:
  // `sotto run` passes the value to sottod in this variable, even if it is empty.
  static constexpr char kVariable[] = "SOTTO_MEMBER_ALLOW";
  static constexpr char kUnlimited[] = "unlimited";

  // Sets the rule of the member secret's group. An empty rule lifts the limit.
  using SetRule = std::function<absl::Status(const std::string& allow)>;

  // `value` is a rule, kUnlimited, or empty.
  MemberRuleOption(CertContext context, const Roster* roster, const std::string& value,
                   SetRule set_rule);

  bool IsDue() override;
  bool Step() override;
  void AddNotes(std::vector<HealthNote>* notes) const;
  // Whether a changed value waits for a member, which may have a newer record.
  bool is_pending() const { return is_pending_; }

 private:
  bool HasChanged(const ClusterRecord& record) const;
  absl::Status Apply();
  absl::Status Store(const Issuer& issuer);

  const CertContext context_;
  AgentEnv& env_ = *context_.env;
  const std::string value_;
  const SetRule set_rule_;
  const bool knew_hosts_;  // at the start
  const Instant started_ = env_.Now();

  // Only steps use these.
  int64_t tried_version_ = -1;  // of the rule at the first attempt to replace it
  bool is_decided_ = false;
  bool was_applied_ = false;

  std::atomic<bool> is_pending_ = false;
  mutable Mutex mutex_;
  absl::Status problem_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_GROUPS_MEMBER_RULE_OPTION_H_
