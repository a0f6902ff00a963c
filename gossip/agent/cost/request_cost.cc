#include "gossip/agent/cost/request_cost.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <set>

#include "absl/strings/str_cat.h"
#include "crypto/pki/limited_groups.h"
#include "gossip/agent/agent_parts.h"
#include "gossip/agent/certs/issuer_health.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/certs/staged_ca.h"
#include "gossip/agent/cost/voter_cost.h"
#include "gossip/agent/findings/costs.h"
#include "gossip/agent/keys/unmet.h"
#include "gossip/agent/settings.h"
#include "gossip/base/error_details.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

using CostWarnings = std::vector<HealthNote>;

CostWarnings CostOfLosingCaKey(const AgentParts& parts, const std::string& name) {
  const AgentConfig& config = parts.config;
  const bool is_self = name == config.node.name;
  // The record does not list a new CA's key while it is only staged.
  const bool has_staged_key = StagedCa(config.node.state_dir, CaChange::kPlanned).Exists() ||
                              StagedCa(config.node.state_dir, CaChange::kCompromised).Exists();
  if (!is_self && has_staged_key) return {};
  const bool is_issuer =
      (is_self && parts.issuers->has_ca_key_file()) ||
      std::ranges::count(Issuers(parts.env->Trust()->record()), name, &IssuerEntry::name) > 0;
  if (!is_issuer) return {};
  auto [live, suspect, down] = FindOtherIssuers(parts.issuers->Facts(), name);
  if (!live.empty()) return {};
  // A suspect issuer may never return, and a deleted key is lost.
  down.insert(down.end(), suspect.begin(), suspect.end());
  return {findings::kLosesLastIssuer.NoteAbout(
      {name}, name,
      down.empty() ? "" : ", apart from hosts that are down (" + NameList(down) + ")")};
}

bool HasOnlyItself(const AgentParts& parts) {
  const std::shared_ptr<const NodeView> view = parts.env->View();
  return parts.roster().DeadBeforeStart().empty() &&
         std::ranges::all_of(view->members, [](const MemberInfo& member) {
           return member.is_self || member.state == MemberState::kLeft ||
                  member.state == MemberState::kForgotten;
         });
}

// The services or locks that a rule takes from hosts.
struct WithdrawnUses {
  std::set<std::string> names, hosts;

  void Add(const std::string& name, const std::string& host) {
    names.insert(name);
    hosts.insert(host);
  }
  HealthNote ToWarning(const FindingCase<5>& finding, const std::string& group,
                       const std::string& replaces) const {
    const std::vector<std::string> members(hosts.begin(), hosts.end());
    return finding.NoteAbout(members, group, names.size() == 1 ? "" : "s",
                             NameList({names.begin(), names.end()}), NameList(members), replaces);
  }
};

CostWarnings CostOfGroupRule(const AgentParts& parts, const std::string& group,
                             const std::string& allow) {
  std::string error;  // the request itself reports it
  const std::optional<GroupRule> rule = GroupRule::Parse(allow, &error);
  const std::string former =
      FindGroupEntry(parts.env->Trust()->record(), group).value_or(GroupEntry()).allow;
  if (!rule || rule->Text() == former) return {};
  std::set<std::string> hosts;
  for (const auto& [name, certificate] : parts.env->MemberCertificates()) {
    if (MemberGroupOf(*certificate).name == group) hosts.insert(name);
  }
  const std::string replaces = former.empty() ? ". The group had no limit."
                                              : ". It replaces the whole rule \"" + former + "\".";
  const auto served = parts.node->State()->Instances("");
  if (!served.ok()) {
    return {findings::kRuleNotChecked.Note(group, replaces)};
  }
  if (hosts.empty()) return {};
  WithdrawnUses services, locks;
  for (const ServiceInstance& one : *served) {
    if (hosts.contains(one.member) && !rule->Allows(Permission::kService, one.service.name)) {
      services.Add(one.service.name, one.member);
    }
  }
  const LeaseDriver::Health health = parts.leases->driver().health();
  const std::optional<lease::Result> survey =
      health.list.exists() || health.is_database ? parts.leases->Survey() : lease::Result();
  const lease::Result held = survey.value_or(lease::Result());
  for (const lease::HeldLease& one : held.leases) {
    if (hosts.contains(one.member) && !rule->Allows(Permission::kLock, one.name)) {
      locks.Add(one.name, one.member);
    }
  }
  CostWarnings warnings;
  if (!survey) warnings.push_back(findings::kLocksNotChecked.Note());
  if (!services.names.empty()) {
    warnings.push_back(services.ToWarning(findings::kRuleWithdrawsServices, group, replaces));
  }
  if (!locks.names.empty()) {
    warnings.push_back(locks.ToWarning(findings::kRuleTakesLocks, group, replaces));
  }
  return warnings;
}

}  // namespace

std::vector<HealthNote> CostOf(const AgentParts& parts, const PlannedChange& change) {
  const std::string& self = parts.config.node.name;
  LeaseDriver& leases = parts.leases->driver();
  CostWarnings warnings;
  const auto add = [&warnings](const CostWarnings& more) {
    warnings.insert(warnings.end(), more.begin(), more.end());
  };
  const auto add_removal = [&](const std::string& name, VoterLoss loss) {
    if (!change.skip_voters)
      add(CostOfVoterRemoval({name, parts.leases->VoterStatesFor(name, /*ask=*/true)}, loss));
    add(CostOfLosingCaKey(parts, name));
  };
  if (!change.evict.empty() && change.evict != self)
    add_removal(change.evict, VoterLoss::kEviction);
  if (change.leave && !HasOnlyItself(parts)) add_removal(self, VoterLoss::kLeave);
  if (change.delete_ca_key) add(CostOfLosingCaKey(parts, self));
  if (!change.voters.empty() && !leases.health().is_database) {
    lease::VoterList list = leases.health().list;
    if (!list.exists()) {
      const std::optional<lease::Result> survey = parts.leases->Survey();
      if (!survey) warnings.push_back(findings::kLocksNotChecked.Note());
      list = survey.value_or(lease::Result()).list;
    }
    add(CostOfVoterList(list.Names(), change.voters));
    if (!PolicyOf(parts.config).keeps_state) warnings.push_back(findings::kVotersOnReplica.Note());
  }
  if (!change.group.empty() && !change.allow.empty()) {
    add(CostOfGroupRule(parts, change.group, change.allow));
  }
  return warnings;
}

absl::Status CheckCost(const std::vector<HealthNote>& warnings, bool is_strict) {
  if (!is_strict || warnings.empty()) return absl::OkStatus();
  std::string text = "nothing was changed, because the request is strict and has a warning.";
  for (const HealthNote& warning : warnings)
    absl::StrAppend(&text, " ", warning.code, ": ", warning.text);
  return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kConfirmationNeeded,
                      text + " To continue anyway, repeat the request without `strict`");
}

}  // namespace sotto
