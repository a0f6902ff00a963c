#include "gossip/protocol/sync/sync_tracker.h"

#include <utility>

#include "gossip/base/check.h"
#include "gossip/protocol/sync/fallback_peer.h"

namespace sotto {

void SyncTracker::Begin(OpenSync sync, SyncTarget target) {
  ++ctx_.counters.syncs_started;
  const SyncId id{next_id_++};
  sync.own_hash = members_.hash().low;
  const bool by_ids = sync.reason != SyncReason::kJoin && !was_fruitless_;
  ctx_.actions.push_back(StartSync{id, sync.reason, std::move(target), by_ids});
  open_.emplace(id.value, std::move(sync));
}

OpenSync* SyncTracker::Find(SyncReason reason, std::string_view member) {
  for (auto& [id, sync] : open_) {
    if (sync.reason == reason && sync.member == member) return &sync;
  }
  return nullptr;
}

void SyncTracker::NoteLearned(std::string_view peer) {
  for (auto& [id, sync] : open_) {
    if (sync.member == peer) sync.learned = true;
  }
}

OpenSync SyncTracker::Finish(SyncId id, SyncOutcome outcome, const Source* peer) {
  auto node = open_.extract(id.value);
  SOTTO_CHECK(!node.empty());
  OpenSync& sync = node.mapped();
  if (outcome == SyncOutcome::kMerged && !sync.contact) was_fruitless_ = !sync.learned;
  if (MemberEntry* member = members_.FindLiving(sync.contact && peer ? peer->name : sync.member)) {
    if (Succeeded(outcome)) {
      member->has_synced = true;
      member->sync_failure_order = 0;
    } else if (IsSyncFailure(outcome)) {
      member->sync_failure_order = ++failures_;
    }
  }
  return std::move(sync);
}

bool SyncTracker::IsContact(std::string_view peer) const {
  bool has_contact = false;
  for (const auto& [id, sync] : open_) {
    if (!sync.contact && sync.member == peer) return false;
    has_contact |= sync.contact.has_value();
  }
  return has_contact;
}

}  // namespace sotto
