#include "gossip/protocol/statement_ids.h"

#include <algorithm>
#include <iterator>

namespace sotto {
namespace {

std::vector<uint64_t> Sorted(std::span<const uint64_t> ids) {
  std::vector<uint64_t> sorted(ids.begin(), ids.end());
  std::sort(sorted.begin(), sorted.end());
  return sorted;
}

// Returns the statements whose id is in `sorted` if `among` is true, and the others if it is false.
std::vector<StatementRef> Select(std::span<const StatementRef> held,
                                 const std::vector<uint64_t>& sorted, bool among) {
  std::vector<StatementRef> selected;
  std::copy_if(held.begin(), held.end(), std::back_inserter(selected),
               [&](const StatementRef& statement) {
                 const uint64_t id = PrefixOf(statement->hash);
                 return std::binary_search(sorted.begin(), sorted.end(), id) == among;
               });
  return selected;
}

}  // namespace

std::vector<uint64_t> IdsOf(std::span<const StatementRef> held) {
  std::vector<uint64_t> ids;
  ids.reserve(held.size());
  for (const StatementRef& statement : held) ids.push_back(PrefixOf(statement->hash));
  std::sort(ids.begin(), ids.end());
  return ids;
}

StatementDifference Compare(std::span<const StatementRef> held, std::span<const uint64_t> theirs) {
  const std::vector<uint64_t> sorted = Sorted(theirs);
  const std::vector<uint64_t> ours = IdsOf(held);
  StatementDifference difference{Select(held, sorted, false), {}};
  // Never request an id that we hold, even if the peer lists it twice. The peer would send both
  // statements, which is more than we requested.
  std::copy_if(sorted.begin(), sorted.end(), std::back_inserter(difference.wanted),
               [&](uint64_t id) { return !std::binary_search(ours.begin(), ours.end(), id); });
  return difference;
}

std::vector<StatementRef> Pick(std::span<const StatementRef> held, std::span<const uint64_t> ids) {
  return Select(held, Sorted(ids), true);
}

}  // namespace sotto
