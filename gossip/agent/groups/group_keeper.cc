#include "gossip/agent/groups/group_keeper.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/enroll/group_tokens.h"
#include "gossip/agent/enroll/preshared_token.h"
#include "gossip/agent/events/change_report.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/agent/hosts/member_support.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr std::chrono::milliseconds kRuleConfirmTimeout{1'500};
constexpr std::chrono::milliseconds kRuleFetchPause{500};

}  // namespace

GroupKeeper::GroupKeeper(CertContext context, const Roster* roster,
                         std::function<Names()> lock_voters)
    : context_(std::move(context)), roster_(*roster), lock_voters_(std::move(lock_voters)) {}

GroupEntry GroupKeeper::Current(const std::string& group) const {
  return FindGroupEntry(env_.Trust()->record(), group).value_or(GroupEntry());
}

void GroupKeeper::ReportIfChanged(const std::string& group, const std::string& former) {
  const GroupEntry entry = Current(group);
  if (entry.allow == former || entry.changed_by != context_.name) return;
  ReportChange(env_, entry.allow.empty()
                         ? "lifted the limit of group " + group
                         : absl::StrCat("set the rule of group ", group, " to ", entry.allow));
}

std::vector<HealthNote> GroupKeeper::FindPrivileged(const GroupRules& rules) const {
  std::map<std::string, CertificateRef> certificates = env_.MemberCertificates();
  const auto is_limited = [&](const std::string& name) {
    const CertificateRef& certificate = certificates[name];
    return certificate != nullptr &&
           !rules.Allows(MemberGroupOf(*certificate), Permission::kAdminister);
  };
  std::set<std::string> issuers;
  for (const IssuerEntry& issuer : PossibleIssuers(env_.Trust()->record())) {
    if (is_limited(issuer.name)) issuers.insert(issuer.name);
  }
  Names voters = lock_voters_();
  std::erase_if(voters, std::not_fn(is_limited));
  std::vector<HealthNote> notes;
  if (!issuers.empty()) {
    notes.push_back(findings::kLimitedIssuer.NoteAbout(Names(issuers.begin(), issuers.end()),
                                                       absl::StrJoin(issuers, ", ")));
  }
  if (!voters.empty()) {
    notes.push_back(findings::kLimitedVoter.NoteAbout(voters, absl::StrJoin(voters, ", ")));
  }
  return notes;
}

absl::StatusOr<std::string> GroupKeeper::Sign(const std::string& group,
                                              const std::string& allow) const {
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, context_.RequireIssuer());
  const TrustStoreRef trust = env_.Trust();
  // With the time as its version, the entry also replaces changes that this issuer has missed.
  const GroupEntry wanted{group, allow, env_.UnixMs(), context_.name, env_.UnixS()};
  SOTTO_ASSIGN_OR_RETURN(const GroupEntry entry, PlanRuleChange(trust->record(), wanted));
  if (!allow.empty() && !HasGroupRule(trust->record(), group)) {
    GroupRules only_this;
    for (const GroupEntry& other : GroupEntries(trust->record()))
      only_this.Set(other.group, std::nullopt);
    only_this.Set(group, GroupRule());
    if (const std::vector<HealthNote> found = FindPrivileged(only_this); !found.empty()) {
      return CodedError(absl::StatusCode::kFailedPrecondition, codes::kGroupHostPrivileged,
                        found.front().text + "; nothing was changed");
    }
  }
  return issuer.SignEntry(context_.cluster, ToRecordEntry(entry));
}

absl::StatusOr<InviteToken> GroupKeeper::Invite(TokenDesk& tokens, const InviteParams& params) {
  if (params.allow.empty()) return tokens.Create(params);
  SOTTO_RETURN_IF_ERROR(tokens.CheckMayAdmit());
  SOTTO_ASSIGN_OR_RETURN(const std::string line, Sign(params.group, params.allow));
  const std::string former = Current(params.group).allow;
  absl::StatusOr<InviteToken> token = tokens.Create(params, line);
  ReportIfChanged(params.group, former);
  return token;
}

bool GroupKeeper::IsKnown(const std::string& group) const {
  if (group == kPresharedMembersGroup) return true;  // the rule may precede the member secret
  const TrustStoreRef trust = env_.Trust();
  return FindGroupEntry(trust->record(), group) || HasTokenOfGroup(trust->record(), group) ||
         std::ranges::any_of(env_.MemberCertificates(), [&](const auto& member) {
           return MemberGroupOf(*member.second).name == group;
         });
}

// A dead member counts as unconfirmed, because it may be running beyond a partition.
absl::StatusOr<GroupKeeper::Names> GroupKeeper::Spread(const std::string& line) {
  SOTTO_ASSIGN_OR_RETURN(RecordSpread spread, env_.SpreadRecord(line, kRuleConfirmTimeout));
  std::set<std::string> stored(spread.stored.begin(), spread.stored.end());
  if (!spread.pending.empty() && env_.Sleep(kRuleFetchPause)) {
    SOTTO_ASSIGN_OR_RETURN(spread, env_.SpreadRecord(line, kRuleConfirmTimeout));
    stored.insert(spread.stored.begin(), spread.stored.end());
  }
  const std::shared_ptr<const NodeView> view = env_.View();
  if (stored.empty()) SOTTO_RETURN_IF_ERROR(view->record_status);
  std::map<std::string, int64_t> ephemeral_s = env_.EphemeralDelays();
  Names unconfirmed;
  for (const MemberInfo& member : view->members) {
    const bool is_awaited = IsLiving(member.state) ||
                            (member.state == MemberState::kDead && ephemeral_s[member.name] == 0);
    if (is_awaited && !stored.contains(member.name)) unconfirmed.push_back(member.name);
  }
  Names absent = roster_.Awaited();
  for (const auto& [name, dead_ms] : roster_.DeadBeforeStart()) absent.push_back(name);
  for (const std::string& name : absent) {
    if (view->Find(name) == nullptr) unconfirmed.push_back(name);
  }
  return unconfirmed;
}

absl::StatusOr<RuleOutcome> GroupKeeper::Set(const std::string& group, const std::string& allow) {
  SOTTO_ASSIGN_OR_RETURN(const std::string line, Sign(group, allow));
  if (!IsKnown(group)) {
    return AdvisedError(absl::StatusCode::kNotFound, codes::kTokenUnknown,
                        absl::StrCat("no token or member belongs to the group ", group,
                                     "; `sotto invite --list` shows the groups"));
  }
  const std::string former = Current(group).allow;
  const absl::StatusOr<Names> unconfirmed = Spread(line);
  ReportIfChanged(group, former);
  if (!unconfirmed.ok()) return unconfirmed.status();
  RuleOutcome outcome;
  outcome.entry = Current(group);
  outcome.unconfirmed = *unconfirmed;
  if (outcome.entry.allow != (allow.empty() ? "" : GroupRule::ParseKnownItems(allow).Text())) {
    return AdvisedError(absl::StatusCode::kAborted, codes::kInvitationInvalid,
                        "another change has replaced this one. Check `sotto invite --rules`, and "
                        "run the command again");
  }
  outcome.is_changed = outcome.entry.allow != former;
  if (!allow.empty()) outcome.not_enforcing = MembersLackingCapabilities(*env_.View());
  return outcome;
}

void GroupKeeper::AddNotes(std::vector<HealthNote>* notes) const {
  const TrustStoreRef trust = env_.Trust();
  const auto is_lifted = [](const GroupEntry& entry) { return entry.allow.empty(); };
  if (std::ranges::all_of(GroupEntries(trust->record()), is_lifted)) return;
  for (HealthNote& note : FindPrivileged(GroupRulesOf(trust->record())))
    notes->push_back(std::move(note));
}

}  // namespace sotto
