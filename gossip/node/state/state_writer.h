// Applies the application's updates to this member's document.
//
// Copying, validating and persisting happen on the caller's thread, without the node lock. A fast
// writer or a slow disk therefore cannot delay the protocol.
// Ownership: refers to the context. Threads: any, without the node lock.
// Errors: see Node::UpdateState.
#ifndef SOTTO_GOSSIP_NODE_STATE_STATE_WRITER_H_
#define SOTTO_GOSSIP_NODE_STATE_STATE_WRITER_H_

#include <cstdint>
#include <functional>
#include <mutex>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/state_update.h"

namespace sotto {

class NodeContext;
struct Standing;

// FAILED_PRECONDITION NODE_NOT_READY if the update adds something that no member would see.
absl::Status CheckNotLeft(const StateUpdate& update, const Standing& standing);
// Whether `entries` has an instance with the id and the name of `service`.
bool HasInstance(const StateEntries& entries, const Service& service);

class StateWriter {
 public:
  // `persist` may be null.
  StateWriter(NodeContext& context, std::function<absl::Status(const StateEntries&)> persist);

  absl::StatusOr<uint64_t> Update(const StateUpdate& update);
  absl::Status SetVipCandidates(const StateEntries& candidates);

 private:
  StateDocument Current() const;
  absl::StatusOr<uint64_t> Commit(const StateUpdate& update);
  // The caller holds commit_mutex_.
  absl::StatusOr<uint64_t> Publish(const StateDocument& current, StateEntries entries);
  absl::StatusOr<uint64_t> PersistAndCommit(StateUpdate update);

  NodeContext& context_;
  const std::function<absl::Status(const StateEntries&)> persist_;
  // Held while keys are persisted. Changes of services do not take it, so a hung disk does not
  // keep a failed instance in service.
  std::mutex persist_mutex_;
  std::mutex commit_mutex_;  // taken after persist_mutex_, and before the node lock
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STATE_STATE_WRITER_H_
