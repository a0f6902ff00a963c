// Owns an agent's key material: the key keeper, the key cache and the key-encryption keys (KEKs).
//
// Threads: ReadKeks and ApplyKeks one call at a time; the rest from any thread.
// Ownership: it must outlive the node that uses the keeper's courier.
#ifndef SOTTO_CMD_AGENT_KEYS_KEY_NOTES_H_
#define SOTTO_CMD_AGENT_KEYS_KEY_NOTES_H_

#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/agent/health_note.h"
#include "cmd/agent/keys/key_startup.h"
#include "store/files/kek_source.h"

namespace sotto {

// What is wrong with the keys. `unmet` gets the unmet intents, each of which is also a note.
std::vector<HealthNote> KeyNotes(const KeyContext& context, const KeyReport& report,
                                 const NodeView& view, std::vector<Unmet>* unmet);

class KeyService {
 public:
  // Blocks on the disk and the database. It also raises the boot number in `start.state`.
  // Codes of KekLoader, ReadFirstKeys and RecordStart.
  static absl::StatusOr<std::unique_ptr<KeyService>> Open(const KeyStartup& start);

  const std::shared_ptr<KeyKeeper>& keeper() const { return keeper_; }
  bool started_from_cache() const { return started_from_cache_; }

  // The KEKs that `config` names; null for none. It changes nothing that runs.
  absl::StatusOr<KekRingRef> ReadKeks(const AgentConfig& config);
  void ApplyKeks(const AgentConfig& config, const KekRingRef& keks);

  std::vector<HealthNote> Notes(const KeyReport& report, const NodeView& view,
                                std::vector<Unmet>* unmet) const {
    return KeyNotes(keeper_->reconciler().context(), report, view, unmet);
  }

 private:
  KeyService() = default;

  KekLoader kek_loader_;
  bool started_from_cache_ = false;
  std::unique_ptr<KeyCacheKeeper> cache_;  // may be null
  std::shared_ptr<KeyKeeper> keeper_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_KEYS_KEY_NOTES_H_
