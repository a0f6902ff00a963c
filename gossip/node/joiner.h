// The addresses through which a node joins: its contacts (seed nodes) and one-time hints.
//
// The protocol decides when to dial them and knows them by ContactId. SyncDriver dials them and
// reports each result here, which completes the pending Join() calls.
// Ownership: refers to the context and the publisher. Threads: the node's strand.
// Errors: see Node::Join and Node::Knock.
#ifndef SOTTO_GOSSIP_NODE_JOINER_H_
#define SOTTO_GOSSIP_NODE_JOINER_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/node/node_internals.h"
#include "gossip/node/one_off_joins.h"
#include "gossip/protocol/action.h"
#include "gossip/protocol/protocol_values.h"
#include "sotto/node.h"
#include "sotto/statement.h"

namespace sotto {

class NodeContext;
class ViewPublisher;

// The result of one outgoing state sync.
struct SyncResult {
  SyncOutcome outcome = SyncOutcome::kUnreachable;
  absl::Status status;    // the reason, unless the outcome is kEqual or kMerged
  bool answered = false;  // `peer` was authenticated
  Source peer;
};

class Joiner {
 public:
  using JoinCallback = std::function<void(absl::StatusOr<int>)>;

  // `options.join` has the contacts that the protocol was created with.
  Joiner(NodeContext& context, ViewPublisher& views, const InternalNodeOptions& options);

  // Calls `done` once, with the number of contacts that answered.
  void Join(const std::vector<std::string>& addresses, std::chrono::milliseconds timeout,
            JoinCallback done);
  // Has the protocol dial the address once.
  KnockAnswer AddHint(std::string_view address);
  void OnSyncFinished(ContactId id, SyncResult result);
  // A member sent the `events` that this node lacks, possibly none. `is_first_round`: this node
  // dialed it before announcing itself. See InternalNodeOptions::on_join_history.
  void OnEventsCompared(const std::vector<StatementRef>& events, bool is_first_round);
  // Ends the pending Join() calls with `status`.
  void Stop(const absl::Status& status);

  // Indexed by ContactId.
  const std::vector<ContactInfo>& contacts() const { return contacts_; }
  static bool IsHint(ContactId id) { return id.index >= kFirstHint; }
  // `id` is a contact, or a hint that is being dialed.
  const std::string& AddressOf(ContactId id) const;

 private:
  struct PendingJoin;

  static constexpr uint32_t kFirstHint = uint32_t{1} << 31;

  // Whether the member that last answered at this contact is alive.
  bool IsJoined(uint32_t contact) const;
  void UpdateJoins(uint32_t contact, const absl::Status& status);
  void FinishJoin(std::shared_ptr<PendingJoin> join, std::string_view failure);

  NodeContext& context_;
  ViewPublisher& views_;
  const std::function<void(const std::vector<UserEvent>&)> on_join_history_;
  const std::function<void(const Hash256&)> on_synced_event_;
  bool has_compared_events_ = false;
  bool has_history_ = false;  // on_join_history_ has got an event
  std::vector<ContactInfo> contacts_;
  std::map<uint32_t, std::string> contact_members_;  // the member that last answered at each
  std::list<std::shared_ptr<PendingJoin>> joins_;
  std::map<uint32_t, std::string> hints_;  // being dialed
  uint32_t next_hint_ = kFirstHint;
  OneOffJoins hint_limits_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_JOINER_H_
