// Notices an evicted host that still writes its row in a shared ClusterMembers table.
//
// The ledger keeps the findings across restarts. A host that only reads leaves no trace.
// Threads: every method from any thread.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_EVICTED_ROWS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_EVICTED_ROWS_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "crypto/pki/removal.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/base/mutex.h"
#include "store/tables/key_rows.h"

namespace sotto {

class EvictedRows {
 public:
  // The ledger is borrowed.
  explicit EvictedRows(KeyLedger* ledger) : ledger_(*ledger) {}

  // A changed removal, as from `sotto evict --access-removed`, clears what was seen of that host.
  void OnRecord(const ClusterRecord& record);
  void Observe(const KeyRows& rows, const Roster& roster, int64_t now_ms);
  // The hosts whose rows Observe needs, sorted.
  std::vector<std::string> Names() const;

  // The evicted hosts whose access no operator has removed yet.
  std::vector<std::string> WithAccess() const;
  // The other evicted hosts that have used the database. A later host of the same name is excluded.
  std::vector<std::string> Writing(const Roster& roster) const;

 private:
  struct Host {
    Removal removal;
    KeyLedger::EvictedRow seen;
    int64_t row_ms = 0;  // the row's time at the last read
    int advances = 0;    // how often in a row that time has risen
  };

  void Store() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  KeyLedger& ledger_;
  mutable Mutex mutex_;
  std::map<std::string, Host> hosts_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_EVICTED_ROWS_H_
