// What a member reports about its keys, and the text of that report in the answer to a key query.
//
// Threads: a plain value, and pure functions.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEYRING_KEY_CLAIM_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEYRING_KEY_CLAIM_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "crypto/kek/kek.h"
#include "sotto/keyring.h"

namespace sotto {

struct KeyClaim {
  uint64_t held = 0, sealing = 0;  // generations
  KeyId held_id, sealing_id;       // where stores are not shared, generations differ and ids do not
  std::string trouble;             // a code; or empty
  std::vector<KekId> keks;         // that it has loaded
  uint64_t key_drops = 0;          // frames that it dropped for a key reason
  bool takes_keys = false;         // from members, into a store of its own
  // From the ledger (key_ledger.h):
  uint64_t leak_digest = 0;  // KeyMarks::LeakDigest of the marks on its disk; 0: it does not say
  uint64_t stale_keys = 0;   // leaked or destroyed keys that it still accepts
  bool is_exposed = false;   // the key that it encrypts with is not fresh
  std::vector<std::string> down;  // known hosts that are not live; as many as fit
  // KeyLabels::LeakDigest of the orders on its disk; 0: it does not say.
  uint64_t orders_digest = 0;

  std::optional<bool> has_schedule = {};   // its rotation.interval is not 0
  std::optional<bool> is_row_shared = {};  // another program uses its Systems table
  std::string shared_row_host = {};        // another host that has reported such a row to it
  uint32_t shared_row_age_s = 0;           // the age of that report

  friend bool operator==(const KeyClaim&, const KeyClaim&) = default;
};

// One line of at most kKeyClaimBytesMax. It contains no secret.
std::string FormatKeyClaim(const KeyClaim& claim);
// Nothing if the text is not of that form.
std::optional<KeyClaim> ParseKeyClaim(std::string_view text);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEYRING_KEY_CLAIM_H_
