// The result of one outgoing state sync. A plain value.
#ifndef SOTTO_GOSSIP_NODE_SYNC_RESULT_H_
#define SOTTO_GOSSIP_NODE_SYNC_RESULT_H_

#include <cstdint>

#include "absl/status/status.h"
#include "gossip/protocol/protocol_values.h"

namespace sotto {

struct SyncResult {
  SyncOutcome outcome = SyncOutcome::kUnreachable;
  absl::Status status;    // the reason, unless the outcome is kEqual or kMerged
  bool answered = false;  // `peer` was authenticated
  Source peer;
  uint32_t retry_after_ms = 0;  // with kBusy
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_SYNC_RESULT_H_
