// The rule that every lookup of instances applies to its matches (decision 0054).
//
// Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_STATE_FALLBACKS_H_
#define SOTTO_GOSSIP_STATE_FALLBACKS_H_

#include <algorithm>

namespace sotto {

// The range has all instances of one service that match a lookup. If none of them is served, this
// serves the fallbacks, and calls `mark_stale` for each.
template <typename Iterator, typename MarkStale>
void ServeFallbacks(Iterator first, Iterator last, MarkStale mark_stale) {
  if (std::any_of(first, last, [](const auto& one) { return one.served; })) return;
  for (; first != last; ++first) {
    if (!first->fallback) continue;
    first->served = true;
    first->fallback = false;
    mark_stale(*first);
  }
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_STATE_FALLBACKS_H_
