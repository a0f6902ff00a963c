#include "gossip/agent/hosts/member_list.h"

#include <algorithm>

namespace sotto {

std::vector<const MemberInfo*> ListedMembers(const AgentStatus& status) {
  const std::vector<MemberInfo>& table = status.view->members;
  std::vector<const MemberInfo*> listed;
  for (const MemberInfo& member : table) listed.push_back(&member);
  for (const MemberInfo& member : status.dead_before_start) {
    const auto place = std::ranges::lower_bound(listed, member.name, {}, &MemberInfo::name);
    if (place == listed.end() || (*place)->name != member.name) {
      listed.insert(place, &member);
    } else if ((*place)->state == MemberState::kSuspect) {
      *place = &member;
    }
  }
  return listed;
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
