#include "cmd/sottod/startup.h"

#include <string>

#include "gossip/base/retry.h"
#include "sotto/coded_error.h"
#include "sotto/error_codes.h"
#include "store/cluster_key.h"

namespace sotto {

DaemonExit ExitCodeOf(const absl::Status& status, bool has_run_before) {
  if (status.ok()) return kExitOk;
  if (IsRetryable(status, RetryWithin::kService)) return kExitTryAgain;
  // The database rejects a member for a while during a password change or a restore.
  const std::string code = ErrorCode(status);
  if (has_run_before && (code == codes::kDbAuthFailed || code == codes::kDbPermission)) {
    return kExitTryAgain;
  }
  return absl::IsInternal(status) || absl::IsUnknown(status) ? kExitFailed : kExitBadConfig;
}

}  // namespace sotto
