// Decides which instances of lost members one lookup serves (decision 0054).
//
// The answer depends on the lookup's other matches. So every reader that selects instances, for
// example by tag, applies this rule to its selection. Applying it again to a subset is correct.
// Ownership: a value. Threads: one at a time. Errors: none.
#ifndef SOTTO_GOSSIP_STATE_LOOKUP_RULE_H_
#define SOTTO_GOSSIP_STATE_LOOKUP_RULE_H_

#include <cstddef>

#include "sotto/member.h"

namespace sotto {

// An instance that matches a lookup. ServiceInstance describes the fields.
struct LookupMatch {
  bool is_member_alive = false;
  bool served = false;
  bool stale = false;
  bool fallback = false;
  bool unchecked = false;
};

// For a type that has the fields of a ServiceInstance.
template <typename Instance>
LookupMatch MatchOf(const Instance& one) {
  return {one.member_state == MemberState::kAlive, one.served, one.stale, one.fallback,
          one.unchecked};
}

// Add all matches of one service, and then decide each.
class LookupRule {
 public:
  // `confirmed` counts further matches that are served, not stale, and on alive members.
  explicit LookupRule(size_t confirmed = 0)
      : passing_(confirmed), needs_fallbacks_(confirmed == 0) {}

  void Add(const LookupMatch& match) {
    if (match.served && !match.stale && match.is_member_alive) ++passing_;
    if (match.unchecked) ++unchecked_;
    needs_fallbacks_ &= !match.served && !match.unchecked;
  }

  LookupMatch Decide(LookupMatch match) const {
    if (match.served && !match.stale) return match;
    if (match.unchecked) {
      match.served = unchecked_ > passing_;
    } else if (match.fallback) {
      match.served = needs_fallbacks_;
    } else {
      return match;
    }
    match.stale = match.served;
    match.fallback = !match.served;
    return match;
  }

 private:
  size_t passing_;        // on alive members
  size_t unchecked_ = 0;  // also on suspect members, because those behind a partition die in turn
  bool needs_fallbacks_;
};

// The range has all matches of one service, in a type that MatchOf accepts. It can omit
// the confirmed ones, if `confirmed` counts them.
template <typename Iterator>
void ApplyLookupRule(Iterator first, Iterator last, size_t confirmed = 0) {
  LookupRule rule(confirmed);
  for (Iterator one = first; one != last; ++one) rule.Add(MatchOf(*one));
  for (Iterator one = first; one != last; ++one) {
    const LookupMatch decided = rule.Decide(MatchOf(*one));
    one->served = decided.served;
    one->stale = decided.stale;
    one->fallback = decided.fallback;
  }
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_STATE_LOOKUP_RULE_H_
