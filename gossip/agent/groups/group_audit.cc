#include "gossip/agent/groups/group_audit.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/admission_entries.h"
#include "crypto/pki/limited_groups.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/enroll/replacement.h"
#include "gossip/agent/events/change_report.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/base/short_list.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// Health gives the issuers this time to renew a certificate that lacks the mark.
constexpr int64_t kMarkWithinS = 60;
// A rejoin revokes the former certificate, and dates the new one at most this much later.
constexpr int64_t kRejoinSpanMs = 60'000;
constexpr size_t kAuditNamesShownMax = 10;

int64_t RuleChangedS(const ClusterRecord& record, const std::string& group) {
  return FindGroupEntry(record, group).value_or(GroupEntry()).changed_unix_s;
}

// The live members whose certificates have lacked the mark since `unix_s` or longer.
GroupAudit::Names UnmarkedMembers(const AgentEnv& env, int64_t unix_s) {
  const TrustStoreRef trust = env.Trust();
  if (trust->record().Entries(kGroupRuleKind).empty()) return {};
  std::map<std::string, CertificateRef> certificates = env.MemberCertificates();
  const std::shared_ptr<const NodeView> view = env.View();
  GroupAudit::Names names;
  for (const MemberInfo& member : view->members) {
    const CertificateRef& used = certificates[member.name];
    if (!IsLiving(member.state) || !used || !LacksRuleMark(trust->record(), *used)) continue;
    const int64_t changed_s = RuleChangedS(trust->record(), MemberGroupOf(*used).name);
    if (std::max(changed_s, AdmittedMs(*used) / 1'000) <= unix_s) names.push_back(member.name);
  }
  return names;
}

GroupAudit::Names MembersWithoutRule(const NodeView& view) {
  return NamesOfLive(view, [&](const MemberInfo& member) {
    return member.owner && view.rules.IsPending(member.owner->group);
  });
}

}  // namespace

void NoteNotEnforced(const FindingCase<1>& finding, const std::vector<std::string>& members,
                     std::vector<HealthNote>* notes) {
  if (members.empty()) return;
  notes->push_back(finding.NoteAbout(members, ShortList(members, kAuditNamesShownMax, ", and ")));
}

GroupAudit::GroupAudit(CertContext context, TokenDesk* tokens, std::function<Names()> lock_voters,
                       std::function<void()> start_renewals)
    : context_(std::move(context)),
      tokens_(*tokens),
      lock_voters_(std::move(lock_voters)),
      start_renewals_(std::move(start_renewals)) {}

std::string GroupAudit::Inputs() const {
  const TrustStoreRef trust = env_.Trust();
  if (trust->record().Entries(kGroupRuleKind).empty() || !tokens_.MayHaveTokens()) return {};
  return absl::StrCat(trust->record().Digest(), " ", env_.View()->set_hash.low);
}

bool GroupAudit::IsDue() { return env_.IsResponsive() && Inputs() != inputs_; }

absl::StatusOr<std::string> GroupAudit::LostGroup(const Issuer& issuer, const ClusterRecord& record,
                                                  const std::string& name,
                                                  const Certificate& used) const {
  // After an eviction, an unrelated host may have the name.
  if (!GroupMarkOf(used).group.empty() || EvictedUntilMs(record, name) != 0 ||
      HistoryOfName(record, name).FateOf(AdmittedMs(used)) != HostFate::kReadmitted) {
    return std::string();
  }
  // The revocation belongs to an earlier host's rejoin, and this host took the free name later.
  if (AdmittedMs(used) - record.evictions().UntilMs(name) > kRejoinSpanMs) return std::string();
  SOTTO_ASSIGN_OR_RETURN(const GroupMark former,
                         tokens_.invitations().LastMarkOf(name, {issuer.LastIssued(name)}));
  // A host without the mark may have left its group before the first rule.
  return former.is_limited && HasGroupRule(record, former.group) ? former.group : std::string();
}

// An operator may have given the host a role, or may have rejoined it while the limit was lifted.
bool GroupAudit::MayRevoke(const std::string& name, const std::string& group) const {
  const TrustStoreRef trust = env_.Trust();
  const int64_t rejoined_ms = trust->evictions().UntilMs(name);
  return name != context_.name && rejoined_ms / 1'000 >= RuleChangedS(trust->record(), group) &&
         std::ranges::count(PossibleIssuers(trust->record()), name, &IssuerEntry::name) == 0 &&
         std::ranges::count(lock_voters_(), name) == 0;
}

bool GroupAudit::Step() {
  inputs_ = Inputs();
  Names unlimited;
  const absl::StatusOr<Issuer> issuer = context_.OpenIssuer();
  if (issuer.ok() && !context_.is_evicted()) {
    const Names former = std::exchange(unmarked_, UnmarkedMembers(env_, INT64_MAX));
    if (!std::ranges::includes(former, unmarked_)) start_renewals_();
    const TrustStoreRef trust = env_.Trust();
    for (const auto& [name, used] : env_.MemberCertificates()) {
      const absl::StatusOr<std::string> group = LostGroup(*issuer, trust->record(), name, *used);
      if (!group.ok()) inputs_.clear();  // the next tick tries again
      if (!group.ok() || group->empty()) continue;
      const CertificateIdentity member{context_.cluster, CertificateRole::kNode, name};
      if (!MayRevoke(name, *group)) {
        unlimited.push_back(name);
      } else if (RevokeReplaced(env_, *issuer, member, AdmittedMs(*used)).ok()) {
        ReportChange(env_, absl::StrCat("revoked the certificate of ", name,
                                        ", which lost its limited group ", *group,
                                        ". Rejoin it with a token from ", context_.name));
      } else {
        unlimited.push_back(name);
        inputs_.clear();
      }
    }
  }
  const MutexLock lock(mutex_);
  unlimited_ = std::move(unlimited);
  return false;
}

void GroupAudit::AddNotes(std::vector<HealthNote>* notes) const {
  NoteNotEnforced(findings::kGroupRuleMissing, MembersWithoutRule(*env_.View()), notes);
  NoteNotEnforced(findings::kGroupMarkMissing, UnmarkedMembers(env_, env_.UnixS() - kMarkWithinS),
                  notes);
  const MutexLock lock(mutex_);
  NoteNotEnforced(findings::kGroupLostInRejoin, unlimited_, notes);
}

}  // namespace sotto
