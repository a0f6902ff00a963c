// The status of Node::Leave, which covers both its flush and its announcement.
//
// Ownership: values. Threads: pure functions. Errors: none of their own.
#ifndef SOTTO_GOSSIP_NODE_LEAVE_STATUS_H_
#define SOTTO_GOSSIP_NODE_LEAVE_STATUS_H_

#include "absl/status/status.h"

namespace sotto {

// `announced` is OK or LEAVE_TIMEOUT. A failed flush takes precedence, because it means a loss.
absl::Status LeaveStatus(absl::Status flushed, const absl::Status& announced);
// What Node::Leave would have returned if its flush had succeeded.
absl::Status AnnouncementStatus(const absl::Status& left);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_LEAVE_STATUS_H_
