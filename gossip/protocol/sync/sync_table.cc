#include "gossip/protocol/sync/sync_table.h"

#include <cstddef>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "gossip/protocol/statement_ids.h"

namespace sotto {
namespace {

constexpr size_t kDeadNamesMax = 1'024;
// Per sync. A later sync sends the rest.
constexpr size_t kTombstonesMax = 8'192;

}  // namespace

SyncTable BuildSyncTable(const Membership& members, const LocalState& self) {
  SyncTable table;
  for (const auto& member : members.rows()) {
    if (member.get() == &members.own()) {
      if (StatementRef own = members.StatementOf(*member)) {
        table.statements.push_back(std::move(own));
      }
    } else if (member->IsLiving() && !members.IsUnconfirmed(*member)) {
      table.statements.push_back(member->row.owner());
      const auto& accusations = member->row.accusations();
      table.statements.insert(table.statements.end(), accusations.begin(), accusations.end());
    } else if (member->listed && (member->IsLiving() || member->state == MemberState::kDead) &&
               table.dead_names.size() < kDeadNamesMax) {
      table.dead_names.push_back(member->name);
    }
  }
  if (!self.announced) table.dead_names.push_back(self.name());
  return table;
}

SyncReply BuildSyncReply(SyncTable ours, const SyncTable& theirs, std::span<const uint64_t> ids) {
  SyncReply reply{std::move(ours), {}};
  std::vector<StatementRef>& statements = reply.lacking.statements;
  if (ids.empty()) {
    statements = Compare(statements, IdsOf(theirs.statements)).lacking;
  } else {
    StatementDifference difference = Compare(statements, ids);
    statements = std::move(difference.lacking);
    reply.wanted = std::move(difference.wanted);
  }
  return reply;
}

std::vector<StatementRef> FindTombstones(const Membership& members, const SyncTable& theirs) {
  std::vector<StatementRef> result;
  std::set<std::string_view> done;
  for (const StatementRef& alive : theirs.statements) {
    if (result.size() >= kTombstonesMax) return result;
    if (!alive || alive->kind != StatementKind::kAlive) continue;
    const MemberEntry* member = members.FindOther(alive->subject);
    if (!member || !member->listed || member->IsLiving()) continue;
    if (!member->row.owner() || member->row.owner()->incarnation < alive->incarnation) continue;
    if (!done.insert(member->name).second) continue;
    result.push_back(member->row.owner());
    for (StatementRef& accusation : member->row.Effective()) {
      result.push_back(std::move(accusation));
    }
  }
  for (const std::string& name : theirs.dead_names) {
    if (result.size() >= kTombstonesMax) return result;
    const MemberEntry* member = members.FindOther(name);
    if (!member || !member->listed || !member->row.owner()) continue;
    if (member->state != MemberState::kLeft || !done.insert(member->name).second) continue;
    result.push_back(member->row.owner());
  }
  return result;
}

}  // namespace sotto
