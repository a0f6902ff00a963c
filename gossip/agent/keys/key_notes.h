// Turns the result of the last key step into health findings. Threads: any.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEY_NOTES_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEY_NOTES_H_

#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/agent/keys/key_reconciler.h"
#include "sotto/health_note.h"

namespace sotto {

// What is wrong with the keys. `unmet` gets the unmet intents, each of which is also a note.
std::vector<HealthNote> KeyNotes(const KeySettings& settings, const LocalKeyring& keyring,
                                 const KeyReport& report, const NodeView& view,
                                 std::vector<Unmet>* unmet);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEY_NOTES_H_
