// Decides whether to admit a host that has a join token. It signs the host's certificate, and
// answers with what a new member needs, including the cluster key. An admission under an existing
// name revokes the former host's certificate.
//
// Threads: safe; blocks on the disk and the members. Ownership: both pointers are borrowed.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_ADMISSIONS_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_ADMISSIONS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/enroll/join_bundle.h"
#include "gossip/agent/enroll/join_server.h"
#include "gossip/agent/enroll/name_reuse.h"
#include "gossip/agent/enroll/token_desk.h"
#include "gossip/base/mutex.h"

namespace sotto {

class Admissions final : public JoinHandler {
 public:
  struct Options {
    std::string cluster, state_dir;
    // Called for each host. May block.
    std::function<absl::StatusOr<JoinBundle>()> bundle;
    // kDead or kLeft for a permanent host that the roster counts as down. May be null.
    std::function<std::optional<MemberState>(const std::string& name)> down_state = nullptr;
    // LeaseService::VoterStatesFor. May be null.
    std::function<std::map<std::string, std::string>(const std::string& name, bool ask)>
        lock_voters = nullptr;
    // Called before a host receives its certificate. May be null, and may block.
    std::function<void(const std::string& name, const Certificate&)> on_admitted = nullptr;
    // The hosts that the roster counts, including those that have not started yet. May be null.
    std::function<std::set<std::string>()> known_hosts = nullptr;
    // MemberRuleOption::is_pending. May be null.
    std::function<bool()> is_member_rule_pending = nullptr;
    // Roster::Remembers. May be null.
    std::function<bool(const std::string& name)> remembers = nullptr;
  };
  Admissions(AgentEnv* env, TokenDesk* desk, Options options)
      : env_(*env), desk_(*desk), options_(std::move(options)) {}

  absl::StatusOr<PemPair> HostKey(const std::string& id) override { return desk_.HostKey(id); }
  absl::StatusOr<invite::JoinAnswer> Answer(const invite::JoinRequest& request,
                                            const std::string& session) override;

 private:
  struct Applicant;

  absl::StatusOr<Applicant> CheckRequest(const invite::JoinRequest& request,
                                         const std::string& session);
  absl::Status CheckSynced(const Applicant& applicant) const;
  absl::StatusOr<NameReuse> CheckName(const Applicant& applicant, const Issuer& issuer) const;
  absl::Status CheckNameCase(const std::string& name) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::optional<MemberState> DownState(const std::string& name) const {
    return options_.down_state ? options_.down_state(name) : std::nullopt;
  }
  absl::Status Supersede(const Issuer& issuer, const Applicant& applicant)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::StatusOr<CertificateRef> Admit(const invite::JoinRequest& request,
                                       const std::string& session, Applicant applicant,
                                       std::string* chain_pem);
  void NoteAdmission(const std::string& name) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::optional<int64_t> AdmittedAgoMs(const std::string& name) const;
  absl::StatusOr<Issuer> OpenIssuer() const;
  absl::StatusOr<GroupMark> InheritedMark(const Applicant& applicant);
  absl::StatusOr<GroupMark> MarkFor(const Applicant& applicant);
  absl::Status Announce(const std::string& name, const Certificate& certificate) const;

  AgentEnv& env_;
  TokenDesk& desk_;
  Invitations& invitations_ = desk_.invitations();
  const Options options_;
  const int64_t started_unix_ms_ = env_.UnixMs();
  const Instant started_ = env_.Now();
  mutable Mutex mutex_;                                              // held during Admit
  std::map<std::string, Instant> admitted_ ABSL_GUARDED_BY(mutex_);  // the recent admissions
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_ADMISSIONS_H_
