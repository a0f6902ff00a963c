// The keys of one node: from the table (key_table.h), the Systems row and other members to the ring
// that opens and seals its frames, and what it says of itself.
//
// Whatever the table turns into, the last good ring stays in use. The rules, each with an attack in
// local_keyring_test:
//   - the generation of the sealing key never falls: neither an old backup nor a slow replica takes
//     a node back (KEY_ROLLBACK);
//   - a key that this node has seen REMOVED never returns, from the table or from a member, also
//     after a restart (KEY_RETURNS); what is seen first counts, so that no junk displaces it;
//   - a key that a member hands over is taken only if it is wrapped under a KEK that we hold, and
//     newer than the key that we seal with, by at most kTakenAheadMax generations;
//   - such a key is provisional: while the table can be read it is neither sealed with nor
//     acknowledged nor handed on before it stands there, and goes when it stays away;
//   - on a store of its own the node writes it there itself (TakenKeys) where it is newer by the
//     order that all members share; an older one opens, and never seals;
//   - a new key seals and opens a vector before it is acknowledged.
// Threads: Look blocks on the database and is called from one thread; the rest from any thread, and
// never blocks. Ownership: the table is the caller's, and may come later.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEYRING_LOCAL_KEYRING_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEYRING_LOCAL_KEYRING_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/kek/kek.h"
#include "gossip/agent/keys/keyring/key_claim.h"
#include "gossip/agent/keys/keyring/key_lineage.h"
#include "gossip/base/mutex.h"
#include "sotto/key_courier.h"
#include "sotto/keyring.h"
#include "store/cluster_key.h"
#include "store/tables/key_table.h"

namespace sotto {

struct NodeKey {
  ClusterKeyRef key;
  KeyState state = KeyState::kActive;
  std::string wrapped;       // as it may pass to a member; empty: it lies plain, and never passes
  bool provisional = false;  // handed over by a member, and not seen in the table
  int missed = 0;            // looks since then that did not find it there
  bool automatic = false;    // to be activated once all hold it
  // Of a provisional one that came from a member with another store (passed_key.h):
  bool opens_only = false;  // others seal with it, and this node with a newer one
  bool waits = false;       // … or it would be the next one, were there none already
  uint64_t number = 0;      // its place in the order of all (key_lineage.h); 0: nobody said
};

// What opens and seals this node's frames.
struct NodeKeys {
  std::vector<NodeKey> keys;  // newest first; 1 to Keyring::kKeysMax
  KeyId sealing;
  const NodeKey* Find(KeyId id) const;
  // The sealing key first.
  std::vector<ClusterKeyRef> Keys() const;
  uint64_t sealing_generation() const;
  uint64_t newest() const;  // generation
  // As far as this node can tell: ACTIVE is what it seals with.
  KeyState StateOf(const NodeKey& key) const;
};

// What one look at the table gave.
struct TableRead {
  absl::Status status;        // OK, or what is wrong with table or row, with its code
  bool ring_changed = false;  // give the node the new ring, then acknowledge
  bool external = false;      // the row holds a key that the table does not know: TakeExternal
  KeyRows rows;               // meaningful if the table could be read
  bool read = false;
};

class LocalKeyring {
 public:
  // How far a key from a member may be ahead of the table as it was last read: rotations that a
  // member may sleep through without a database.
  static constexpr uint64_t kTakenAheadMax = 16;

  struct Options {
    std::string cluster, node;
    KeyPolicy policy;
    std::map<uint64_t, KeyId> removed;  // what `removed` gave in a former life
    KeyLineage lineage = {};            // the same of `lineage`
  };

  // `ring`: what the node starts with; may be empty before the first Look.
  LocalKeyring(Options options, NodeKeys ring);

  // Reads the table and decides.
  TableRead Look(KeyTable& table);
  // The same for rows that were read already.
  TableRead Judge(KeyRows rows);
  // Why the table could not be read; a look that failed.
  void NoteTrouble(const absl::Status& status);

  const std::string& cluster() const { return cluster_; }
  NodeKeys ring() const;
  KeyPolicy policy() const;
  // KeyRows::labels of the last read.
  std::string table_labels() const;
  // What a reload brings.
  void SetKeks(KekRingRef keks, bool accept_plain);
  // The highest generation that was sealed with here: durable elsewhere (NodeState).
  uint64_t generation_seen() const;
  // The keys that were seen REMOVED, by generation: durable elsewhere, too.
  std::map<uint64_t, KeyId> removed() const;
  // The order of the keys: durable elsewhere (KeyLineage::Save) where the count has risen.
  KeyLineage lineage() const;
  // The ring and the lineage at one moment.
  struct Snapshot {
    NodeKeys ring;
    KeyLineage lineage;
    std::optional<KeyId> drawn;  // from NoteMade: in the lineage, but not yet in the ring
  };
  Snapshot snapshot() const;
  uint64_t lineage_changes() const;
  // For the operator who restored an old backup on purpose.
  void AcceptRollback();

  // The node decrypts with these keys now. Before the first call, every key counts as installed.
  void NoteInstalled(std::vector<KeyId> ids);
  // The highest generation among the installed keys.
  uint64_t NewestInstalled() const;
  // It names only an installed key, because the members may encrypt with that key at once.
  // Without key_drops, which the caller counts.
  KeyClaim Claim() const;
  // Whether the row of this node is to be written: it says something else, or is a minute old.
  bool NeedsAck(const KeyRows& rows, int64_t now_ms) const;
  KeyMember Ack(int64_t now_ms) const;

  // ---- what passes between members --------------------------------------------------------------

  // The key as it may pass to a certified member that lacks it; empty: it may not.
  std::string Offer(KeyId id) const;
  // A member's offer. KEY_AHEAD, KEY_NOT_IN_STORE, KEY_ROLLBACK, KEY_RETURNS, KEY_RING_FULL,
  // KEY_PLAIN_REFUSED, and the codes of UnwrapKey.
  // `admit` can refuse a key that is new to the ring. It must not call this keyring.
  using Admit = std::function<absl::Status(const ClusterKey&)>;
  absl::Status Take(std::string_view wrapped, const Admit& admit = nullptr);
  // ---- … where hosts have a store each ----------------------------------------------------------

  bool MayPass(KeyId id) const;
  // What this node holds or has removed, of which it keeps a secret; newest first.
  std::vector<KeyId> KnownKeys() const;
  uint64_t NumberOf(KeyId id) const;
  // As Offer, to a member that takes keys whatever its store (passed_key.h).
  std::string OfferTo(KeyId id, const KeyPeer& peer) const;
  // Keys that Take has accepted for this node's own store, which lacks them yet; oldest first.
  std::vector<NodeKey> TakenKeys() const;
  // This key is drawn for the cluster here, and stands in no store yet: it is newer than all that
  // are known. With `lineage` durable before the store has it, a process that ends between leaves
  // no key whose place nobody knows.
  absl::Status NoteMade(const ClusterKey& key);
  // The same for one of TakenKeys(), which others have numbered.
  absl::Status NoteStored(const NodeKey& taken);
  // What others know a key by.
  void NoteNumber(KeyId id, uint64_t number);
  // The highest number of any key here, stored or not.
  uint64_t HighestKnownNumber() const;
  // The secret of an older key, from a member. With it, this node can give the current key to a
  // host that was down before this node joined.
  void InheritSecret(KeyId id, uint64_t number, SecretBytes secret);
  // These keys leave the ring and the lineage and do not return, except the key in use.
  // Returns whether the ring changed.
  bool SetDestroyed(std::set<KeyId> ids);
  // The store could not be written: TakenKeys() stay in the ring for the next attempt.
  void KeepTaken();
  // No key passes under this one any more.
  void ForgetSecretOf(KeyId id);
  // A key that was PREPARED is given up: what was taken behind it may come again as the next one.
  void DropWaiting();
  // A member is still spreading this key. If it only decrypts here because it came without a
  // number, it leaves the ring, so that it can come again with one. Returns whether it left.
  bool DropUnnumbered(KeyId id);

  // A member seals with this key of the ring, so this node does: false if it is not newer, or
  // provisional while the table can be read.
  bool UseNewer(KeyId id);

 private:
  static absl::Status Returns(uint64_t generation, KeyId id);
  static absl::Status Fit(NodeKeys* ring);
  bool IsRemoved(KeyId id) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool MayLeave(const NodeKey& key) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // A hand-over secret of one of the keys that a member knows; null if there is none.
  KekRef SharedSecret(const std::vector<KeyId>& known) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  KekRef FindSecret(const KekId& id) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status TakePassed(std::string_view text, const Admit& admit)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // KEY_RETURNS, KEY_NOT_IN_STORE; or KEY_ID_COLLISION. Sets `*held` where the ring has it.
  absl::Status CheckTaken(const ClusterKey& key, bool* held) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void NoteLineage(const NodeKeys& next) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  uint64_t HighestNumber() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OvertakeProvisional() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  static void OpenOnly(NodeKey* key);
  void NoteRemoved(const KeyRows& rows, uint64_t active) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::StatusOr<NodeKey> OpenRow(const KeyRow& row) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::StatusOr<const KeyRow*> BaseOf(const KeyRows& rows) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::StatusOr<NodeKey> OpenBase(const KeyRow& base, const KeyRows& rows,
                                   absl::Status* damage) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void KeepProvisional(const KeyRows& rows, NodeKeys* next) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status JudgeRows(const KeyRows& rows, NodeKeys* next, std::string* trouble,
                         absl::Status* damage) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status JudgeSystemsRow(const KeyRows& rows, bool* external) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool IsInstalled(const NodeKey& key) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // These check key_invariants.h: after each change of ring_, and on the ring that a table gives.
  void CheckRing() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void CheckJudged(const NodeKeys& next) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::string cluster_, node_;

  mutable Mutex mutex_;
  KeyPolicy policy_ ABSL_GUARDED_BY(mutex_);
  NodeKeys ring_ ABSL_GUARDED_BY(mutex_);
  std::optional<std::vector<KeyId>> installed_ ABSL_GUARDED_BY(mutex_);
  std::string trouble_ ABSL_GUARDED_BY(mutex_);
  std::string table_labels_ ABSL_GUARDED_BY(mutex_);
  uint64_t generation_seen_ ABSL_GUARDED_BY(mutex_) = 0;
  std::map<uint64_t, KeyId> removed_ ABSL_GUARDED_BY(mutex_);
  std::set<KeyId> refused_ ABSL_GUARDED_BY(mutex_);  // taken from members, and not in the table
  std::set<KeyId> destroyed_ ABSL_GUARDED_BY(mutex_);
  // The highest generation in the table when it was last read.
  uint64_t table_newest_ ABSL_GUARDED_BY(mutex_) = 0;
  bool table_counts_ ABSL_GUARDED_BY(mutex_) = false;  // the last look found a table to go by
  KeyLineage lineage_ ABSL_GUARDED_BY(mutex_);
  uint64_t lineage_changes_ ABSL_GUARDED_BY(mutex_) = 0;
  std::optional<KeyId> drawn_ ABSL_GUARDED_BY(mutex_);
};

// Seals and opens a vector with the key. INTERNAL KEY_SELF_TEST.
absl::Status SelfTestKey(const ClusterKey& key);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEYRING_LOCAL_KEYRING_H_
