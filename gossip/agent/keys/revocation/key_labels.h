// The rule that decides whether a key is safe (docs/internals/rotation.md).
//
// An order is an eviction or a reported leak. A key's label lists the orders that its maker knew.
// A key is fresh only if its label covers every known order. A key without a label covers none.
// Threads: plain values.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_KEY_LABELS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_KEY_LABELS_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "crypto/kek/kek.h"
#include "gossip/agent/keys/revocation/key_marks.h"
#include "sotto/keyring.h"

namespace sotto {

// Identifies one run of `sotto keys rotate --now`.
struct LeakId {
  uint64_t serial = 0;  // Unix milliseconds, or more if an earlier order has a higher serial
  uint64_t random = 0;
  friend auto operator<=>(const LeakId&, const LeakId&) = default;
};

struct KeyLabel {
  bool covers_evictions = false;
  std::set<LeakId> leaks;
  friend bool operator==(const KeyLabel&, const KeyLabel&) = default;
};

// The hand-over secrets (key_lineage.h) of the keys that authenticate labels.
using LabelSecrets = std::map<KeyId, KekRef>;

// The orders and labels of one holder: a node, a key table or a message.
struct KeyLabels {
  // The newest leak orders are kept, and always the newest closed one.
  static constexpr size_t kLeaksMax = 8;
  static constexpr size_t kKeysMax = 128;

  bool has_orders() const { return evictions != 0 || !leaks.empty(); }
  // kNone: the key is fresh. Otherwise, what the strictest order that it misses requires.
  KeyMark Judge(KeyId id) const;
  // The label of a key that is made now.
  KeyLabel FreshLabel() const;
  std::set<LeakId> OpenLeaks() const;
  // A hash of the leak orders. Never 0.
  uint64_t LeakDigest() const;

  // If the digest changes, no existing key covers the evictions any more.
  void SetEvictions(uint64_t digest);
  LeakId AddLeak(int64_t now_ms, uint64_t random);
  // Adds the other holder's leak orders and labels. Its claims about evictions count only if both
  // know the same evictions, so a label for a future eviction is worthless. Returns whether
  // anything changed.
  bool Merge(const KeyLabels& other, int64_t now_ms);
  // The same orders, with an entry for exactly these keys.
  KeyLabels For(const std::set<KeyId>& ids) const;

  friend bool operator==(const KeyLabels&, const KeyLabels&) = default;

  uint64_t evictions = 0;        // a hash of RekeyOrders; 0: there are none
  std::map<LeakId, bool> leaks;  // true: closed, so keys that miss the order are rejected
  std::map<KeyId, KeyLabel> keys;
  uint64_t generation = 0;  // as in key_labels.proto
};

// A fingerprint has only 32 bits, so each label gets a MAC under its key. Never empty.
std::string EncodeLabels(const KeyLabels& labels, const LabelSecrets& secrets = {});
// For a source that needs no authentication. Malformed input gives no orders and no labels.
KeyLabels DecodeLabels(std::string_view bytes);
// A key whose MAC cannot be verified gets the empty label. If that is true of every key, the result
// is empty.
KeyLabels VerifyLabels(std::string_view bytes, const LabelSecrets& secrets);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_KEY_LABELS_H_
