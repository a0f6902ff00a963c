#include "gossip/agent/hosts/member_list.h"

#include <algorithm>
#include <utility>

#include "gossip/node/view_changes.h"

namespace sotto {
namespace {

// Gossip about a death from before the start reaches this node as a suspicion.
bool YieldsToEarlierDeath(const MemberInfo* row) {
  return row == nullptr || row->state == MemberState::kSuspect;
}

std::vector<const MemberInfo*> WithEarlierDeaths(const AgentStatus& status,
                                                 std::vector<const MemberInfo*> listed) {
  for (const MemberInfo& member : status.dead_before_start) {
    if (!YieldsToEarlierDeath(status.view->Find(member.name))) continue;
    const auto place = std::ranges::lower_bound(listed, member.name, {}, &MemberInfo::name);
    if (place == listed.end() || (*place)->name != member.name) {
      listed.insert(place, &member);
    } else {
      *place = &member;
    }
  }
  return listed;
}

}  // namespace

std::vector<const MemberInfo*> ListedMembers(const AgentStatus& status) {
  std::vector<const MemberInfo*> table;
  for (const MemberInfo& member : status.view->members) table.push_back(&member);
  return WithEarlierDeaths(status, std::move(table));
}

std::vector<const MemberInfo*> ListedNotAlive(const AgentStatus& status) {
  return WithEarlierDeaths(status, NotAliveIn(*status.view));
}

const MemberInfo* FindListed(const AgentStatus& status, const std::string& name) {
  const MemberInfo* row = status.view->Find(name);
  if (!YieldsToEarlierDeath(row)) return row;
  const auto earlier = std::ranges::find(status.dead_before_start, name, &MemberInfo::name);
  return earlier == status.dead_before_start.end() ? row : &*earlier;
}

bool IsShown(const MemberInfo& member, Instant now, Duration show_dead, Duration show_left) {
  switch (member.state) {
    case MemberState::kAlive:
    case MemberState::kSuspect:
      return true;
    case MemberState::kDead:
      return now - member.since <= show_dead;
    case MemberState::kLeft:
      return now - member.since <= show_left;
    case MemberState::kForgotten:
      return false;
  }
  return true;
}

}  // namespace sotto
