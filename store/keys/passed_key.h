// A key on its way from one member to another that has a store of its own:
//
//   sottop1:<flags>:<wrapped key>
//
// The wrapped key is one of crypto/kek/envelope.h whose generation is the key's number in the order
// of all members (key_lineage.h). It is wrapped under the KEK where the sender has one, else under
// the secret of the newest key that both ends know. Flags: `a` it is to be activated once all hold
// it; `s` it succeeds the key that the receiver seals with; `-` none of these. Threads: as plain
// functions.
#ifndef SOTTO_STORE_KEYS_PASSED_KEY_H_
#define SOTTO_STORE_KEYS_PASSED_KEY_H_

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
// INVALID_ARGUMENT KEY_CORRUPT: not of that form.
absl::StatusOr<PassedKey> DecodePassedKey(std::string_view text);

}  // namespace sotto

#endif  // SOTTO_STORE_KEYS_PASSED_KEY_H_
