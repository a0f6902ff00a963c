#include "gossip/agent/diagnostics/finding_list.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_join.h"
#include "gossip/agent/diagnostics/cluster_health.h"
#include "gossip/agent/diagnostics/database_effects.h"
#include "gossip/agent/diagnostics/member_health.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/agent/findings/finding_kinds.h"
#include "gossip/agent/findings/network.h"
#include "gossip/agent/findings/setup_advice.h"
#include "sotto/error_codes.h"
#include "store/tables/local_server.h"

namespace sotto {
namespace {

using FindingList = std::vector<HealthFinding>;

bool Concerns(const HealthNote& note, const std::string& member) {
  return std::ranges::binary_search(note.members, member);
}

// A note needs no action, unless its kind is always a note.
bool IsActionable(const HealthNote& note) { return note.level >= FindingKindOf(note.code).level; }

HealthFinding OwnFinding(const HealthNote& note, const std::string& node) {
  HealthFinding finding{note};
  finding.is_local = true;
  // A broken link's note names the far end, but the finding belongs to the host that reports it.
  const bool is_about_self = note.members.empty() || note.code == codes::kMemberUnreachable;
  if (is_about_self && FindingKindOf(note.code).scope != FindingKind::kCluster)
    finding.members = {node};
  std::ranges::sort(finding.members);
  return finding;
}

void MergeClusterNote(HealthNote note, const std::string& node, FindingList& list) {
  const auto own = std::ranges::find_if(list, [&](const HealthFinding& one) {
    return one.code == note.code && one.subject == note.subject && IsActionable(one);
  });
  std::ranges::sort(note.members);
  if (own == list.end()) return list.push_back({std::move(note)});
  std::erase_if(note.members, [&](const std::string& name) { return Concerns(*own, name); });
  if (FindingKindOf(note.code).scope == FindingKind::kShared && Concerns(*own, node) &&
      !note.members.empty()) {
    own->text += " (also on " + NameList(note.members) + ")";
  }
  own->members.insert(own->members.end(), note.members.begin(), note.members.end());
  std::ranges::sort(own->members);
}

// This node has one note for all its failing services. The findings for each service replace it.
void SplitOwnServices(const std::string& node, FindingList& list) {
  const auto own =
      std::ranges::find(list, std::string(codes::kServiceFailing), &HealthFinding::code);
  if (own == list.end() || !own->is_local) return;
  bool is_replaced = false;
  for (HealthFinding& one : list) {
    if (one.code == own->code && Concerns(one, node)) one.is_local = is_replaced = true;
  }
  if (is_replaced) list.erase(own);
}

bool Explains(const HealthFinding& cause, const HealthFinding& effect) {
  const int link = FindingKindOf(cause.code).causes & FindingKindOf(effect.code).follows;
  if (link == 0 || cause.code == effect.code || !IsActionable(cause)) return false;
  if ((link & FindingKind::kNoRenewal) != 0) return true;
  // These faults of this node distort what it sees of other hosts.
  constexpr int kDistorting = FindingKind::kRejected | FindingKind::kCutOff | FindingKind::kNoLocks;
  if (cause.is_local && (link & kDistorting) != 0 &&
      (effect.is_local || cause.level == NoteLevel::kRed))
    return true;
  // One candidate's report is enough, because dead hosts report nothing.
  if ((link & FindingKind::kNoLocks) != 0 && effect.code == codes::kVipNoHolder) {
    return std::ranges::any_of(effect.members,
                               [&](const std::string& name) { return Concerns(cause, name); });
  }
  return !effect.members.empty() && std::ranges::includes(cause.members, effect.members);
}

const HealthFinding& RootCauseOf(const HealthFinding& finding, const FindingList& list) {
  constexpr int kChainMax = 8;
  const HealthFinding* root = &finding;
  for (int step = 0; step < kChainMax && FindingKindOf(root->code).follows != 0; ++step) {
    const auto cause =
        std::ranges::find_if(list, [&](const HealthFinding& one) { return Explains(one, *root); });
    if (cause == list.end()) break;
    root = &*cause;
  }
  return *root;
}

// The kernel refuses to send from an address that the host has lost.
bool FollowsLostAddress(const AgentStatus& status, const HealthFinding& finding) {
  return finding.is_local && finding.code == codes::kSendsRefused && HasLostAddress(status);
}

// Whether locks or writes depend on the database follows from their error, and not from the kind.
const HealthFinding* DatabaseFailureBehind(const AgentStatus& status, const HealthFinding& finding,
                                           const FindingList& list) {
  if (!finding.is_local || !DependsOnDatabase(status, finding)) return nullptr;
  const auto failure = std::ranges::find_if(list, [](const HealthFinding& one) {
    return one.is_local && IsDatabaseFailure(one.code) && IsActionable(one);
  });
  return failure == list.end() ? nullptr : &*failure;
}

bool IsKeyMismatch(const HealthFinding& finding) {
  return finding.code == codes::kKeySplit || finding.code == codes::kLockedOut;
}

// A split names the other side, but its command is for a host with the old key.
HealthNote CommandTargetOf(const AgentStatus& status, HealthNote note) {
  if (note.code != codes::kKeySplit) return note;
  std::erase_if(note.members,
                [&](const std::string& name) { return !UsesFormerKey(status, name); });
  if (note.members.empty()) note.members = {status.node};
  return note;
}

// Whether other members cannot connect to the database server, although this node can.
bool IsDatabasePathFault(const StoreSummary& store, const HealthFinding& finding) {
  const std::string& code = finding.code;
  const bool is_network = code == codes::kDbRefused || code == codes::kDbTimeout ||
                          code == codes::kDbConnectionLost || code == codes::kDbHostUnknown ||
                          code == codes::kDbHostUnreachable;
  return is_network && !finding.is_local && store.ok && !store.url.starts_with("sqlite:") &&
         !IsLocalServer(store.url);
}

bool HasExpiredMember(const AgentStatus& status) {
  return std::ranges::any_of(status.view->members, [&](const MemberInfo& member) {
    const int64_t expiry = member.claims->not_after_unix_s;
    return member.state == MemberState::kAlive && expiry != 0 && expiry <= status.unix_ms / 1'000;
  });
}

void AddRemedy(const AgentStatus& status, HealthFinding& finding) {
  const FindingKind& kind = FindingKindOf(finding.code);
  // Forgetting a dead voter does not replace it, so this consequence needs its own remedy.
  const bool is_lost_voter = finding.code == codes::kLockVoterDown &&
                             (finding.cause.empty() || finding.cause == codes::kMemberDead);
  if (!is_lost_voter && (!finding.cause.empty() || !IsActionable(finding))) return;
  const std::vector<std::string> voters =
      is_lost_voter ? ProposeVoters(status) : std::vector<std::string>();
  const SetupAdvice* variant = FindSetupAdvice(finding.code, status.setup);
  if (!voters.empty()) {
    finding.remedy = "Repair the voter, or replace it";
    finding.command = "sotto lock voters set " + absl::StrJoin(voters, " ");
  } else if (IsDatabasePathFault(status.store, finding)) {
    finding.remedy =
        "This node reaches the database, so check the firewall, route, DNS and store.url of " +
        NameList(finding.members) + ". For the usual causes";
    finding.command = "sotto explain " + finding.code;
  } else if (finding.code == codes::kMemberUnreachable && HasExpiredMember(status)) {
    finding.remedy = "A member's certificate has expired. Renew it, then test all paths";
    finding.command = kind.command;
  } else if (finding.code == findings::kAddressLost.code && HasLostAddress(status)) {
    finding.remedy = findings::kAddressLostRemedy;
    const SetupAdvice* restart = FindSetupAdvice(codes::kRestartNeeded, status.setup);
    finding.command = restart != nullptr ? restart->command : findings::kRestartNeededKind.command;
    if (restart != nullptr) finding.remedy += ". Before the restart, run";
  } else if (kind.remedy != nullptr && variant != nullptr && variant->remedy != nullptr) {
    const HealthNote target = CommandTargetOf(status, finding);
    finding.remedy = FillFindingText(variant->remedy, target);
    finding.command = FillFindingText(variant->command, target);
  } else if (kind.remedy != nullptr) {
    finding.remedy = FillFindingText(kind.remedy, finding, status.cluster);
    finding.command =
        FillFindingText(kind.command, CommandTargetOf(status, finding), status.cluster);
  } else if (finding.is_local) {
    finding.remedy = "For causes and fixes";
    finding.command = "sotto explain " + (finding.error.empty() ? finding.code : finding.error);
  } else {
    finding.remedy = FillFindingText("For details, run this on $1", finding);
    finding.command = "sotto status";
  }
  const bool is_limited = status.view->rules.RuleOf(status.view->group) != nullptr;
  if (is_limited && (kind.needs_unlimited_host || !voters.empty()))
    finding.remedy += " (on a host that is not in a limited group)";
}

}  // namespace

FindingList ListFindings(const AgentStatus& status, const std::vector<HealthNote>& own) {
  FindingList list;
  for (const HealthNote& note : own) list.push_back(OwnFinding(note, status.node));
  for (HealthNote& note : DiagnoseCluster(status))
    MergeClusterNote(std::move(note), status.node, list);
  SplitOwnServices(status.node, list);
  std::ranges::stable_sort(list, {},
                           [](const HealthFinding& one) { return FindingRank(one.code); });
  FindingList causes = list;
  std::erase_if(causes, [&](const HealthFinding& one) {
    const bool is_failed_write =
        one.code == codes::kStateUnwritable && DatabaseFailureBehind(status, one, list) != nullptr;
    return FindingKindOf(one.code).causes == 0 || FollowsLostAddress(status, one) ||
           is_failed_write;
  });
  for (HealthFinding& finding : list) {
    const HealthFinding* root = &RootCauseOf(finding, causes);
    if (const HealthFinding* failure = DatabaseFailureBehind(status, *root, causes))
      root = &RootCauseOf(*failure, causes);
    if (root->code != finding.code) finding.cause = root->code;
    if (FollowsLostAddress(status, finding)) finding.cause = findings::kAddressLost.code;
    if (IsKeyMismatch(*root) && NeedsDatabaseForKey(status)) finding.cause = status.store.code;
    finding.layer = FindingKindOf(finding.code).layer;
    AddRemedy(status, finding);
  }
  std::ranges::stable_sort(list, {}, [](const HealthFinding& one) {
    return std::pair(!IsActionable(one), !one.cause.empty());
  });
  return list;
}

}  // namespace sotto
