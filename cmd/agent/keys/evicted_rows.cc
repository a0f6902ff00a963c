#include "cmd/agent/keys/evicted_rows.h"

#include <algorithm>
#include <utility>

namespace sotto {

void EvictedRows::OnRecord(const ClusterRecord& record) {
  const bool had_access = !WithAccess().empty();
  const std::lock_guard lock(mutex_);
  std::map<std::string, Host> former = std::exchange(hosts_, {});
  for (const Removal& removal : Removals(record)) {
    const int64_t version = record.Find(ClusterRecord::kRemovalKind, removal.name)->version;
    const Host& known = former[removal.name];
    const bool is_same = known.removal == removal && known.version == version;
    hosts_[removal.name] = is_same ? known : Host{removal, version, std::nullopt};
    if (had_access) hosts_[removal.name].since_ms.reset();
  }
}

void EvictedRows::Observe(const KeyRows& rows, int64_t now_ms) {
  // A host with access is reported anyway, and it also writes the rows of other evicted hosts.
  if (!WithAccess().empty()) return;
  const std::lock_guard lock(mutex_);
  for (const KeyMember& row : rows.members) {
    const auto found = hosts_.find(row.name);
    if (found == hosts_.end()) continue;
    Host& host = found->second;
    if (!host.since_ms) host.since_ms = std::max(row.last_seen_ms, now_ms);
    // An older time comes from a restored table, or from a slow clock. Only the latter keeps
    // rising.
    if (row.last_seen_ms != host.row_ms)
      host.advances = row.last_seen_ms > host.row_ms ? host.advances + 1 : 0;
    host.row_ms = row.last_seen_ms;
    host.has_written = host.has_written || row.last_seen_ms > *host.since_ms || host.advances > 2;
  }
  for (auto& [name, host] : hosts_) {
    if (!host.since_ms) host.since_ms = now_ms;
  }
}

std::vector<std::string> EvictedRows::WithAccess() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::string> names;
  for (const auto& [name, host] : hosts_) {
    if (host.removal.has_store_access) names.push_back(name);
  }
  return names;
}

std::vector<std::string> EvictedRows::Writing(const Roster& roster) const {
  const std::lock_guard lock(mutex_);
  std::vector<std::string> names;
  for (const auto& [name, host] : hosts_) {
    if (host.has_written && !host.removal.has_store_access && roster.IsEvicted(name))
      names.push_back(name);
  }
  return names;
}

}  // namespace sotto
