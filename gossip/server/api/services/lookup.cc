#include "gossip/server/api/services/lookup.h"

#include "gossip/state/lookup_rule.h"

namespace sotto::api {
namespace {

constexpr char kStaleReason[] = "stale";

LookupMatch ListedMatchOf(const Instance& one) {
  return {one.member_state == ToString(MemberState::kAlive), one.served, one.reason == kStaleReason,
          one.fallback, one.unchecked};
}

}  // namespace

std::vector<Instance> ServedByLookup(std::vector<Instance> matches) {
  LookupRule rule;
  for (const Instance& one : matches) rule.Add(ListedMatchOf(one));
  for (Instance& one : matches) {
    const LookupMatch decided = rule.Decide(ListedMatchOf(one));
    one.served = decided.served;
    one.fallback = decided.fallback;
    if (decided.stale) one.reason = kStaleReason;
  }
  std::erase_if(matches, [](const Instance& one) { return !one.served; });
  return matches;
}

}  // namespace sotto::api
