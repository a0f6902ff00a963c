// Says whether an error is worth a retry, and how soon. Pure functions over one table of codes.
#ifndef SOTTO_GOSSIP_BASE_RETRY_H_
#define SOTTO_GOSSIP_BASE_RETRY_H_

#include <cstdint>
#include <string_view>

#include "absl/status/status.h"

namespace sotto {

// How long a caller can wait. Each value includes the errors of those before it.
enum class RetryWithin : uint8_t {
  kTransaction,  // the next attempt may succeed at once
  kCommand,      // a process is starting, busy or unreachable
  kService,      // a resource is taken, full or missing; a service manager waits without a limit
};

// Whether the same call may succeed later with the same settings. UNAVAILABLE, DEADLINE_EXCEEDED
// and ABORTED count as kCommand, whatever their code is.
bool IsRetryable(const absl::Status& status, RetryWithin patience);
// For a finding, which has only a code.
bool IsRetryable(std::string_view code, RetryWithin patience);

// Makes `status` count as kService, although its code also has causes that need an operator.
absl::Status MarkTemporary(absl::Status status);

// PERMISSION_DENIED with `code`. If the errno `error` means a full disk, IsRetryable can tell.
absl::Status WriteFailure(int error, std::string_view code, std::string_view message);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_RETRY_H_
