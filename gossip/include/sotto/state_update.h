// An atomic change of this member's document, and the rules that it must follow.
//
// Ownership: values. Threads: pure functions. Errors: see ApplyStateUpdate.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_STATE_UPDATE_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_STATE_UPDATE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/document.h"
#include "sotto/service.h"

namespace sotto {

// Applications cannot set or unset keys with this prefix.
inline constexpr std::string_view kReservedStatePrefix = "_sotto/";

// Followed by the name of a virtual IP address's lock.
inline constexpr std::string_view kVipKeyPrefix = "_sotto/vip/";

// Removals are applied first. Removing something that does not exist is not an error.
struct StateUpdate {
  StateEntries set{};
  std::vector<std::string> unset{};
  std::vector<Service> offer{};         // each adds an instance, or replaces the one with its id
  std::vector<std::string> withdraw{};  // instance ids
  // Apply the update only if the document has this version. A member without a document has 0.
  std::optional<uint64_t> if_version{};
};

// Returns the document after the update. It ignores `if_version`.
//   INVALID_ARGUMENT STATE_KEY_INVALID, STATE_KEY_RESERVED, SERVICE_INVALID
//   INVALID_ARGUMENT STATE_TOO_LARGE: a value, the document, or the number of keys or instances
absl::StatusOr<StateEntries> ApplyStateUpdate(const StateEntries& entries,
                                              const StateUpdate& update);
// FAILED_PRECONDITION STATE_VERSION_CONFLICT unless `if_version` is absent or equals `version`.
absl::Status CheckStateVersion(const StateUpdate& update, uint64_t version);

// The entries whose keys start with `prefix`. Reserved keys are included only if `prefix` starts
// with kReservedStatePrefix.
StateEntries SelectStateKeys(const StateEntries& entries, std::string_view prefix = {});
bool MatchesStatePrefix(std::string_view key, std::string_view prefix);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_STATE_UPDATE_H_
