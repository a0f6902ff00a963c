// What a server needs from an agent beyond the stable interface: the operator's commands, the full
// status, and reloads. This header is not installed.
//
// Threads: any but the node's own. The const methods do not block, except AddNodeFindings and
// Findings.
// Ownership: the agent owns it.
#ifndef SOTTO_GOSSIP_AGENT_AGENT_ADMIN_H_
#define SOTTO_GOSSIP_AGENT_AGENT_ADMIN_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "crypto/kek/kek.h"
#include "gossip/agent/agent_status.h"
#include "gossip/agent/certs/tls_files.h"
#include "gossip/agent/cluster_admin.h"
#include "sotto/agent_config.h"

namespace sotto {

struct AgentParts;

class AgentAdmin final : public ClusterAdmin {
 public:
  explicit AgentAdmin(AgentParts* parts) : parts_(*parts) {}

  std::vector<HealthNote> Cost(const PlannedChange& change) override;
  absl::StatusOr<bool> Forget(std::string_view name) override;
  absl::StatusOr<EvictOutcome> Evict(const EvictOrder& order) override;
  absl::StatusOr<PingResult> ReversePing(std::string_view member,
                                         std::chrono::milliseconds timeout) override;
  absl::StatusOr<ReachReport> Reach(std::chrono::milliseconds timeout) override;
  std::vector<MemberCertificate> MemberCertificates() override;
  absl::StatusOr<IssuerOutcome> AddIssuer(const std::string& name) override;
  absl::StatusOr<bool> RemoveIssuer(bool allow_last) override;
  absl::StatusOr<std::string> Invite(const InviteParams& params) override;
  absl::StatusOr<RevokeAllOutcome> EndInvitations() override;
  absl::StatusOr<std::vector<TokenInfo>> ListTokens() override;
  absl::StatusOr<UnconfirmedIssuers> RevokeToken(const std::string& id) override;
  absl::StatusOr<RuleOutcome> SetGroupRule(const std::string& group,
                                           const std::string& allow) override;
  std::vector<GroupEntry> ListGroupRules() override;
  KeyAdmin& keys() override;
  CaAdmin* ca() override;
  LeaseDriver* leases() override;

  // NOT_PERMITTED if this host is in a limited group. `action` completes "this host may not".
  absl::Status CheckUnlimited(std::string_view action) const;
  const AgentConfig& config() const;  // as started
  uint32_t boot_number() const;
  // It leaves out the results of the next two methods.
  AgentStatus Status() const;
  // Adds the refusals, and the findings that must wait for the node.
  void AddNodeFindings(AgentStatus* status) const;
  std::vector<HealthFinding> Findings() const;
  // As FindingReporter::Update. With AgentHost::io, the host must call it there every few seconds,
  // because the host also has local notes.
  void ReportFindings(const std::vector<HealthFinding>& findings);
  // Do not call this from an event callback.
  std::vector<std::string> Flapping() const;
  // Sorted. A name that a later host has taken is left out.
  std::vector<std::string> EvictedHosts() const;
  // Sorted. The names that an issuer has given to a new host, which this node does not know.
  std::vector<std::string> ReplacedHosts() const;
  // Sorted. The hosts that an operator has reset or forgotten.
  std::vector<std::string> ForgottenHosts() const;

  // Delays renewals while `reload` runs. It gets the files in use and may call ApplyTls. It returns
  // the paths for later renewals.
  void ReloadTls(const std::function<AgentConfig::Tls(const TlsFiles&)>& reload);
  absl::Status ApplyTls(const TlsFiles& files);
  KekRingRef keks() const;
  // The KEKs that `next` names; null for none. Call these two one at a time.
  absl::StatusOr<KekRingRef> ReadKeks(const AgentConfig& next);
  void ApplyKeks(const AgentConfig& next, const KekRingRef& ring);

  // Leaves the cluster, and keeps the next start from contacting the former peers.
  // Unless `is_reset`, it does not wait for the database beyond `timeout`.
  absl::StatusOr<LeaveOutcome> LeaveForGood(std::chrono::milliseconds timeout, bool is_reset);
  // Precedes every leave. A replica marks its row as left, and tells the members to forget it.
  // Returns the part of `timeout` that remains for the leave, which is at least three quarters.
  std::chrono::milliseconds AnnounceStop(std::chrono::milliseconds timeout);
  // The part of LeaveForGood before the leave. The result can still turn true during the leave.
  std::shared_ptr<const std::atomic<bool>> AnnounceLeave(std::chrono::milliseconds timeout);
  // Waits for the database work that LeaveForGood has left running, if any.
  void FinishLeave();
  // The part of a reset before the leave. It deletes the CA key, and tells the members not to wait
  // for this host again. Returns whether they confirmed that.
  bool PrepareReset();
  // Keeps the host list as it is now, for a restart without a leave.
  void PrepareRestart();
  // Stops the agent's background work. Commands then stop waiting for it and for other members.
  // Call it only shortly before the destructor, and after AgentHost::io has stopped.
  void CancelCommands();
  // `remove`: also delete this node's address from the database.
  void StopDiscovery(bool remove);
  // Zero without a database server.
  std::chrono::milliseconds DatabaseRoundTrip() const;

 private:
  AgentParts& parts_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_AGENT_ADMIN_H_
