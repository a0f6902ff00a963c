#include "cmd/agent/temporary_error.h"

#include <algorithm>
#include <iterator>

#include "gossip/base/coded_error.h"

namespace sotto {
namespace {

// Sorted.
constexpr std::string_view kMendedByTime[] = {
    "ADDRESS_IN_USE",
    // An address from DHCP, a VPN or a virtual IP is not assigned yet.
    "ADDRESS_NOT_LOCAL",
    // A directory service that is not up yet.
    "ADMIN_GROUP_UNKNOWN",
    "ADMIN_SOCKET_IN_USE",
    "DB_CONFLICT",
    "DB_CONNECTION_LOST",
    "DB_FULL",
    "DB_HOST_UNKNOWN",
    "DB_HOST_UNREACHABLE",
    "DB_LOCKED",
    // A failover is in progress.
    "DB_READ_ONLY",
    "DB_REFUSED",
    "DB_TIMEOUT",
    "DB_TOO_MANY_CLIENTS",
    "DB_UNAVAILABLE",
    "DISK_FULL",
    "KEY_RING_FULL",
    "ROW_CHANGED",
    "STATE_IN_USE",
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
