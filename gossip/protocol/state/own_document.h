// This member's document: its version, and when a new head is signed.
//
// A write takes effect locally at once. Signing is rate limited, so one head can cover many writes.
// Ownership: it refers to the host and the hasher. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATE_OWN_DOCUMENT_H_
#define SOTTO_GOSSIP_PROTOCOL_STATE_OWN_DOCUMENT_H_

#include <cstdint>
#include <deque>
#include <optional>

#include "gossip/base/rate_limit.h"
#include "gossip/protocol/extension.h"
#include "gossip/protocol/state/delta.h"
#include "gossip/protocol/state/state_common.h"
#include "gossip/protocol/state/state_values.h"

namespace sotto {

class OwnDocument {
 public:
  OwnDocument(ExtensionHost& host, const StateHasher& hasher) : host_(host), hasher_(hasher) {}

  const StateDocument& document() const { return document_; }
  void Set(StateEntriesRef entries);
  void SetRule(std::optional<GroupRule> rule);
  // This node has announced itself, changed its Alive or left.
  void OnSelfChanged();
  // Continues above the version that an earlier process signed under this name. A process without
  // a document signs an empty one, which replaces the earlier document.
  void OnOwnHead(const StateHead& head);
  // Signs the newest version now, or arms the timer for it. It retries until OnSigned.
  void Sign();
  // Returns nothing if a newer version is being signed.
  std::optional<StateRevision> OnSigned(const StatementRef& head);
  // Whether `head` covers the last write.
  bool IsCurrent(const Statement& head) const { return head.state->version == document_.version; }

 private:
  // The keys that changed after version `base`, up to the next signed version.
  struct Step {
    uint64_t base = 0;
    StateKeys keys;
  };

  void RaiseVersion(uint64_t above);
  void Publish();
  std::optional<StateDelta> DeltaFor(const Statement& head, const StateEntries& entries) const;

  ExtensionHost& host_;
  const StateHasher& hasher_;
  StateDocument document_;
  uint64_t signing_version_ = 0;
  StateEntriesRef signing_entries_;
  Instant retry_at_;
  StatementRef signed_head_;
  StateEntriesRef signed_entries_;
  std::deque<Step> steps_;  // the newest first
  TokenBucket signatures_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_OWN_DOCUMENT_H_
