// The format of a key that is sent to a member with a separate database:
//
//   sottop1:<flags>:<wrapped key>
//
// The wrapped key is an envelope (crypto/kek/envelope.h) whose generation is the key's cluster-wide
// number (key_lineage.h). It is wrapped with the sender's KEK if there is one, or else with the
// hand-over secret of a key that both members know.
// Flags: `a` activate it once all members hold it; `s` it succeeds the receiver's active key; `-`
// neither. Threads: stateless functions.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_PASSED_KEY_H_
#define SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_PASSED_KEY_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace sotto {

struct PassedKey {
  bool automatic = false;
  bool succeeds = false;
  std::string wrapped;
};

bool IsPassedKey(std::string_view text);
std::string EncodePassedKey(const PassedKey& key);
// INVALID_ARGUMENT KEY_CORRUPT if `text` is malformed.
absl::StatusOr<PassedKey> DecodePassedKey(std::string_view text);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_PASSED_KEY_H_
