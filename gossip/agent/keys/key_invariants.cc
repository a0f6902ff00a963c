#include "gossip/agent/keys/key_invariants.h"

#include <atomic>

namespace sotto {
namespace {

std::atomic<const KeyInvariantObserver*> key_invariant_observer{nullptr};

}  // namespace

void SetKeyInvariantObserver(const KeyInvariantObserver* observer) {
  key_invariant_observer = observer;
}

bool AreKeyInvariantsObserved() { return key_invariant_observer != nullptr; }

void CheckKeyInvariant(const KeyInvariantCheck& check) {
  if (const KeyInvariantObserver* observer = key_invariant_observer) (*observer)(check);
}

}  // namespace sotto
