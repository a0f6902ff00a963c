#include "cmd/agent/temporary_error.h"

#include <algorithm>
#include <iterator>

#include "gossip/base/coded_error.h"

namespace sotto {
namespace {

// Sorted.
constexpr std::string_view kMendedByTime[] = {
    codes::kAddressInUse,
    // An address from DHCP, a VPN or a virtual IP is not assigned yet.
    codes::kAddressNotLocal,
    // A directory service that is not up yet.
    codes::kAdminGroupUnknown,
    codes::kAdminSocketInUse,
    codes::kDbConflict,
    codes::kDbConnectionLost,
    codes::kDbFull,
    codes::kDbHostUnknown,
    codes::kDbHostUnreachable,
    codes::kDbLocked,
    // A failover is in progress.
    codes::kDbReadOnly,
    codes::kDbRefused,
    codes::kDbTimeout,
    codes::kDbTooManyClients,
    codes::kDbUnavailable,
    codes::kDiskFull,
    codes::kKeyRingFull,
    codes::kRowChanged,
    codes::kStateInUse,
};

}  // namespace

bool TimeMends(std::string_view code) {
  return std::binary_search(std::begin(kMendedByTime), std::end(kMendedByTime), code);
}

bool IsTemporary(const absl::Status& status) {
  return TimeMends(ErrorCode(status)) || absl::IsUnavailable(status) ||
         absl::IsDeadlineExceeded(status) || absl::IsAborted(status);
}

}  // namespace sotto
