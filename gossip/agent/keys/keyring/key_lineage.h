// What a node remembers of the cluster's keys, those that were removed too: their order, which all
// members share whatever their stores count, and of each a secret that opens no frame. Under that a
// newer key may pass to a member that has been away (docs/internals/rotation.md).
//
// A key's number is one more than the highest that its creator knew, and never changes. The higher
// number is the newer key, and the higher id breaks ties, so members converge on one key. An
// imported key, or one that predates this numbering, has kFirstNumber. That implies no order, and
// lasts until a member reports the real number.
// Threads: none; the owner serialises calls.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEYRING_KEY_LINEAGE_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEYRING_KEY_LINEAGE_H_

#include <sys/types.h>

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/kek/kek.h"
#include "sotto/keyring.h"

namespace sotto {

// The secret under which newer keys are handed over. It reveals nothing about `key`.
absl::StatusOr<KekRef> HandOverSecret(const ClusterKey& key);

class KeyLineage {
 public:
  // Only the newest keys are kept. This covers five years of monthly rotation, and fits a preamble.
  static constexpr size_t kKeysMax = 64;
  static constexpr uint64_t kFirstNumber = 1;
  // The highest number allows one rotation per second for 30,000 years.
  static constexpr uint64_t kNumberMax = 1'000'000'000'000;

  struct Rank {
    uint64_t number = 0;
    KeyId id;
    friend auto operator<=>(const Rank&, const Rank&) = default;
  };

  // Adds a key that this node holds. A known key keeps its number.
  absl::Status Add(const ClusterKey& key, uint64_t number);
  // The secret of a key that this node never held. Returns whether there was room for it.
  bool AddSecret(KeyId id, uint64_t number, KekRef secret);
  // Sets the number of a key that still has kFirstNumber. Returns whether it changed.
  bool SetNumber(KeyId id, uint64_t number);
  // Discards the key's secret, so that no key is handed over under it again.
  void Forget(KeyId id) { keys_.erase(id); }

  bool Knows(KeyId id) const { return keys_.contains(id); }
  // The number is 0 for an unknown key.
  Rank RankOf(KeyId id) const;
  // The highest number; 0: there is no key.
  uint64_t highest() const;
  // Newest first.
  std::vector<KeyId> ids() const;
  // Null: the key is not known.
  KekRef SecretOf(KeyId id) const { return NewestOf({&id, 1}); }
  // The secret of the newest of `ids`; null: none is known.
  KekRef NewestOf(std::span<const KeyId> ids) const;
  // Finds a secret by the KEK id in a wrapped key. Returns null if it is unknown.
  KekRef FindSecret(const KekId& id) const;
  // The same keys, numbers and secrets.
  bool operator==(const KeyLineage& other) const;

  // Reads the checksummed file known-keys (0600) in the state directory. A missing or damaged file
  // gives an empty lineage, and other members then supply the numbers.
  // `*problem` receives FILE_MISSING or STATE_CORRUPT.
  static KeyLineage Load(const std::string& folder, absl::Status* problem = nullptr,
                         std::optional<uid_t> also_owner = std::nullopt);
  std::string Format() const;
  static absl::StatusOr<KeyLineage> Parse(const std::string& text);
  // Replaces the file, durable on return. STATE_UNWRITABLE.
  static absl::Status Save(const std::string& folder, const std::string& text);

 private:
  struct Known {
    uint64_t number = 0;
    KekRef secret;
  };

  std::map<KeyId, Known> keys_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEYRING_KEY_LINEAGE_H_
