// The LocalKeyring methods that check its invariants.
#include <algorithm>
#include <set>

#include "gossip/agent/keys/key_invariants.h"
#include "gossip/agent/keys/keyring/local_keyring.h"

namespace sotto {

void LocalKeyring::CheckRing() const {
  if (!AreKeyInvariantsObserved()) return;
  // A keyring has neither a key nor a choice of one before it has read a table.
  if (ring_.keys.empty() && ring_.sealing == KeyId()) return;
  CheckKeyInvariant({key_invariants::kSealingKeyHeld, ring_.Find(ring_.sealing) != nullptr, node_});
  std::set<KeyId> ids;
  for (const NodeKey& key : ring_.keys) ids.insert(key.key->id());
  const auto is_newer = [](const NodeKey& a, const NodeKey& b) {
    return a.key->generation() > b.key->generation();
  };
  const bool is_well_formed = ids.size() == ring_.keys.size() && ids.size() <= Keyring::kKeysMax &&
                              std::ranges::is_sorted(ring_.keys, is_newer);
  CheckKeyInvariant({key_invariants::kRingWellFormed, is_well_formed, node_});
}

void LocalKeyring::CheckJudged(const NodeKeys& next) const {
  if (!AreKeyInvariantsObserved()) return;
  CheckKeyInvariant(
      {key_invariants::kNoRollback, next.sealing_generation() >= generation_seen_, node_});
  for (const auto& [generation, id] : removed_) {
    CheckKeyInvariant(
        {key_invariants::kRemovedKeyGone, next.Find(id) == nullptr, node_, ToString(id)});
  }
}

}  // namespace sotto
