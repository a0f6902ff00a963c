// What a node must remember about keys beyond its key table, and shares with members: the marks on
// keys, the age of the active key, and the lineage (decision 0028).
//
// When a node learns of an eviction that orders a key change, it marks every key that it holds as
// exposed. Members exchange the record before any key, so a key that the evicted host ever had is
// marked by the first honest node that holds it, and by every later holder that lacked the record.
//
// The marks and ages are stored in the file `key-history`. Times are Unix milliseconds.
// Threads: every method from any thread. Only the constructor and Save block on the disk.
#ifndef SOTTO_STORE_KEYS_KEY_LEDGER_H_
#define SOTTO_STORE_KEYS_KEY_LEDGER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "crypto/pki/cluster_record.h"
#include "store/files/node_state.h"
#include "store/keys/key_agent.h"
#include "store/keys/key_marks.h"

namespace sotto {

class KeyLedger {
 public:
  // Reads the state directory and checks its files. `state` null: nothing is stored.
  KeyLedger(KeyAgent* agent, std::shared_ptr<NodeState> state);

  // ---- marks ------------------------------------------------------------------------------------

  // Returns whether the record orders a new key change.
  bool OnRecord(const ClusterRecord& record);
  // A member has just handed this key over, and says that it has a mark.
  void MarkExposed(KeyId id);
  // Marks every key that this node knows as leaked. Until FinishLeak, it also marks the
  // keys that members have used without this node, as on the other side of a partition, and the
  // older keys that members hand over.
  void MarkAllLeaked();
  // Returns false while a leaked key is not yet destroyed. Otherwise stops marking further keys.
  bool FinishLeak();
  // A peer says that it encrypts with this key. Call it before this node takes the key. The claim
  // counts once this node holds the key or a member's history lists it.
  void NoteUsed(KeyId id);
  // The agent drops the keys at once. The mark of the key in use, or of a newer one, rises to
  // kLeaked only.
  void Destroy(const std::set<KeyId>& ids);
  KeyMarks marks() const;
  // Makes the agent drop the destroyed keys. Returns whether its ring changed since the last call.
  bool ApplyToAgent();
  // Adds what this node reports about its marks.
  void Describe(KeyClaim* claim) const;

  // ---- the age of the active key ----------------------------------------------------------------

  // Since when the cluster has used `active`, by this host's clock. Members exchange ages and never
  // times, so a wrong clock causes at most one early rotation.
  int64_t ActiveSince(const KeyRow& active, int64_t now_ms);

  // ---- between members (KeyCourier) -------------------------------------------------------------

  uint64_t Digest() const;
  std::string Export(uint64_t their_digest, int64_t now_ms) const;
  // Skips lines that it cannot use. Returns whether anything changed.
  bool Merge(std::string_view history, int64_t now_ms);

  // ---- on disk ----------------------------------------------------------------------------------

  // Writes whatever changed, including the agent's generation and lineage. STATE_UNWRITABLE.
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

 private:
  // The key changes that were ordered when the marks were last brought up to date.
  struct Orders {
    size_t count = 0;
    uint64_t digest = 0;
  };

  void Load();
  void CheckRecordFile();
  void ParseStored(const std::string& line);
  std::string Format() const;
  // These four need mutex_.
  bool MarkLateKeys(const NodeKeys& ring);
  bool Raise(KeyMarks::Entry entry, const NodeKeys& ring);
  bool CloseMarks();
  bool MergeAge(KeyId id, int64_t since_ms);

  KeyAgent* const agent_;
  const std::shared_ptr<NodeState> state_;
  bool had_history_ = false;  // set by the constructor

  mutable std::mutex mutex_;  // guards what follows; taken before the agent's
  KeyMarks marks_;
  std::map<KeyId, int64_t> active_since_;  // of keys in the ring
  std::optional<KeyId> first_active_;      // the active key at this start
  std::optional<Orders> stored_orders_;    // nothing: this node is new to the cluster
  std::optional<std::set<std::string>> orders_;
  bool has_record_ = false;  // the file `evicted` must exist
  std::string damage_;
  bool is_damage_stored_ = true;
  bool has_lost_record_ = false;
  bool has_merged_ = false;
  bool is_collecting_leaks_ = false;  // from MarkAllLeaked to FinishLeak
  std::set<KeyId> used_elsewhere_;    // from NoteUsed
  bool has_ring_changed_ = false;
  uint64_t durable_leak_digest_ = 0;
  size_t durable_stale_ = 0;

  std::mutex save_mutex_;  // held during Save; guards what follows
  std::string on_disk_;
  std::optional<uint64_t> lineage_saved_;  // as KeyAgent::lineage_changes counts
};

}  // namespace sotto

#endif  // SOTTO_STORE_KEYS_KEY_LEDGER_H_
