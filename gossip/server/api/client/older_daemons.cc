#include "gossip/server/api/client/older_daemons.h"

#include <string>

#include "absl/strings/match.h"
#include "sotto/coded_error.h"

namespace sotto::api {
namespace {

absl::Status TooOldFor(const std::string& feature) {
  return CodedError(absl::StatusCode::kUnimplemented, codes::kDaemonTooOld,
                    "the running node is an older release without " + feature);
}

}  // namespace

absl::Status CheckHasVerdicts(const Status& status) {
  if (status.ready.has_value() && status.findings.has_value()) return absl::OkStatus();
  return TooOldFor("readiness and findings in its status");
}

bool IsUnknownOption(const absl::Status& error) {
  return ErrorCode(error) == codes::kApiBadRequest &&
         (absl::StartsWith(error.message(), "unknown JSON field") ||
          absl::StartsWith(error.message(), "unknown query parameter"));
}

absl::Status ExplainOldDaemon(const absl::Status& status) {
  if (IsUnknownOption(status)) return TooOldFor("this option: " + std::string(status.message()));
  return ErrorCode(status) == codes::kApiUnknownCall ? TooOldFor("this feature") : status;
}

}  // namespace sotto::api
