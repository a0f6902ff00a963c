#include "gossip/protocol/state/delta.h"

#include <utility>

namespace sotto {
namespace {

size_t EmptyDeltaPacketBytes(const Statement& head) {
  return kPacketOverheadBytes + WireSizeMax(head) + WireSizeMax(StateDelta());
}

}  // namespace

StateKeys ChangedKeys(const StateEntries& before, const StateEntries& after) {
  StateKeys keys;
  ForEachStateDifference(before, after, [&keys](const std::string& key, const std::string*) {
    keys.insert(keys.end(), key);
  });
  return keys;
}

std::optional<StateDelta> MakeWholeDelta(const Statement& head, const StateEntries& entries,
                                         size_t packet_bytes) {
  const size_t bytes = StateBytes(entries) + entries.size() * kStateEntryOverheadBytes;
  if (EmptyDeltaPacketBytes(head) + bytes > packet_bytes) return std::nullopt;
  return StateDelta{PrefixOf(head.hash), 0, EncodeStateEntries(entries), {}};
}

std::optional<StateDelta> MakeDelta(const Statement& head, const StateEntries& entries,
                                    uint64_t base, const StateKeys& keys, size_t packet_bytes) {
  StateEntries set, unset;
  size_t bytes = EmptyDeltaPacketBytes(head);
  for (const std::string& key : keys) {
    const auto found = entries.find(key);
    const bool exists = found != entries.end();
    bytes += kStateEntryOverheadBytes + key.size() + (exists ? found->second.size() : 0);
    if (bytes > packet_bytes) return std::nullopt;
    if (exists) {
      set.insert(*found);
    } else {
      unset.try_emplace(key);
    }
  }
  return StateDelta{PrefixOf(head.hash), base, EncodeStateEntries(set), EncodeStateEntries(unset)};
}

std::optional<StateEntries> ApplyDelta(StateEntries entries, const StateDelta& delta) {
  std::optional<StateEntries> set = DecodeStateEntries(delta.set);
  const std::optional<StateEntries> unset = DecodeStateEntries(delta.unset);
  if (!set || !unset) return std::nullopt;
  for (const auto& entry : *unset) entries.erase(entry.first);
  for (auto& [key, value] : *set) entries[key] = std::move(value);
  if (!IsWithinStateLimits(entries)) return std::nullopt;
  return entries;
}

}  // namespace sotto
