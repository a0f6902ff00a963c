// Small definitions that the parts of the state extension share.
//
// Ownership: values. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATE_STATE_COMMON_H_
#define SOTTO_GOSSIP_PROTOCOL_STATE_STATE_COMMON_H_

#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>
#include <tuple>

#include "gossip/protocol/membership/member_entry.h"
#include "gossip/protocol/messages.h"
#include "gossip/protocol/state/state_values.h"
#include "sotto/document.h"

namespace sotto {

// The extension's timers. Each belongs to one part.
enum StateTimer : uint32_t {
  kStateSignTimer,
  kStateGossipTimer,
  kStateExpiryTimer,
  kStateSyncTimer,
  kStateReadyTimer,
  kStateConfirmTimer,
};

// One version of a document, with the delta that gossip carries for it.
struct StateRevision {
  StatementRef head;
  StateEntriesRef entries;
  std::optional<StateDelta> delta;
};

inline StateSummaryEntry SummaryEntryOf(const Statement& head) {
  return {head.state->boot_id, head.state->version, PrefixOf(head.hash)};
}

// A faulty owner can sign two documents with one version. All nodes then prefer the same one.
inline bool IsNewer(const StateSummaryEntry& a, const StateSummaryEntry& b) {
  return std::tie(a.version, a.head) > std::tie(b.version, b.head);
}

// A member without the bit never answers, so waiting for it would keep this node from being ready.
inline bool SupportsState(const MemberEntry& member) {
  return member.alive && (member.alive->alive->capabilities & kCapabilityState) != 0;
}

// `certificates` is sorted.
inline bool IsSignedByAny(const Statement& statement, std::span<const Hash256> certificates) {
  return std::binary_search(certificates.begin(), certificates.end(), statement.certificate);
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_STATE_COMMON_H_
