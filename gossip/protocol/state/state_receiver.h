// Turns received heads, deltas and documents into stored documents, and gossips those on.
//
// Nothing is stored or relayed until its hash matches a signed head. A head waits here if its
// document is missing or its process is not known yet.
// Ownership: it refers to the other parts. Threads: none.
// Errors: content that does not match its head is counted and dropped.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATE_STATE_RECEIVER_H_
#define SOTTO_GOSSIP_PROTOCOL_STATE_STATE_RECEIVER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "gossip/protocol/extension.h"
#include "gossip/protocol/state/document_store.h"
#include "gossip/protocol/state/state_common.h"
#include "gossip/protocol/state/state_gossip.h"
#include "gossip/protocol/state/state_values.h"

namespace sotto {

class StateReceiver {
 public:
  static constexpr size_t kWaitingMax = 256;

  StateReceiver(ExtensionHost& host, const StateHasher& hasher, DocumentStore& store,
                StateGossip& gossip)
      : host_(host), hasher_(hasher), store_(store), gossip_(gossip) {}

  // `sender` may be null.
  void OnHead(const StatementRef& head, const MemberEntry* sender);
  void OnDelta(const MemberEntry& sender, const StateDelta& delta);
  // True if the document was stored.
  bool OnDocument(const Source& from, const EncodedDocument& document, bool relay);
  void OnMemberChanged(std::string_view name, const MemberEntry* member);
  void DropSignedBy(std::span<const Hash256> certificates);

  bool NeedsFetch() const;
  // The member to ask for a missing document: the sender of its head, then the owner. May be null.
  const MemberEntry* TakeFetch();

 private:
  struct Waiting {
    StatementRef head;
    std::optional<StateDelta> delta;
    std::string sender;  // of `delta`, or else of `head`; empty if only the owner is left to ask
    uint64_t order = 0;
    bool can_fetch = false;
  };
  using WaitingMap = std::map<std::string, Waiting, std::less<>>;

  // Stores or drops the waiting head of this member, if that is possible now.
  void Advance(std::string_view name);
  // The document of the waiting head, or null.
  StateEntriesRef Reconstruct(Waiting& waiting);
  void Accept(StateRevision revision, bool relay);
  void TellOwnerItIsBehind(std::string_view name);

  ExtensionHost& host_;
  const StateHasher& hasher_;
  DocumentStore& store_;
  StateGossip& gossip_;
  WaitingMap waiting_;
  uint64_t next_order_ = 0;
  std::map<std::string, Instant, std::less<>> ignored_until_;  // senders of wrong deltas
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_STATE_RECEIVER_H_
