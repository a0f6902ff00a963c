#include "crypto/pki/removal.h"

#include <algorithm>
#include <limits>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace sotto {
namespace {

// The value is "until_ms rekey store". Later versions may append words.
std::optional<Removal> ParseRemoval(const RecordEntry& entry) {
  const std::vector<std::string> words = absl::StrSplit(entry.value, ' ');
  Removal removal{entry.subject};
  if (words.size() < 3 || !absl::SimpleAtoi(words[0], &removal.until_ms) ||
      !absl::SimpleAtoi(words[1], &removal.rekey)) {
    return std::nullopt;
  }
  removal.has_store_access = words[2] == "1";
  return removal;
}

}  // namespace

RecordEntry EntryFor(const Removal& removal, const ClusterRecord& record) {
  const RecordEntry* former = record.Find(ClusterRecord::kRemovalKind, removal.name);
  const int64_t last = former == nullptr ? 0 : former->version;
  const int64_t next = last == std::numeric_limits<int64_t>::max() ? last : last + 1;
  return {
      std::string(ClusterRecord::kRemovalKind), removal.name, std::max(next, removal.until_ms),
      absl::StrCat(removal.until_ms, " ", removal.rekey, removal.has_store_access ? " 1" : " 0")};
}

std::optional<Removal> FindRemoval(const ClusterRecord& record, std::string_view name) {
  const RecordEntry* entry = record.Find(ClusterRecord::kRemovalKind, name);
  return entry == nullptr ? std::nullopt : ParseRemoval(*entry);
}

std::vector<Removal> Removals(const ClusterRecord& record) {
  std::vector<Removal> removals;
  for (const RecordEntry& entry : record.Entries(ClusterRecord::kRemovalKind)) {
    std::optional<Removal> removal = ParseRemoval(entry);
    if (removal &&
        record.evictions().UntilMs(removal->name) >= std::max<int64_t>(removal->until_ms, 1)) {
      removals.push_back(*std::move(removal));
    }
  }
  return removals;
}

std::set<std::string> RekeyOrders(const ClusterRecord& record) {
  std::set<std::string> orders;
  for (const Removal& removal : Removals(record)) {
    if (removal.rekey != 0) orders.insert(absl::StrCat(removal.name, "@", removal.rekey));
  }
  return orders;
}

}  // namespace sotto
