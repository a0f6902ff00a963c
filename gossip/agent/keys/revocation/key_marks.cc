#include "gossip/agent/keys/revocation/key_marks.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/sha256.h"

namespace sotto {

std::optional<KeyMarks::Entry> KeyMarks::ParseLine(std::string_view line) {
  const std::vector<std::string> words =
      absl::StrSplit(absl::string_view(line.data(), line.size()), ' ');
  if (words.size() != 4 || words[0] != "mark") return std::nullopt;
  const std::optional<KeyId> id = ParseKeyId(words[1]);
  uint64_t number = 0;
  int level = 0;
  if (!id || !absl::SimpleAtoi(words[2], &number) || !absl::SimpleAtoi(words[3], &level) ||
      level < static_cast<int>(KeyMark::kExposed) ||
      level > static_cast<int>(KeyMark::kDestroyed)) {
    return std::nullopt;
  }
  return Entry{*id, static_cast<KeyMark>(level), number};
}

KeyMark KeyMarks::Of(KeyId id) const {
  const auto entry = entries_.find(id);
  return entry == entries_.end() ? KeyMark::kNone : entry->second.mark;
}

bool KeyMarks::Raise(const Entry& entry) {
  if (entry.mark == KeyMark::kNone) return false;
  Entry& held = entries_.try_emplace(entry.id, Entry{entry.id}).first->second;
  held.number = std::max(held.number, entry.number);
  return std::exchange(held.mark, std::max(held.mark, entry.mark)) < entry.mark;
}

void KeyMarks::Trim(const std::set<KeyId>& held) {
  if (entries_.size() <= kMax) return;
  std::set<std::pair<uint64_t, KeyId>> droppable;
  for (const auto& [id, entry] : entries_) {
    if (!held.contains(id)) droppable.emplace(entry.number, id);
  }
  for (const auto& [number, id] : droppable) {
    if (entries_.size() > kMax) entries_.erase(id);
  }
}

std::set<KeyId> KeyMarks::With(KeyMark mark) const {
  std::set<KeyId> ids;
  for (const auto& [id, entry] : entries_) {
    if (entry.mark == mark) ids.insert(id);
  }
  return ids;
}

std::string KeyMarks::Text() const {
  std::string text;
  for (const auto& [id, entry] : entries_) {
    absl::StrAppend(&text, "mark ", ToString(id), " ", entry.number, " ",
                    static_cast<int>(entry.mark), "\n");
  }
  return text;
}

uint64_t KeyMarks::LeakDigest() const {
  std::string text;
  for (const auto& [id, entry] : entries_) {
    if (entry.mark < KeyMark::kLeaked) continue;
    absl::StrAppend(&text, id.value, " ", static_cast<int>(entry.mark), "\n");
  }
  return ShortDigest(text);
}

}  // namespace sotto
