// Finds the limited members in a view.
//
// Ownership: values. Threads: pure functions. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_MEMBER_LIMITS_H_
#define SOTTO_GOSSIP_NODE_MEMBER_LIMITS_H_

#include <string>

#include "sotto/node.h"

namespace sotto {

inline bool IsLimitedMember(const NodeView& view, const MemberInfo& member) {
  if (member.is_self) return view.rules.RuleOf(view.group) != nullptr;
  return member.owner != nullptr && view.rules.RuleOf(member.owner->group) != nullptr;
}

// A view can lag behind a join, so an unlisted name counts as limited if the cluster has rules.
inline bool MayBeLimited(const NodeView& view, const std::string& name) {
  const MemberInfo* member = view.Find(name);
  if (member == nullptr) return !view.rules.empty();
  return IsLimitedMember(view, *member);
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_MEMBER_LIMITS_H_
