// Decides whether a node may pass keys to members, given the orders in its key table.
//
// An order is an eviction or a reported leak (docs/internals/rotation.md). A node that lacks one
// could give a key to a host that the order locks out. A node withholds its keys until the first
// kAllow. KeyGossip::OfferTo enforces the result. Threads: a pure function.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_KEY_PASSING_RULE_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_KEY_PASSING_RULE_H_

#include <cstdint>

namespace sotto {

enum class KeyPassing : uint8_t { kWithhold, kAllow, kUnchanged };

struct KeyPassingFacts {
  enum Event : uint8_t {
    kStartFromCache,  // the node has not read the table
    kStartFromTable,  // it has taken the table's keys, but not its orders
    kEvictionsRead,   // a transaction has merged the table's evictions, but not its leak orders
    kOrdersRead,      // it has merged both; a failed write to the table does not matter
  };
  Event event = kStartFromCache;

  bool has_lost_evictions = false;  // the cluster record does not match the stored labels
  uint64_t table_evictions = 0, own_evictions = 0;  // digests; 0: there are none
  bool lacks_closed_leak = false;      // the table has closed a leak order, and this node has not
  bool has_foreign_evictions = false;  // the table has lines that this node cannot verify
};

constexpr KeyPassing DecideKeyPassing(const KeyPassingFacts& facts) {
  switch (facts.event) {
    case KeyPassingFacts::kStartFromCache:
      return facts.has_lost_evictions ? KeyPassing::kWithhold : KeyPassing::kAllow;
    case KeyPassingFacts::kStartFromTable: {
      const bool may_lack_eviction =
          facts.table_evictions != 0 && facts.table_evictions != facts.own_evictions;
      return may_lack_eviction || facts.lacks_closed_leak ? KeyPassing::kWithhold
                                                          : KeyPassing::kAllow;
    }
    case KeyPassingFacts::kEvictionsRead:
      return facts.has_foreign_evictions ? KeyPassing::kWithhold : KeyPassing::kUnchanged;
    case KeyPassingFacts::kOrdersRead:
      return facts.has_foreign_evictions ? KeyPassing::kWithhold : KeyPassing::kAllow;
  }
  return KeyPassing::kWithhold;
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_KEY_PASSING_RULE_H_
