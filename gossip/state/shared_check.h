// The text form of a SharedCheck, and the rule for a check's path.
//
// Threads: pure functions. Errors: INVALID_ARGUMENT SERVICE_INVALID.
#ifndef SOTTO_GOSSIP_STATE_SHARED_CHECK_H_
#define SOTTO_GOSSIP_STATE_SHARED_CHECK_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "sotto/service.h"

namespace sotto {

// A slash, followed by at most 1023 visible ASCII characters.
absl::Status CheckHttpPath(std::string_view path);

// One line of text, which is empty for kUnknown. It omits the interval, `rise` and `fall`.
// `check` must be valid.
std::string EncodeSharedCheck(const SharedCheck& check);
// An invalid check, or a kind of a later release, becomes kPrivate.
SharedCheck DecodeSharedCheck(std::string_view text);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_STATE_SHARED_CHECK_H_
