// Acts on the "-FINGERPRINT" words of `_sotto/keys` queries, where hosts have a store each.
//
// Release de741cc reports every `sotto keys remove` this way. This version also uses it to abandon
// a key that was only prepared. The word counts for a minute and is not stored.
// Threads: the On methods from any thread, without blocking; Apply from the reconciler.
#ifndef SOTTO_CMD_AGENT_KEYS_LEGACY_KEY_REMOVALS_H_
#define SOTTO_CMD_AGENT_KEYS_LEGACY_KEY_REMOVALS_H_

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "cmd/agent/keys/key_context.h"

namespace sotto {

class KeyRemovals {
 public:
  explicit KeyRemovals(KeyContext* context) : context_(*context) {}

  // The first member that announces a key is taken as its maker.
  void OnAnnounced(KeyId id, std::string_view member);
  void OnRemoved(KeyId id, std::string_view member);
  // Changes `rows` to match. `in_use`: a key that members already encrypt with. Returns whether the
  // keyring's ring may have changed.
  bool Apply(std::optional<KeyId> in_use, KeyRows* rows, KeyTable& table);

 private:
  struct Removal {
    int64_t until_ms = 0;
    std::string by;
    bool is_by_maker = false;
    bool is_maker_known = false;
    bool is_abandoned = false;
  };
  // Returns whether the key is gone.
  bool ApplyTo(KeyRow* row, Removal* removal, bool is_in_use, KeyTable& table);

  KeyContext& context_;
  std::mutex mutex_;  // guards what follows
  std::map<KeyId, std::string> makers_;
  std::map<KeyId, Removal> removals_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_KEYS_LEGACY_KEY_REMOVALS_H_
