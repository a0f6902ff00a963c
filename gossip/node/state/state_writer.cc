#include "gossip/node/state/state_writer.h"

#include <memory>
#include <string>
#include <utility>

#include "gossip/base/status_macros.h"
#include "gossip/node/node_context.h"
#include "gossip/state/vip_candidates.h"
#include "sotto/coded_error.h"
#include "sotto/service.h"

namespace sotto {
namespace {

// An instance from before a rule change may still be updated, so a drain of all instances works.
absl::Status CheckNewOffers(const NodeContext& context, const StateDocument& current,
                            const StateUpdate& update) {
  if (!current.rule) return absl::OkStatus();
  for (const Service& service : update.offer) {
    if (HasInstance(*current.entries, service)) continue;
    const std::lock_guard turn(context.lock());
    SOTTO_RETURN_IF_ERROR(context.CheckOwnRule(Permission::kService, service.name));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckNotLeft(const StateUpdate& update, const Standing& standing) {
  const bool adds = !update.set.empty() || !update.offer.empty();
  if (!adds || (!standing.leaving && !standing.left)) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kNodeNotReady,
      "this node is leaving or has left the cluster, so it cannot publish state or services");
}

bool HasInstance(const StateEntries& entries, const Service& service) {
  const std::string& id = service.id.empty() ? service.name : service.id;
  const auto held = entries.find(ServiceKey(id));
  if (held == entries.end()) return false;
  const auto before = DecodeServiceRecord(id, held->second);
  return before && before->name == service.name;
}

StateWriter::StateWriter(NodeContext& context,
                         std::function<absl::Status(const StateEntries&)> persist)
    : context_(context), persist_(std::move(persist)) {}

absl::StatusOr<uint64_t> StateWriter::Update(const StateUpdate& update) {
  {
    const std::lock_guard turn(context_.lock());
    SOTTO_RETURN_IF_ERROR(CheckNotLeft(update, context_.protocol().standing()));
  }
  const bool changes_keys = !update.set.empty() || !update.unset.empty();
  return persist_ && changes_keys ? PersistAndCommit(update) : Commit(update);
}

absl::Status StateWriter::SetVipCandidates(const StateEntries& candidates) {
  const std::lock_guard lock(commit_mutex_);
  const StateDocument current = Current();
  SOTTO_ASSIGN_OR_RETURN(StateEntries entries, WithVipCandidates(*current.entries, candidates));
  return Publish(current, std::move(entries)).status();
}

StateDocument StateWriter::Current() const {
  const std::lock_guard turn(context_.lock());
  StateDocument document = context_.protocol().own_state();
  if (!document.entries) document.entries = std::make_shared<const StateEntries>();
  return document;
}

absl::StatusOr<uint64_t> StateWriter::Commit(const StateUpdate& update) {
  const std::lock_guard lock(commit_mutex_);
  const StateDocument current = Current();
  SOTTO_RETURN_IF_ERROR(CheckStateVersion(update, current.version));
  SOTTO_ASSIGN_OR_RETURN(StateEntries entries, ApplyStateUpdate(*current.entries, update));
  SOTTO_RETURN_IF_ERROR(CheckNewOffers(context_, current, update));
  return Publish(current, std::move(entries));
}

absl::StatusOr<uint64_t> StateWriter::Publish(const StateDocument& current, StateEntries entries) {
  if (entries == *current.entries) return current.version;
  auto shared = std::make_shared<const StateEntries>(std::move(entries));
  const std::lock_guard turn(context_.lock());
  if (context_.stopped()) return absl::CancelledError("the node has stopped");
  context_.protocol().SetState(SteadyNow(), std::move(shared));
  context_.RunActions();
  return context_.protocol().own_state().version;
}

absl::StatusOr<uint64_t> StateWriter::PersistAndCommit(StateUpdate update) {
  const std::lock_guard lock(persist_mutex_);
  const StateDocument current = Current();
  SOTTO_RETURN_IF_ERROR(CheckStateVersion(update, current.version));
  SOTTO_ASSIGN_OR_RETURN(const StateEntries entries, ApplyStateUpdate(*current.entries, update));
  SOTTO_RETURN_IF_ERROR(CheckNewOffers(context_, current, update));
  const StateEntries keys = SelectStateKeys(entries);
  const StateEntries previous_keys = SelectStateKeys(*current.entries);
  const bool is_changed = keys != previous_keys;
  if (is_changed) SOTTO_RETURN_IF_ERROR(persist_(keys));
  update.if_version.reset();  // only services can have changed since the check
  absl::StatusOr<uint64_t> version = Commit(update);
  // A new instance has taken the remaining space in the meantime.
  if (!version.ok() && is_changed) SOTTO_RETURN_IF_ERROR(persist_(previous_keys));
  return version;
}

}  // namespace sotto
