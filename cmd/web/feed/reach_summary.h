// Reduces a reachability report, which grows with the square of the cluster, to a fixed size.
//
// Threads: any. Errors: none.
#ifndef SOTTO_CMD_WEB_FEED_REACH_SUMMARY_H_
#define SOTTO_CMD_WEB_FEED_REACH_SUMMARY_H_

#include <cstddef>
#include <string>

#include "gossip/server/api/responses.h"

namespace sotto {

inline constexpr size_t kMatrixMembersMax = 24;

// JSON. `data` is the report for at most kMatrixMembersMax members, chosen by their number of
// faults. The other fields count the members, paths and findings of the whole report.
std::string ReachSummaryJson(const api::Reach& reach, const std::string& as_of);

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_FEED_REACH_SUMMARY_H_
