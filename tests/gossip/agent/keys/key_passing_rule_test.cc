// Tests when the orders in the key table let a node pass keys to members.
#include "gossip/agent/keys/database/key_passing_rule.h"

#include <gtest/gtest.h>

namespace sotto {
namespace {

struct KeyPassingCase {
  const char* situation;
  KeyPassingFacts facts;
  KeyPassing expected;
};

constexpr KeyPassingCase kKeyPassingCases[] = {
    {"the cache is used, and the record is intact",
     {.event = KeyPassingFacts::kStartFromCache},
     KeyPassing::kAllow},
    {"the cache is used, and the record has lost an eviction",
     {.event = KeyPassingFacts::kStartFromCache, .has_lost_evictions = true},
     KeyPassing::kWithhold},
    {"the cache is used, so nothing is known of the table",
     {.event = KeyPassingFacts::kStartFromCache, .table_evictions = 1, .lacks_closed_leak = true},
     KeyPassing::kAllow},

    {"nobody has an order", {.event = KeyPassingFacts::kStartFromTable}, KeyPassing::kAllow},
    {"the table and the node have the same evictions",
     {.event = KeyPassingFacts::kStartFromTable, .table_evictions = 1, .own_evictions = 1},
     KeyPassing::kAllow},
    {"only the node has evictions",
     {.event = KeyPassingFacts::kStartFromTable, .own_evictions = 1},
     KeyPassing::kAllow},
    {"only the table has evictions",
     {.event = KeyPassingFacts::kStartFromTable, .table_evictions = 1},
     KeyPassing::kWithhold},
    {"the table and the node have different evictions",
     {.event = KeyPassingFacts::kStartFromTable, .table_evictions = 1, .own_evictions = 2},
     KeyPassing::kWithhold},
    {"the table has closed a leak order while the node was down",
     {.event = KeyPassingFacts::kStartFromTable, .lacks_closed_leak = true},
     KeyPassing::kWithhold},
    {"the record has changed, and the table has no evictions",
     {.event = KeyPassingFacts::kStartFromTable, .has_lost_evictions = true},
     KeyPassing::kAllow},

    {"the evictions are merged, but the leak orders are not",
     {.event = KeyPassingFacts::kEvictionsRead},
     KeyPassing::kUnchanged},
    {"an unverifiable eviction counts at once",
     {.event = KeyPassingFacts::kEvictionsRead, .has_foreign_evictions = true},
     KeyPassing::kWithhold},

    {"all orders are merged", {.event = KeyPassingFacts::kOrdersRead}, KeyPassing::kAllow},
    {"the merge ends the doubts of the start",
     {.event = KeyPassingFacts::kOrdersRead,
      .has_lost_evictions = true,
      .table_evictions = 1,
      .lacks_closed_leak = true},
     KeyPassing::kAllow},
    {"an unverifiable eviction still counts after the merge",
     {.event = KeyPassingFacts::kOrdersRead, .has_foreign_evictions = true},
     KeyPassing::kWithhold},
};

TEST(KeyPassingRule, ANodeThatMayLackAnOrderWithholdsItsKeys) {
  for (const KeyPassingCase& one : kKeyPassingCases) {
    EXPECT_EQ(DecideKeyPassing(one.facts), one.expected) << one.situation;
  }
}

}  // namespace
}  // namespace sotto
