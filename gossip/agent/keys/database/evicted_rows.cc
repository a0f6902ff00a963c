#include "gossip/agent/keys/database/evicted_rows.h"

#include <algorithm>
#include <utility>

#include "crypto/sha256.h"

namespace sotto {

void EvictedRows::OnRecord(const ClusterRecord& record) {
  const bool had_access = !WithAccess().empty();
  const MutexLock lock(mutex_);
  std::map<std::string, Host> former = std::exchange(hosts_, {});
  const bool is_first = former.empty();
  for (const auto& [name, seen] : ledger_.evicted_rows()) former.try_emplace(name, Host{{}, seen});
  bool has_changed = false;
  for (const Removal& removal : Removals(record)) {
    const uint64_t digest = ShortDigest(record.LineOf(ClusterRecord::kRemovalKind, removal.name));
    Host& host = hosts_[removal.name];
    if (former[removal.name].seen.removal == digest) {
      host = former[removal.name];
    } else {
      has_changed = !is_first;
    }
    host.removal = removal;
    host.seen.removal = digest;
  }
  if (!had_access && !has_changed) return;
  // Another evicted host may have written these rows while it had access.
  for (auto& [name, host] : hosts_) host.seen.since_ms = 0;
  Store();
}

void EvictedRows::Observe(const KeyRows& rows, const Roster& roster, int64_t now_ms) {
  // A host with access is reported anyway, and it also writes the rows of other evicted hosts.
  if (!WithAccess().empty()) return;
  const MutexLock lock(mutex_);
  for (const KeyMember& row : rows.seen_members()) {
    const auto found = hosts_.find(row.name);
    if (found == hosts_.end()) continue;
    Host& host = found->second;
    if (host.seen.since_ms == 0) host.seen.since_ms = std::max(row.last_seen_ms, now_ms);
    // An older time comes from a restored table, or from a slow clock. Only the latter keeps
    // rising.
    if (row.last_seen_ms != host.row_ms)
      host.advances = row.last_seen_ms > host.row_ms ? host.advances + 1 : 0;
    host.row_ms = row.last_seen_ms;
    if (row.last_seen_ms > host.seen.since_ms || host.advances > 2) host.seen.has_written = true;
  }
  for (auto& [name, host] : hosts_) {
    if (host.seen.since_ms == 0 && rows.LookUpMember(name).has_value()) host.seen.since_ms = now_ms;
    // The row belongs to a later host with the same name.
    if (!IsRevoked(roster.FateOf(name))) host = {host.removal, {host.seen.removal}};
  }
  Store();
}

std::vector<std::string> EvictedRows::Names() const {
  const MutexLock lock(mutex_);
  std::vector<std::string> names;
  names.reserve(hosts_.size());
  for (const auto& [name, host] : hosts_) names.push_back(name);
  return names;
}

void EvictedRows::Store() {
  std::map<std::string, KeyLedger::EvictedRow> stored;
  for (const auto& [name, host] : hosts_) stored[name] = host.seen;
  ledger_.SetEvictedRows(std::move(stored));
}

std::vector<std::string> EvictedRows::WithAccess() const {
  const MutexLock lock(mutex_);
  std::vector<std::string> names;
  for (const auto& [name, host] : hosts_) {
    if (host.removal.has_store_access) names.push_back(name);
  }
  return names;
}

std::vector<std::string> EvictedRows::Writing(const Roster& roster) const {
  const MutexLock lock(mutex_);
  std::vector<std::string> names;
  for (const auto& [name, host] : hosts_) {
    if (host.seen.has_written && !host.removal.has_store_access && IsRevoked(roster.FateOf(name)))
      names.push_back(name);
  }
  return names;
}

}  // namespace sotto
