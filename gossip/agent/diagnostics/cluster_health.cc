#include "gossip/agent/diagnostics/cluster_health.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "gossip/agent/diagnostics/member_health.h"
#include "gossip/agent/findings/finding_kinds.h"
#include "gossip/agent/findings/locks.h"
#include "gossip/agent/hosts/member_list.h"
#include "gossip/agent/hosts/member_support.h"
#include "gossip/agent/lease/vip_survey.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

// A limited host must not be able to claim that the cluster's locks have stopped.
bool MayReportFinding(const NodeView& view, const MemberInfo& member, const std::string& code) {
  const FindingKind& kind = FindingKindOf(code);
  if (kind.scope != FindingKind::kShared) return false;
  return (kind.causes & FindingKind::kNoLocks) == 0 ||
         (member.owner != nullptr && view.rules.RuleOf(member.owner->group) == nullptr);
}

// The lease driver also knows of voters that run but cannot vote.
bool HasStoppedLocksNote(const AgentStatus& status) {
  return std::ranges::any_of(status.lasting_notes, [](const HealthNote& note) {
    return (FindingKindOf(note.code).causes & FindingKind::kNoLocks) != 0;
  });
}

// The subject of a report is the member that signed it, so no member can report about another.
void AddMemberReports(const AgentStatus& status, const std::vector<const MemberInfo*>& troubled,
                      std::vector<HealthNote>& notes) {
  std::map<std::string, std::set<std::string>> by_code;
  for (const MemberInfo* member : ListedNotAlive(status)) {
    if (member->state == MemberState::kDead && IsShown(*member, status.now, status.show_dead, {})) {
      by_code[codes::kMemberDead].insert(member->name);
    }
  }
  for (const MemberInfo* member : troubled) {
    if (member->is_self || FindListed(status, member->name) != member) continue;
    for (const std::string& code : member->claims->findings) {
      if (MayReportFinding(*status.view, *member, code)) by_code[code].insert(member->name);
    }
  }
  if (const size_t failed = status.failed_voters.size(); 2 * failed < status.voters.size()) {
    if (failed > 0 && !HasStoppedLocksNote(status))
      notes.push_back(findings::kLockVoterDown.NoteAbout(
          status.failed_voters, NameList(status.failed_voters) + " cannot vote"));
  } else if (failed > 0) {
    by_code[codes::kLockNoMajority].insert(status.node);
  }
  for (const auto& [code, names] : by_code) {
    notes.push_back(DeclaredNote(code, {names.begin(), names.end()}));
  }
}

void AddUnheldAddresses(const AgentStatus& status, std::vector<HealthNote>& notes) {
  if (!status.cluster_state->ready()) return;
  for (const auto& [lock, vip] : SurveyVips(*status.cluster_state, {.with_dead = true})) {
    if (!vip.holder.empty()) continue;
    notes.push_back(findings::kVipNoHolder.WithSubject(lock).NoteAbout(vip.members, lock,
                                                                       NameList(vip.members)));
  }
}

bool IsSpareVoter(const AgentStatus& status, const MemberInfo& member) {
  return member.state == MemberState::kAlive && member.owner != nullptr &&
         (member.claims->capabilities & kCapabilityLeases) != 0 &&
         status.view->rules.RuleOf(member.owner->group) == nullptr &&
         !status.ephemeral.contains(member.name) &&
         std::ranges::count(status.voters, member.name) == 0 &&
         std::ranges::none_of(member.claims->findings, [](const std::string& code) {
           return (FindingKindOf(code).causes & FindingKindOf(codes::kLockVoterDown).follows) != 0;
         });
}

}  // namespace

std::vector<HealthNote> DiagnoseCluster(const AgentStatus& status) {
  std::vector<HealthNote> notes;
  if (status.view->standing.left) return notes;
  const std::vector<const MemberInfo*> troubled = status.notable_members->Troubled(*status.view);
  AddMemberReports(status, troubled, notes);
  if (std::optional<HealthNote> split = FindKeySplit(status)) notes.push_back(*std::move(split));
  if (auto unsupported = FindUnsupportedMembers(troubled)) notes.push_back(*std::move(unsupported));
  AddUnheldAddresses(status, notes);
  const auto services = status.failing_services->NotesFor(status.cluster_state);
  notes.insert(notes.end(), services->begin(), services->end());
  return notes;
}

std::vector<std::string> ProposeVoters(const AgentStatus& status) {
  std::vector<std::string> names = status.voters;
  for (const std::string& failed : status.failed_voters) std::erase(names, failed);
  for (const MemberInfo& member : status.view->members) {
    if (names.size() < status.voters.size() && IsSpareVoter(status, member))
      names.push_back(member.name);
  }
  if (names.size() < status.voters.size() || status.failed_voters.empty()) return {};
  std::ranges::sort(names);
  return names;
}

}  // namespace sotto
