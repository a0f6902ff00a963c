// The daemon's state as Prometheus reads it, version 0.0.4 of the text format.
//
// Every series is there from the start, at 0 where nothing was counted. Values of labels are known
// when this is compiled, but for members, the key's id, and the names of cluster, node and release.
// A moment is a timestamp, no age, so that alerts hold while a process hangs.
// docs/monitoring.md has the table. Pure. Threads: none.
#ifndef SOTTO_CMD_SOTTOD_ADMIN_METRICS_H_
#define SOTTO_CMD_SOTTOD_ADMIN_METRICS_H_

#include <cstddef>
#include <string>
#include <vector>

#include "cmd/sottod/admin/admin_backend.h"
#include "cmd/sottod/admin/metric_family.h"

namespace sotto {

inline constexpr char kMetricsContentType[] = "text/plain; version=0.0.4; charset=utf-8";

// Members that sotto_member_state tells of, for each node tells of each: beyond it those that are
// gone are left out, the longest gone first; where more live, all.
inline constexpr size_t kMemberSeriesMax = 200;

// `watch_clients`: how many follow the events.
std::vector<MetricFamily> MetricFamilies(const DaemonSnapshot& snapshot, size_t watch_clients = 0);
std::string MetricsText(const DaemonSnapshot& snapshot, size_t watch_clients = 0);

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_ADMIN_METRICS_H_
