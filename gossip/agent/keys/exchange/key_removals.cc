#include "gossip/agent/keys/exchange/key_removals.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/node/ask_and_wait.h"

namespace sotto {
namespace {

constexpr int64_t kValidMs = 60'000;
constexpr size_t kMakersMax = 64;
constexpr size_t kRemovalsMax = 16;

}  // namespace

void KeyRemovals::OnAnnounced(KeyId id, std::string_view member) {
  const MutexLock lock(mutex_);
  if (makers_.size() >= kMakersMax) makers_.clear();
  makers_.try_emplace(id, member);
}

void KeyRemovals::OnRemoved(KeyId id, std::string_view member) {
  // A shared table shows the removal by itself.
  if (parts_.sharing.mode() != DatabaseMode::kSeparate || member == parts_.settings.node) return;
  if (parts_.keyring.ring().Find(id) == nullptr && parts_.keyring.NumberOf(id) == 0) return;
  const MutexLock lock(mutex_);
  if (removals_.size() >= kRemovalsMax) return;
  const auto maker = makers_.find(id);
  const Removal removal{parts_.env.SteadyMs() + kValidMs, std::string(member),
                        maker != makers_.end() && maker->second == member, maker != makers_.end()};
  const auto [held, is_new] = removals_.try_emplace(id, removal);
  if (is_new) parts_.scheduler.Wake(KeyWake::kHint);
}

std::string KeyRemovals::OrderedBy(KeyId id) const {
  const MutexLock lock(mutex_);
  const auto removal = removals_.find(id);
  return removal == removals_.end() ? std::string() : removal->second.by;
}

bool KeyRemovals::Apply(std::optional<KeyId> in_use, KeyRows* rows, KeyTable& table) {
  std::map<KeyId, Removal> open;
  {
    const MutexLock lock(mutex_);
    open = removals_;
  }
  bool changed = false;
  for (auto& [id, removal] : open) {
    const auto row = std::ranges::find(rows->keys, id, &KeyRow::id);
    const bool is_over = removal.until_ms < parts_.env.SteadyMs();
    const bool is_gone =
        !is_over && row != rows->keys.end() && ApplyTo(&*row, &removal, in_use == id, table);
    changed = changed || is_gone;
    const MutexLock again(mutex_);
    if (is_over || is_gone) {
      removals_.erase(id);
    } else {
      removals_[id] = removal;
      parts_.scheduler.Wake(KeyWake::kHint);
    }
  }
  return changed;
}

bool KeyRemovals::ApplyTo(KeyRow* row, Removal* removal, bool is_in_use, KeyTable& table) {
  // Only its maker may abandon a key, or any member could keep the cluster from changing its key.
  // The maker is unknown after a restart, or if a sync brought the key before its announcement.
  // Then any member may abandon a key that only an operator would have activated.
  const bool is_manual = row->origin() == KeyOrigin::kMember && !row->automatic;
  const bool may_abandon = removal->is_maker_known ? removal->is_by_maker : is_manual;
  if (row->state == KeyState::kPrepared && may_abandon && !is_in_use) {
    removal->is_abandoned = true;
    // On failure the next step tries again.
    table.Remove({row->generation, {}, kActorMember, parts_.sharing.Apart()}).IgnoreError();
    parts_.scheduler.Wake(KeyWake::kNow);
    return false;
  }
  // The removal would lock out a host that is down. That takes an operator's command here.
  if (!removal->is_abandoned && !parts_.roster.Get()->dead.empty()) return false;
  if (row->state == KeyState::kRetired && IsLargeCluster(*parts_.env.View())) {
    // The sender has asked all members. A query from every member would overload the cluster.
    const absl::Status removed = table.Remove(
        {row->generation, {}, absl::StrCat("order (", removal->by, ")"), parts_.sharing.Apart()});
    // On failure the next step tries again.
    if (removed.ok()) parts_.scheduler.Wake(KeyWake::kNow);
  } else if (row->state == KeyState::kRetired) {
    row->retire_at_ms = std::min(row->retire_at_ms, table.Now());
  }
  if (row->state != KeyState::kRemoved) return false;
  parts_.keyring.ForgetSecretOf(row->id);
  if (removal->is_abandoned) {
    parts_.keyring.DropWaiting();
  } else {
    parts_.ledger.Destroy({row->id});
  }
  parts_.env.Log({LogLevel::kInfo,
                  "key_removed_by_member",
                  {{"key", ToString(row->id)}, {"member", removal->by}}});
  return true;
}

}  // namespace sotto
