// Small definitions that the parts of the state extension share.
//
// Ownership: values. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATE_STATE_COMMON_H_
#define SOTTO_GOSSIP_PROTOCOL_STATE_STATE_COMMON_H_

#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>

#include "gossip/protocol/membership/member_entry.h"
#include "gossip/protocol/messages.h"
#include "gossip/protocol/state/document.h"

namespace sotto {

// The extension's timers. Each belongs to one part.
enum StateTimer : uint32_t {
  kStateSignTimer,
  kStateGossipTimer,
  kStateExpiryTimer,
  kStateSyncTimer,
  kStateReadyTimer,
};

// One version of a document, with the delta that gossip carries for it.
struct StateRevision {
  StatementRef head;
  StateEntriesRef entries;
  std::optional<StateDelta> delta;
};

inline bool SupportsState(const MemberEntry& member) {
  return member.alive && (member.alive->alive->capabilities & kCapabilityState) != 0;
}

inline bool IsSignedByAny(const Statement& statement, std::span<const Hash256> certificates) {
  return std::ranges::find(certificates, statement.certificate) != certificates.end();
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_STATE_COMMON_H_
