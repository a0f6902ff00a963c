// A member's state document: a sorted map with limits, and its canonical encoding.
//
// Ownership: values. A published map is shared and const. Threads: pure functions.
// Errors: DecodeStateEntries returns nothing for bytes that are not the canonical encoding.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_DOCUMENT_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_DOCUMENT_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "sotto/group_rule.h"
#include "sotto/member.h"

namespace sotto {

inline constexpr size_t kStateBytesMax = size_t{64} * 1024;  // all keys and values of one member
inline constexpr size_t kStateKeysMax = 512;
inline constexpr size_t kStateKeyBytesMax = 128;
inline constexpr size_t kStateValueBytesMax = size_t{16} * 1024;
inline constexpr size_t kStateEntryOverheadBytes = 3;  // in the encoding
inline constexpr size_t kStateEncodedBytesMax =
    kStateBytesMax + kStateKeysMax * kStateEntryOverheadBytes;

// Values are arbitrary bytes.
using StateEntries = std::map<std::string, std::string, std::less<>>;
using StateEntriesRef = std::shared_ptr<const StateEntries>;

// What one node holds of one member's state.
struct StateDocument {
  std::string member;
  // Rises with every change, also across restarts. It can rise without a change.
  uint64_t version = 0;
  StateEntriesRef entries;  // includes the reserved keys
  // False while the owner is dead or has left, and until a returning owner's new document arrives.
  bool visible = false;
  bool is_self = false;
  MemberState member_state = MemberState::kAlive;
  Endpoint address;  // the owner's first advertised address
  // Set if the owner is limited. A ClusterState omits the reserved keys that the rule forbids.
  std::optional<GroupRule> rule{};

  // Compares `entries` by identity.
  friend bool operator==(const StateDocument&, const StateDocument&) = default;
};

// 1 to 128 bytes of [A-Za-z0-9._:/-].
bool IsValidStateKey(std::string_view key);
// The size that counts against kStateBytesMax.
size_t StateBytes(const StateEntries& entries);
bool IsWithinStateLimits(const StateEntries& entries);

// For each entry in key order: the key's length (1 byte), the key, the value's length (2 bytes,
// big-endian) and the value. The entries must be valid.
std::string EncodeStateEntries(const StateEntries& entries);
std::optional<StateEntries> DecodeStateEntries(std::string_view bytes);

// Calls `visit` in key order for each key that differs. `value` is null if `after` lacks the key.
void ForEachStateDifference(
    const StateEntries& before, const StateEntries& after,
    const std::function<void(const std::string& key, const std::string* value)>& visit);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_DOCUMENT_H_
