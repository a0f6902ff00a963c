// A pattern names a subscription inside the bus. It is a topic, or a prefix followed by '*'.
//
// Ownership: values. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_PATTERN_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_PATTERN_H_

#include <array>
#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "sotto/topic.h"

namespace sotto::bus {

inline std::string PrefixPattern(std::string_view prefix) { return std::string(prefix) + '*'; }
inline bool IsPrefixPattern(std::string_view pattern) { return pattern.ends_with('*'); }
// The topic or the prefix.
inline std::string_view PatternName(std::string_view pattern) {
  return pattern.substr(0, pattern.size() - (IsPrefixPattern(pattern) ? 1 : 0));
}
inline bool PatternMatches(std::string_view pattern, std::string_view topic) {
  return IsPrefixPattern(pattern) ? topic.starts_with(PatternName(pattern)) : topic == pattern;
}

// Whether a key of the map matches only some of the topics that start with `prefix`.
template <typename Map>
bool HasPatternUnder(const Map& map, std::string_view prefix) {
  auto it = map.lower_bound(prefix);
  if (it != map.end() && IsPrefixPattern(it->first) && PatternName(it->first) == prefix) ++it;
  return it != map.end() && it->first.starts_with(prefix);
}

// Finds the entries that match a topic in a map whose keys are patterns. It needs one lookup for
// each distinct prefix length. Call Add() and Remove() for each key of the map.
class PatternIndex {
 public:
  void Add(std::string_view pattern) {
    if (IsPrefixPattern(pattern)) ++prefix_lengths_[pattern.size() - 1];
  }
  void Remove(std::string_view pattern) {
    if (IsPrefixPattern(pattern) && --prefix_lengths_[pattern.size() - 1] == 0) {
      prefix_lengths_.erase(pattern.size() - 1);
    }
  }
  bool has_prefixes() const { return !prefix_lengths_.empty(); }

  // Calls `visit(pattern, value)` for each match, the narrowest first.
  template <typename Map, typename Visit>
  void ForEachMatch(const Map& map, std::string_view topic, const Visit& visit) const {
    if (const auto it = map.find(topic); it != map.end()) visit(it->first, it->second);
    if (!has_prefixes()) return;
    std::array<char, kTopicNameBytesMax + 1> key;
    const size_t copied = topic.copy(key.data(), kTopicNameBytesMax);
    for (const auto& [length, count] : prefix_lengths_) {
      if (length > copied) continue;
      key[length] = '*';
      const auto it = map.find(std::string_view(key.data(), length + 1));
      if (it != map.end()) visit(it->first, it->second);
    }
  }

 private:
  // Counts the prefixes of each length. The longest comes first, so that `key` can be overwritten.
  std::map<size_t, size_t, std::greater<>> prefix_lengths_;
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_PATTERN_H_
