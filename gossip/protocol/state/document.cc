#include "sotto/document.h"

#include <algorithm>

namespace sotto {

bool IsValidStateKey(std::string_view key) {
  const auto is_allowed = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' ||
           c == '_' || c == ':' || c == '/' || c == '-';
  };
  return !key.empty() && key.size() <= kStateKeyBytesMax && std::ranges::all_of(key, is_allowed);
}

size_t StateBytes(const StateEntries& entries) {
  size_t bytes = 0;
  for (const auto& [key, value] : entries) bytes += key.size() + value.size();
  return bytes;
}

bool IsWithinStateLimits(const StateEntries& entries) {
  return entries.size() <= kStateKeysMax && StateBytes(entries) <= kStateBytesMax;
}

std::string EncodeStateEntries(const StateEntries& entries) {
  std::string bytes;
  bytes.reserve(StateBytes(entries) + entries.size() * kStateEntryOverheadBytes);
  for (const auto& [key, value] : entries) {
    bytes += static_cast<char>(key.size());
    bytes += key;
    bytes += static_cast<char>(value.size() >> 8);
    bytes += static_cast<char>(value.size() & 0xff);
    bytes += value;
  }
  return bytes;
}

std::optional<StateEntries> DecodeStateEntries(std::string_view bytes) {
  if (bytes.size() > kStateEncodedBytesMax) return std::nullopt;
  const auto byte_at = [&bytes](size_t i) { return size_t{static_cast<uint8_t>(bytes[i])}; };
  StateEntries entries;
  std::string_view previous;
  while (!bytes.empty()) {
    const size_t key_size = byte_at(0);
    const size_t value_at = key_size + kStateEntryOverheadBytes;
    if (bytes.size() < value_at || entries.size() == kStateKeysMax) return std::nullopt;
    const std::string_view key = bytes.substr(1, key_size);
    const size_t value_size = byte_at(value_at - 2) << 8 | byte_at(value_at - 1);
    if (!IsValidStateKey(key) || key <= previous) return std::nullopt;
    if (value_size > std::min(kStateValueBytesMax, bytes.size() - value_at)) return std::nullopt;
    entries.emplace_hint(entries.end(), key, bytes.substr(value_at, value_size));
    previous = key;
    bytes.remove_prefix(value_at + value_size);
  }
  if (!IsWithinStateLimits(entries)) return std::nullopt;
  return entries;
}

void ForEachStateDifference(
    const StateEntries& before, const StateEntries& after,
    const std::function<void(const std::string& key, const std::string* value)>& visit) {
  auto old = before.begin();
  for (const auto& [key, value] : after) {
    for (; old != before.end() && old->first < key; ++old) visit(old->first, nullptr);
    const bool existed = old != before.end() && old->first == key;
    if (!existed || old->second != value) visit(key, &value);
    if (existed) ++old;
  }
  for (; old != before.end(); ++old) visit(old->first, nullptr);
}

}  // namespace sotto
