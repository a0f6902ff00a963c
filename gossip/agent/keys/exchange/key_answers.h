// What members said when they were asked about their keys, beside what the table says of them.
// Pure: the daemon and the simulation decide by the same words.
//
// A member counts generations by its own store, which need not be this one; so what it says is
// translated by the keys' ids. Units: milliseconds since 1970. Threads: none.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_ANSWERS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_ANSWERS_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "gossip/agent/keys/key_admin.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/agent/keys/rotation/rotation_plan.h"
#include "store/tables/key_rows.h"

namespace sotto {

// An answer is news that long.
inline constexpr int64_t kKeyAnswerFreshMs = 15'000;

struct KeyAnswer {
  KeyClaim claim;
  int64_t at_ms = 0;
};
using KeyAnswers = std::map<std::string, KeyAnswer>;  // by the member's name

KeyAnswers FreshAnswers(KeyAnswers answers, int64_t now_ms);

// The members `living` with what the fresh of their answers say that they hold and seal with;
// `self`, one of them, holds `own`.
std::vector<LivingMember> WithAnswers(const std::vector<std::string>& living, const KeyRows& rows,
                                      const KeyAnswers& fresh, const std::string& self,
                                      uint64_t own);

// The rows of other members that their answers make newer. A member without a row does not share
// this store, and gets none.
std::vector<KeyMember> RecordsFrom(const KeyAnswers& answers, const ClusterRows& rows,
                                   const std::string& self);

// Merges the member's report into `holder`. Generations never decrease, so the higher one wins. If
// `rows` has no keys, the member's own numbers are used.
void AddClaim(const KeyClaim& claim, const KeyRows& rows, KeyHolderView* holder);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_ANSWERS_H_
