// Notices that a database server was restored to a time before `sotto evict --access-removed`.
//
// Such a restore can bring the evicted host's login back. Each confirmation gets a marker row with
// a random nonce, which every node remembers. The confirmation is lost if the nonce disappears or
// changes. It stays lost until the operator signs a new one (decision 0056).
// Threads: every method from any thread. No lock is held while the database or the disk works.
// Errors: as sql.h, unless a method names others.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_ACCESS_REMOVALS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_ACCESS_REMOVALS_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/agent/keys/scheduling/key_thread_role.h"
#include "gossip/base/mutex.h"
#include "sotto/cluster_record.h"
#include "store/tables/key_rows.h"

namespace sotto {

class AccessRemovals {
 public:
  // Reads the state file. With an empty `state_dir`, nothing is stored.
  AccessRemovals(std::string cluster, std::string state_dir);

  void OnRecord(const ClusterRecord& record);

  // Compares the markers, and remembers new ones. Only the reconciler's read may call it.
  absl::Status Observe(SqlTransaction& transaction, const KeyRows& rows);
  // Whether the last Observe found a marker that Update must write.
  bool needs_update() const { return needs_update_; }
  // Compares the markers, and writes those that are missing. It needs the key table's lock.
  absl::Status Update(SqlTransaction& transaction, const KeyRows& rows);
  // Compares the markers in a short transaction of its own. A failed read changes nothing.
  void Probe(Database& database);

  // The hosts whose confirmation is lost, sorted.
  std::vector<std::string> Lost() const;
  // STORE_EXPOSED if there is such a host. No key may be written to the database then.
  absl::Status CheckNoneLost() const;

  // Lines for the key history that members exchange. Merge returns whether it learned of a loss.
  std::string Export() const;
  bool Merge(std::string_view history);
  // The state file for a joining host. Empty if no confirmation is lost.
  std::string EncodeLost() const;

  // Writes the state file if it changed. STATE_UNWRITABLE.
  absl::Status Save() ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);

 private:
  struct Confirmation {
    std::string host;
    uint64_t nonce = 0;  // 0: this node has not seen the marker
    bool is_lost = false;
    friend bool operator==(const Confirmation&, const Confirmation&) = default;
  };
  using Confirmations = std::map<uint64_t, Confirmation>;  // by a hash of the host and its order

  static std::string Encode(const Confirmations& confirmations);
  Confirmations Copy() const;
  bool IsSettled(const std::string& stamp, const Confirmations& known) const;
  // Returns the confirmations whose marker must be written.
  absl::StatusOr<Confirmations> Compare(SqlTransaction& transaction, bool remembers);

  const std::string cluster_, state_dir_;
  std::string on_disk_ ABSL_GUARDED_BY(kKeyThread);
  std::atomic<bool> needs_update_{false};

  mutable Mutex mutex_;
  Confirmations confirmations_ ABSL_GUARDED_BY(mutex_);
  // Both sides when they last agreed. They let an idle node read one row instead of all markers.
  Confirmations settled_ ABSL_GUARDED_BY(mutex_);
  std::string settled_stamp_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_ACCESS_REMOVALS_H_
