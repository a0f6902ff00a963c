#include "gossip/base/retry.h"

#include <algorithm>
#include <cerrno>

#include "absl/strings/cord.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// Another status kind would change the CLI's exit code.
constexpr char kDiskFullPayload[] = "sotto/disk-full";
constexpr char kTemporaryPayload[] = "sotto/temporary";

struct RetryRule {
  std::string_view code;
  RetryWithin needs;
  bool only_if_full = false;  // the code also covers causes that need an operator
};

constexpr bool kOnlyIfFull = true;

constexpr RetryRule kRetryRules[] = {
    {codes::kDbConflict, RetryWithin::kTransaction},
    {codes::kDbConnectionLost, RetryWithin::kTransaction},
    {codes::kDbLocked, RetryWithin::kTransaction},
    {codes::kDbTooManyClients, RetryWithin::kTransaction},

    {codes::kClusterNotCreated, RetryWithin::kCommand},
    {codes::kDbHostUnknown, RetryWithin::kCommand},
    {codes::kDbHostUnreachable, RetryWithin::kCommand},
    {codes::kDbRefused, RetryWithin::kCommand},
    {codes::kDbTimeout, RetryWithin::kCommand},
    {codes::kDbUnavailable, RetryWithin::kCommand},
    {codes::kGuestWrongHost, RetryWithin::kCommand},
    {codes::kIssuerNotSynced, RetryWithin::kCommand},
    {codes::kJoinBusy, RetryWithin::kCommand},
    {codes::kNodeNotReady, RetryWithin::kCommand},
    {codes::kRowChanged, RetryWithin::kCommand},

    {codes::kAddressInUse, RetryWithin::kService},
    {codes::kAddressNotLocal, RetryWithin::kService},    // DHCP or a VPN has not assigned it yet
    {codes::kAdminGroupUnknown, RetryWithin::kService},  // a directory service is not up yet
    {codes::kAdminSocketInUse, RetryWithin::kService},
    {codes::kDbFull, RetryWithin::kService},
    {codes::kDbReadOnly, RetryWithin::kService},      // a failover is in progress
    {codes::kDbTlsUntrusted, RetryWithin::kService},  // the clock may not be set yet
    {codes::kDiskFull, RetryWithin::kService},
    {codes::kKeyRingFull, RetryWithin::kService},
    {codes::kProcessStartFailed, RetryWithin::kService},  // other processes may free resources
    {codes::kStateInUse, RetryWithin::kService},

    {codes::kAdminFolderUnusable, RetryWithin::kService, kOnlyIfFull},
    {codes::kAdminSocketUnusable, RetryWithin::kService, kOnlyIfFull},
    {codes::kFileUnwritable, RetryWithin::kService, kOnlyIfFull},
    {codes::kStateUnwritable, RetryWithin::kService, kOnlyIfFull},
};

bool HasRetryRule(std::string_view code, bool is_full, RetryWithin patience) {
  return std::ranges::any_of(kRetryRules, [&](const RetryRule& rule) {
    return rule.code == code && rule.needs <= patience && (is_full || !rule.only_if_full);
  });
}

}  // namespace

bool IsRetryable(const absl::Status& status, RetryWithin patience) {
  const bool has_temporary_kind =
      absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status) || absl::IsAborted(status);
  const bool is_full =
      absl::IsResourceExhausted(status) || status.GetPayload(kDiskFullPayload).has_value();
  const bool is_marked = status.GetPayload(kTemporaryPayload).has_value();
  return (is_marked && patience >= RetryWithin::kService) ||
         (has_temporary_kind && patience >= RetryWithin::kCommand) ||
         HasRetryRule(ErrorCode(status), is_full, patience);
}

bool IsRetryable(std::string_view code, RetryWithin patience) {
  return HasRetryRule(code, /*is_full=*/false, patience);
}

absl::Status MarkTemporary(absl::Status status) {
  status.SetPayload(kTemporaryPayload, absl::Cord("1"));
  return status;
}

absl::Status WriteFailure(int error, std::string_view code, std::string_view message) {
  absl::Status status = CodedError(absl::StatusCode::kPermissionDenied, code, message);
  if (error == ENOSPC || error == EDQUOT) status.SetPayload(kDiskFullPayload, absl::Cord("1"));
  return error == EMFILE || error == ENFILE ? MarkTemporary(status) : status;
}

}  // namespace sotto
