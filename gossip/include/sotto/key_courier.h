// What a node asks of whoever keeps its keys while they change: which ones it holds, which may pass
// to a member and how, and what it heard of keys that it lacks (docs/internals/rotation.md).
//
// Wrapped keys are texts to the node: what a key-encryption key is, the keeper knows.
// Threads: called on the node's strand, but for Begin and Stop; every method returns at once and
// calls nothing of the node.
// Ownership: shared with the node.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_KEY_COURIER_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_KEY_COURIER_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "sotto/keyring.h"
#include "sotto/log.h"

namespace sotto {

class ClusterRecord;
class Node;
struct ReceivedQuery;

// No claim is longer.
inline constexpr size_t kKeyClaimBytesMax = 640;

struct KeySet {
  std::vector<ClusterKeyRef> keys;  // 1 to Keyring::kKeysMax
  KeyId sealing;                    // one of them
};

// What the other end of a stream has said of its keys.
struct KeyPeer {
  std::optional<KeyId> sealing;
  // Those of which it keeps a secret, removed ones too: a newer key may pass to it under one of
  // these, whatever store it has. Empty: it goes by its database.
  std::vector<KeyId> known;
};

class KeyCourier {
 public:
  virtual ~KeyCourier() = default;

  // The node runs, and takes calls until Stop returns. `log`: the node's own, for any thread. Both
  // come from who starts and destroys it.
  virtual void Begin(Node* /*node*/, const LogSink& /*log*/) {}
  virtual void Stop() {}

  // What the node is to hold now.
  virtual KeySet Keys() = 0;
  // Whether the key may pass to some member that lacks it.
  virtual bool MayPass(KeyId id) = 0;
  // The key as it may pass to a certified member that lacks it; empty: it may not. Nor does one of
  // more than kPreambleOfferBytesMax.
  virtual std::string OfferTo(KeyId id, const KeyPeer& peer) = 0;
  // What a certified member handed over, with the labels of its preamble. OK: Keys() has it now.
  virtual absl::Status TakeLabelled(std::string_view wrapped, std::string_view labels) = 0;
  // A member seals with this key, which we hold and whose generation is higher than that of our own
  // sealing key. True: Keys() seals with it now.
  virtual bool UseNewer(KeyId id) = 0;
  // Somebody seals with a key that we lack; told at most once a second. True: the node is to open a
  // stream to some member, over which the key may come.
  virtual bool OnUnknownKey(KeyId id) = 0;
  // A member asks what we hold, and knows of this generation (0: it does not say). As above.
  virtual bool OnKeysAsked(uint64_t generation) = 0;

  // ---- where hosts have a store each (docs/internals/rotation.md) -------------------------------

  // What this node says of itself as KeyPeer::known; at most kPreambleKnownKeysMax.
  virtual std::vector<KeyId> KnownKeys() { return {}; }
  // The key's place in the order that all members share; 0: not known.
  virtual uint64_t NumberOf(KeyId /*id*/) { return 0; }
  // A certified member seals with this key, and knows it by that number.
  virtual void OnNumber(KeyId /*id*/, uint64_t /*number*/) {}
  // A member tells that it holds this key, which others may lack. True: as OnUnknownKey.
  virtual bool OnKeyTold(KeyId /*id*/, std::string_view /*member*/) { return false; }
  // A member says that an operator has removed this key: it is to open nothing here either.
  virtual void OnKeyRemoved(KeyId /*id*/, std::string_view /*member*/) {}

  // ---- the cluster record and the key history ---------------------------------------------------

  // The cluster record: before the first stream, and after each change before any key passes.
  virtual void OnRecord(const ClusterRecord& /*record*/) {}
  // Whether outsiders may know the key. A member that is handed such a key hears so with it.
  virtual bool IsExposed(KeyId /*id*/) { return false; }
  virtual void OnExposed(KeyId /*id*/) {}
  // For the preamble: which evictions and leaks each key was made after. At most 512 bytes.
  virtual std::string Labels() { return {}; }
  // The labels of a peer that has shown only its certificate. The courier authenticates them.
  virtual void OnLabels(std::string_view /*labels*/) {}
  // A hash of the key history. 0: this courier keeps none, and the next two are not called.
  virtual uint64_t HistoryDigest() { return 0; }
  // The history for a member whose own has `digest`. It travels encrypted under the cluster key.
  virtual std::string HistoryFor(uint64_t /*digest*/) { return {}; }
  // The history of a member that has proved that it holds a key of the ring.
  virtual void MergeHistory(std::string_view /*history*/) {}
  // Replaces MergeHistory if that member is not in a limited group.
  virtual void MergeUnlimitedHistory(std::string_view history) { MergeHistory(history); }
  // Called for each `_sotto/keys` query after the calls above for its words. True: the courier
  // answers by Node::Answer later, and Claim is not called.
  virtual bool AnswersLater(const ReceivedQuery& /*query*/) { return false; }

  // The answer, at most kKeyClaimBytesMax. `sealing`: what the node really seals with, at times a
  // moment behind Keys(). `key_drops`: frames dropped for a key reason so far.
  virtual std::string Claim(KeyId sealing, uint64_t key_drops) = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_KEY_COURIER_H_
