// Maps the keys that members report to this database's generation numbers. Each database numbers
// its keys independently, but key ids are the same everywhere. Threads: pure functions.
#ifndef SOTTO_CMD_AGENT_KEYS_EXCHANGE_KEY_HOLDERS_H_
#define SOTTO_CMD_AGENT_KEYS_EXCHANGE_KEY_HOLDERS_H_

#include "cmd/agent/keys/key_admin.h"
#include "cmd/agent/keys/keyring/local_keyring.h"
#include "store/tables/key_rows.h"

namespace sotto {

// Merges the member's report into `holder`. Generations never decrease, so the higher one wins. If
// `rows` has no keys, the member's own numbers are used.
void AddClaim(const KeyClaim& claim, const KeyRows& rows, KeyHolderView* holder);

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_KEYS_EXCHANGE_KEY_HOLDERS_H_
