// The extension that replicates one signed document per member (decision 0034). It routes each
// input to the parts below, and starts the syncs.
//
//   OwnDocument      versions and signs this member's document
//   DocumentStore    holds all documents, their visibility and their digest
//   StateGossip      sends heads and deltas
//   StateReceiver    checks what arrives, and remembers what is missing
//   RepairSchedule   decides when differing digests need a sync; state_sync.h has its messages
//   StateReadiness   decides when a starting node may answer
//
// Ownership: Protocol owns it. Threads: none. Errors: bad input is counted and ignored.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATE_STATE_REPLICATOR_H_
#define SOTTO_GOSSIP_PROTOCOL_STATE_STATE_REPLICATOR_H_

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/base/rate_limit.h"
#include "gossip/protocol/extension.h"
#include "gossip/protocol/state/document_store.h"
#include "gossip/protocol/state/own_document.h"
#include "gossip/protocol/state/repair_schedule.h"
#include "gossip/protocol/state/state_gossip.h"
#include "gossip/protocol/state/state_readiness.h"
#include "gossip/protocol/state/state_receiver.h"
#include "gossip/protocol/state/state_sync.h"
#include "gossip/protocol/state/state_values.h"

namespace sotto {

class StateReplicator : public Extension {
 public:
  explicit StateReplicator(const ExtensionHost& host);

  // The extension ignores all input until this call.
  void Enable(StateHasher hasher, StateEntries initial, std::vector<std::string> expected,
              bool was_only_member);
  OwnDocument& own() { return own_; }
  void OnContactAdded();
  void OnRulesChanged() { store_.OnRulesChanged(); }
  StateExchange Answer(const Source& from, const StateExchange& request);
  std::optional<StateExchange> Continue(const Source& from, const StateExchange& answer);

  bool OnStatement(const StatementRef& statement, const MemberEntry* source) override;
  bool OnSigned(const StatementRef& statement) override;
  bool OnMessage(const MemberEntry& from, const Message& message) override;
  void OnMemberChanged(std::string_view name, const MemberEntry* member) override;
  void OnTimer(uint32_t timer) override;
  void AddDigest(Ack& ack) const override;
  void OnAck(const MemberEntry& from, const Ack& ack) override;
  void OnSyncFinished(SyncReason reason, SyncOutcome outcome) override;
  void OnUntrusted(std::span<const Hash256> certificates) override;

 private:
  struct RunningSync {
    StateSyncClient client;
    uint32_t member = 0;
    bool is_repair = false;  // and not the fetch of one document
    bool learned = false;
  };

  bool IsEnabled() const { return hasher_ != nullptr; }
  // Whether a starting node must not take this node's documents as complete.
  bool MayLackDocuments() const;
  void OnDocumentReturned(const MemberEntry& owner);
  // Answers a member that has sent this process one of its own heads.
  void SendOwnHead(const MemberEntry& to);
  const MemberEntry* TakeFetchPeer();
  // Whether a sync with the member may bring documents that this node lacks.
  bool IsUsefulPeer(const MemberEntry& member) const;
  // True if any document was new.
  bool TakeDocuments(const Source& from, const StateExchange& message);
  // Runs after every input: updates the readiness and arms the next sync.
  void Settle();
  void StartSync();

  ExtensionHost host_;
  StateHasher hasher_;
  OwnDocument own_;
  DocumentStore store_;
  StateGossip gossip_;
  StateReceiver receiver_;
  RepairSchedule repair_;
  StateReadiness readiness_;
  std::optional<RunningSync> sync_;
  bool needs_fallback_ = false;  // the last repair, or the last sync of a starting node, failed
  TokenBucket sync_starts_;
  std::optional<StateRevision> own_revision_;  // the last one signed
  TokenBucket head_replies_;
  std::optional<uint32_t> returned_owner_;  // to sync with next
  Instant urgent_until_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_STATE_REPLICATOR_H_
