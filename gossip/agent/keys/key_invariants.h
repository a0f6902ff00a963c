// The invariants that the key code checks while it runs.
//
// A damaged database or a lying member could break some of them, so they must not end a process.
// They are evaluated only while an observer is installed, and only tests install one. The agent
// simulation fails on a violation, and on an invariant that no seed reaches.
// Threads: any. The observer is called on the thread of the check, possibly under a lock.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEY_INVARIANTS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEY_INVARIANTS_H_

#include <array>
#include <functional>
#include <string_view>

namespace sotto {
namespace key_invariants {

inline constexpr std::string_view kStepOrder = "a step passes its points in order";
inline constexpr std::string_view kOneActiveKey = "at most one key in the table is active";
inline constexpr std::string_view kSealingKeyHeld = "the ring holds the key that encrypts";
inline constexpr std::string_view kRingWellFormed = "the ring has each key once, newest first";
inline constexpr std::string_view kNoRollback = "the table never lowers the generation in use";
inline constexpr std::string_view kRemovedKeyGone = "a removed key never comes back";
inline constexpr std::string_view kDestroyedKeyGone = "a destroyed key never comes back";
inline constexpr std::string_view kGenerationSaved = "a generation is on disk before the switch";

inline constexpr std::array kAll = {kStepOrder,        kOneActiveKey,   kSealingKeyHeld,
                                    kRingWellFormed,   kNoRollback,     kRemovedKeyGone,
                                    kDestroyedKeyGone, kGenerationSaved};

}  // namespace key_invariants

// One evaluation of an invariant.
struct KeyInvariantCheck {
  std::string_view invariant;  // one of key_invariants::kAll
  bool holds = false;
  std::string_view node;
  std::string_view details = {};
};

using KeyInvariantObserver = std::function<void(const KeyInvariantCheck&)>;
// For the whole process. The observer is borrowed until the next call. Null removes it.
void SetKeyInvariantObserver(const KeyInvariantObserver* observer);

// A function that checks invariants returns at once if this is false.
bool AreKeyInvariantsObserved();
void CheckKeyInvariant(const KeyInvariantCheck& check);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEY_INVARIANTS_H_
