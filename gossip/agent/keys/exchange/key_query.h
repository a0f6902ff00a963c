// The payload of a `_sotto/keys` query: words separated by spaces (docs/internals/rotation.md).
//
//   GENERATION [FP] [-FP]... [hold=FP | use=FP] [settled=FP] [leaks=DIGEST] [waits=NAME,...]
//   [orders=DIGEST] [fresh] [retire=FP:MS] [row=shared | row=own]
//
// A reader skips the words that it does not know. Threads: as plain functions.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_QUERY_H_
#define SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_QUERY_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/keyring.h"

namespace sotto {

// An operator's --retire-after.
struct KeyRetention {
  static constexpr int64_t kLeftMaxMs = int64_t{3'650} * 86'400'000;

  KeyId id;             // the old key
  int64_t left_ms = 0;  // a duration, because the members' clocks can differ
};

struct KeyQuery {
  static constexpr size_t kWaitsForMax = 3;

  uint64_t generation = 0;       // the newest one in the sender's store; 0: nothing is new
  std::optional<KeyId> hold;     // fetch and store this key, then answer
  std::optional<KeyId> use;      // every live member holds this key: activate it, then answer
  std::optional<KeyId> settled;  // every live member encrypts with this key
  uint64_t leak_digest = 0;      // KeyMarks::LeakDigest: fetch the marks if yours differ; 0: no
  std::vector<KeyId> removed;    // by an operator, or abandoned before their activation
  std::vector<std::string> waits_for;  // the members that hold up the change
  uint64_t orders_digest = 0;  // KeyLabels::LeakDigest: fetch the orders if yours differ; 0: no
  bool is_fresh = false;  // the key in `hold` or `use` has a label that covers all orders: fetch it
  std::optional<KeyRetention> retention = {};
  std::optional<bool> is_row_shared = {};  // as in KeyClaim, for the sender
};

std::string EncodeKeyQuery(const KeyQuery& query);
// Reads the named words. The node itself reads the others (KeyCourier).
KeyQuery DecodeKeyQuery(std::string_view payload);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_QUERY_H_
