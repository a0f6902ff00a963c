// What a node must remember about keys beyond its key table, and shares with members: the orders
// and labels (docs/internals/rotation.md), the marks, the age of the active key, and the lineage.
//
// All but the lineage are stored in the file `key-history`. Times are Unix milliseconds.
// Threads: every method from any thread. Only the constructor and Save block on the disk.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_KEY_LEDGER_H_
#define SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_KEY_LEDGER_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/agent/keys/revocation/key_history.h"
#include "gossip/agent/keys/revocation/key_labels.h"
#include "gossip/agent/keys/revocation/key_marks.h"
#include "gossip/base/mutex.h"
#include "sotto/cluster_record.h"
#include "store/files/node_state.h"

namespace sotto {

// The history in this state directory. It is empty if the file is missing or damaged.
KeyHistory ReadKeyHistory(const std::string& state_dir);

class KeyLedger {
 public:
  // Reads the state directory and checks its files. `state` null: nothing is stored.
  KeyLedger(LocalKeyring* keyring, std::shared_ptr<NodeState> state);

  // ---- orders -----------------------------------------------------------------------------------

  // The evictions that order a key change.
  struct EvictionOrders {
    uint64_t digest = 0;          // as KeyLabels::evictions
    std::set<std::string> lines;  // of the cluster record
  };
  using EvictionOrdersRef = std::shared_ptr<const EvictionOrders>;

  // Returns whether the record orders a new key change.
  bool OnRecord(const ClusterRecord& record);
  // Never null. The pointer changes only if the content does.
  EvictionOrdersRef evictions() const;
  // Every existing key has leaked. The operator agrees to lock out the hosts in `lock_out`.
  absl::Status AddLeak(std::set<std::string> lock_out, int64_t now_ms);
  // That consent, while its order is open.
  std::optional<std::set<std::string>> LockOutConsent() const;
  // From now on, this node rejects every key that misses one of these orders.
  void CloseLeaks(const std::set<LeakId>& leaks);

  // ---- keys -------------------------------------------------------------------------------------

  // What must happen to the key, also to one that this node has never seen. kNone: it is fresh.
  KeyMark Verdict(KeyId id) const;
  // The known keys that have leaked and are not yet destroyed.
  std::set<KeyId> Leaked() const;
  // Whether there is such a key, or an open leak order.
  bool HasLeak() const;
  KeyLabels labels() const;
  // This node has just drawn the key, so it covers all orders.
  void LabelNew(KeyId id);
  // The verified labels of the key table, which holds the keys `ids`.
  void MergeTable(const KeyLabels& labels, std::set<KeyId> ids, int64_t now_ms);
  // For a database with only the Systems row, which holds this key. The key is fresh if the row
  // held another one when this node already knew all orders.
  void NoteRowKey(KeyId id);
  // A member has just handed this key over, and says that it has a mark.
  void MarkExposed(KeyId id);
  // The keyring drops the keys at once. The mark of the key in use, or of a newer one, rises to
  // kLeaked only.
  void Destroy(const std::set<KeyId>& ids);
  KeyMarks marks() const;
  // Makes the keyring drop the destroyed keys. Returns whether it changed since the last call.
  bool ApplyToKeyring();
  // Adds what this node reports about its orders and marks.
  void Describe(KeyClaim* claim) const;

  // ---- the age of the active key ----------------------------------------------------------------

  // Since when the cluster has used `active`, by this host's clock. Members exchange ages and never
  // times, so a wrong clock causes at most one early rotation.
  int64_t ActiveSince(const KeyRow& active, int64_t now_ms);
  // The time that ActiveSince has found for this key, in this process or an earlier one.
  std::optional<int64_t> KnownActiveSince(KeyId id) const;

  // ---- what this node has seen in the database --------------------------------------------------

  // Whether the cluster's key has ever been in the Systems row with the cluster's name.
  bool has_own_row() const { return has_own_row_; }
  void NoteOwnRow() { has_own_row_ = true; }
  // Whether another program used the database when it last had the cluster's keys.
  bool has_other_program() const { return has_other_program_; }
  void SetOtherProgram(bool has_other_program) { has_other_program_ = has_other_program; }

  // The state of SharedRowReports: when each host last reported a shared row.
  std::map<std::string, int64_t> shared_rows() const;
  void SetSharedRows(std::map<std::string, int64_t> reports);

  using EvictedRow = KeyHistory::EvictedRow;
  std::map<std::string, EvictedRow> evicted_rows() const;
  void SetEvictedRows(std::map<std::string, EvictedRow> rows);

  // ---- between members (KeyCourier) -------------------------------------------------------------

  // For a preamble: the labels of the active key and of the newest others.
  std::string ExportLabels() const;
  // Returns whether anything changed.
  bool MergeLabels(std::string_view labels, int64_t now_ms);
  // As LocalKeyring::Take. KEY_RETURNS also means that the key misses a closed leak order.
  absl::Status Take(std::string_view wrapped, std::string_view labels, int64_t now_ms);
  uint64_t Digest() const;
  std::string Export(uint64_t their_digest, int64_t now_ms) const;
  // Skips lines that it cannot use. Returns whether anything changed.
  bool Merge(std::string_view history, int64_t now_ms);

  // ---- on disk ----------------------------------------------------------------------------------

  // Writes whatever changed, including the keyring's generation and lineage. STATE_UNWRITABLE.
  absl::Status Save();
  // STATE_CORRUPT: a state file was damaged or missing. It lasts until OnCaughtUp.
  absl::Status damage() const;
  void NoteDamage(const absl::Status& problem);
  // This node sees every known member. Clears the damage once a member has sent its history. A node
  // that knows no member reports the damage until its next start.
  void OnCaughtUp(bool is_alone = false);
  // Whether the file `key-history` had any content at the start.
  bool had_history() const { return had_history_; }
  // Whether the cluster record was damaged or missing, and has not changed since.
  bool has_lost_record() const;
  // Whether the record of this start differs from the one that the stored labels refer to.
  bool has_lost_evictions() const;
  // Whether an eviction has ordered a key change since the start.
  bool has_new_evictions() const;

 private:
  // What Save writes, and what the node may report once that is on disk.
  struct Unsaved {
    std::string text;
    uint64_t lineage_changes = 0;
    KeyLineage lineage;
    uint64_t leak_digest = 0;
    uint64_t orders_digest = 0;
    size_t stale_keys = 0;
  };

  Unsaved CopyForSave() const;
  void Load();
  void CheckRecordFile();
  void Restore(KeyHistory history);
  KeyHistory HistoryToStore() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  KeyMark VerdictIn(const NodeKeys& ring, KeyId id) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::set<KeyId> KeysFrom(KeyMark verdict, const LocalKeyring::Snapshot& keys) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void DropDestroyed() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool MergeSecrets(const std::vector<std::vector<std::string>>& keys, std::string_view labels,
                    int64_t now_ms) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool Raise(KeyMarks::Entry entry, const NodeKeys& ring) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool CloseMarks() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool MergeAge(KeyId id, int64_t since_ms) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  LocalKeyring* const keyring_;
  const std::shared_ptr<NodeState> state_;
  bool had_history_ = false;  // set by the constructor
  std::atomic<bool> has_own_row_{false}, has_other_program_{false};

  mutable Mutex mutex_ ABSL_ACQUIRED_AFTER(save_mutex_);  // taken before the keyring's
  KeyLabels labels_ ABSL_GUARDED_BY(mutex_);
  EvictionOrdersRef evictions_ ABSL_GUARDED_BY(mutex_) = std::make_shared<EvictionOrders>();
  std::optional<KeyHistory::Consent> consent_ ABSL_GUARDED_BY(mutex_);
  std::optional<KeyHistory::RowKey> row_key_ ABSL_GUARDED_BY(mutex_);
  std::set<KeyId> table_keys_ ABSL_GUARDED_BY(mutex_);
  KeyMarks marks_ ABSL_GUARDED_BY(mutex_);
  std::map<KeyId, int64_t> active_since_ ABSL_GUARDED_BY(mutex_);  // of keys in the ring
  std::optional<KeyId> first_active_ ABSL_GUARDED_BY(mutex_);      // the active key at this start
  std::map<std::string, EvictedRow> evicted_rows_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, int64_t> shared_rows_ ABSL_GUARDED_BY(mutex_);
  bool has_seen_record_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_lost_evictions_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_new_evictions_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_record_ ABSL_GUARDED_BY(mutex_) = false;  // the file `evicted` must exist
  std::string damage_ ABSL_GUARDED_BY(mutex_);
  bool is_damage_stored_ ABSL_GUARDED_BY(mutex_) = true;
  bool has_lost_record_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_merged_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_ring_changed_ ABSL_GUARDED_BY(mutex_) = false;
  uint64_t durable_leak_digest_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t durable_orders_digest_ ABSL_GUARDED_BY(mutex_) = 0;
  size_t durable_stale_ ABSL_GUARDED_BY(mutex_) = 0;

  Mutex save_mutex_;  // held during Save
  std::string on_disk_ ABSL_GUARDED_BY(save_mutex_);
  // As LocalKeyring::lineage_changes counts.
  std::optional<uint64_t> lineage_saved_ ABSL_GUARDED_BY(save_mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_KEY_LEDGER_H_
