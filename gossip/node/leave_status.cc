#include "gossip/node/leave_status.h"

#include <string>

#include "absl/strings/cord.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// The message of a LEAVE_TIMEOUT that a failed flush hides.
constexpr char kLeaveTimeoutPayload[] = "sotto/leave_timeout";

}  // namespace

absl::Status LeaveStatus(absl::Status flushed, const absl::Status& announced) {
  if (flushed.ok()) return announced;
  if (!announced.ok()) flushed.SetPayload(kLeaveTimeoutPayload, absl::Cord(announced.message()));
  return flushed;
}

absl::Status AnnouncementStatus(const absl::Status& left) {
  if (ErrorCode(left) != codes::kMessageTimeout) return left;
  const auto message = left.GetPayload(kLeaveTimeoutPayload);
  if (!message) return absl::OkStatus();
  return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kLeaveTimeout,
                    std::string(*message));
}

}  // namespace sotto
