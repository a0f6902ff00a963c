// What members say that they hold, in the numbers of this store. Each store counts its keys by
// itself; the id of a key is the same everywhere. Pure. Threads: none.
#ifndef SOTTO_STORE_AGENT_KEYS_KEY_HOLDERS_H_
#define SOTTO_STORE_AGENT_KEYS_KEY_HOLDERS_H_

#include "store/agent/keys/key_admin.h"
#include "store/keys/key_agent.h"
#include "store/keys/key_rows.h"

namespace sotto {

// Adds what the member has said to what its row here says. Neither number falls, so the higher one
// is the newer one. Where `rows` has no key at all, the member's own numbers count.
void AddClaim(const KeyClaim& claim, const KeyRows& rows, KeyHolderView* holder);

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_KEYS_KEY_HOLDERS_H_
