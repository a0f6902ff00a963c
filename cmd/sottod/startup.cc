#include "cmd/sottod/startup.h"

#include <algorithm>

#include "cmd/agent/findings/network.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/endpoint_text.h"
#include "gossip/base/error_codes.h"
#include "gossip/base/retry.h"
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

std::vector<HealthNote> CheckAdvertised(const Config& config, const NodeView& view) {
  std::vector<HealthNote> notes;
  const bool has_outside_contact = std::any_of(
      config.gossip.join.begin(), config.gossip.join.end(),
      [&](const auto& contact) { return IsOutsideThisMachine(contact, config.gossip.bind); });
  const bool has_outside_listener =
      std::any_of(view.bound.begin(), view.bound.end(),
                  [](const Endpoint& endpoint) { return !IsLoopback(endpoint); });
  for (const Endpoint& endpoint : view.advertised) {
    if (IsWildcard(endpoint) || IsUnroutable(endpoint)) {
      notes.push_back(findings::kAdvertisesNoHost.Note(ToString(endpoint)));
    } else if (IsLoopback(endpoint) && (has_outside_contact || has_outside_listener)) {
      notes.push_back(findings::kAdvertisesLoopback.Note(ToString(endpoint)));
    }
  }
  return notes;
}

}  // namespace sotto
