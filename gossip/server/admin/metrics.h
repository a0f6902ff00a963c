// The daemon's metrics in the Prometheus text format, version 0.0.4.
//
// Series with fixed labels exist from startup, at 0. Label values are fixed at compile time, except
// for identifiers such as the key ID, the version, and member, lock and service names. Times are
// timestamps, not ages, so that alerts still work while a process hangs.
// docs/reference/monitoring.md lists the metrics. Threads: pure functions.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_METRICS_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_METRICS_H_

#include <cstddef>
#include <string>
#include <vector>

#include "gossip/server/admin/admin_backend.h"
#include "gossip/server/admin/metric_family.h"

namespace sotto {

inline constexpr char kMetricsContentType[] = "text/plain; version=0.0.4; charset=utf-8";

// Limits sotto_member_state, which grows quadratically because every node reports every member.
// Above the limit, members that died or left are omitted, oldest first. If the live members alone
// exceed it, the metric is omitted.
inline constexpr size_t kMemberSeriesMax = 200;

// `watch_clients` is the number of clients on the event stream.
std::vector<MetricFamily> MetricFamilies(const DaemonSnapshot& snapshot, size_t watch_clients = 0);
std::string MetricsText(const DaemonSnapshot& snapshot, size_t watch_clients = 0);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_METRICS_H_
