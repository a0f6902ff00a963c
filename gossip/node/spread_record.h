// Sends lines of the cluster record to all live members, and reports which members stored them.
//
// A member that misses the query gets the lines at its next TLS connection with any member.
// Threads: blocks; call it neither on the node's strand nor from one of its callbacks.
#ifndef SOTTO_GOSSIP_NODE_SPREAD_RECORD_H_
#define SOTTO_GOSSIP_NODE_SPREAD_RECORD_H_

#include <chrono>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/node/ask_and_wait.h"
#include "sotto/node.h"

namespace sotto {

// The live members, this node included, sorted by name.
struct RecordSpread {
  std::vector<std::string> stored;      // apply the lines and have them on disk
  std::vector<std::string> unwritable;  // apply the lines but cannot write them
  std::vector<std::string> pending;     // did not confirm in time
  std::vector<std::string> differing;   // the pending members that reported a different record
};

// Merges `lines` into this node's record, then asks the members once. Empty `lines`, or more than
// fit a query, ask whether the members have the same record as this node; those that differ fetch
// it. Codes of Node::MergeRecord.
absl::StatusOr<RecordSpread> SpreadRecord(Node& node, std::string_view lines,
                                          std::chrono::milliseconds timeout,
                                          ExtraTime extra = ExtraTime::kAwaited);

// Groups `members` by their answers to a record query.
RecordSpread ClassifyRecordAnswers(const std::vector<std::string>& members,
                                   const std::map<std::string, std::string>& answers);

// Whether `member` fetches a different record from the sender of `query`. In a large cluster about
// 128 members do. The others sync with a random member, so the holders multiply with each query.
bool FetchesRecordFromSender(const std::string& member, const QueryId& query, size_t live_members);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_SPREAD_RECORD_H_
