// What a node has seen of each lock since it started, for the metrics.
//
// Plain data.
#ifndef SOTTO_GOSSIP_AGENT_LEASE_LOCK_STATISTICS_H_
#define SOTTO_GOSSIP_AGENT_LEASE_LOCK_STATISTICS_H_

#include <cstdint>
#include <map>
#include <string>

namespace sotto {

struct LockStatistics {
  std::string holder;  // empty: none
  int64_t changed_unix_ms = 0;
  uint64_t acquisitions = 0;
  uint64_t expiries = 0;
  bool is_from_database = false;  // the counts then cover only this node's writes
};

using LockStatisticsByName = std::map<std::string, LockStatistics>;

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_LEASE_LOCK_STATISTICS_H_
