// What a driver and the state extension pass to each other, besides packets and actions.
//
// Ownership: values. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATE_STATE_VALUES_H_
#define SOTTO_GOSSIP_PROTOCOL_STATE_STATE_VALUES_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/member.h"
#include "sotto/statement.h"

namespace sotto {

// SHA-256 in production. The driver supplies it, because the core links no cryptography.
using StateHasher = std::function<Hash256(std::string_view)>;

// Limits of one message. A batch ends with the document that reaches the byte limit.
inline constexpr size_t kStateBatchMax = 256;
inline constexpr size_t kStateBatchBytes = size_t{512} * 1024;
inline constexpr size_t kStateSummaryMax = 65'536;

// The version of the document of the process with this boot id.
struct StateSummaryEntry {
  BootId boot_id;
  uint64_t version = 0;
  uint64_t head = 0;  // PrefixOf the head statement's hash; it decides between equal versions
  friend bool operator==(const StateSummaryEntry&, const StateSummaryEntry&) = default;
};

// The part of a state sync's message that needs no verification.
struct StateControl {
  // From the client.
  bool wants_summary = false;
  std::vector<BootId> wanted{};
  // From the server.
  bool starting = false;  // it may still lack some documents
  std::vector<StateSummaryEntry> summary{};
  uint32_t answered = 0;  // how many of `wanted` this message covers
  friend bool operator==(const StateControl&, const StateControl&) = default;
};

struct EncodedDocument {
  StatementRef head;    // verified
  std::string entries;  // not yet checked against the head
};

// One message of a state sync, in either direction.
struct StateExchange {
  StateControl control{};
  std::vector<EncodedDocument> documents{};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_STATE_VALUES_H_
