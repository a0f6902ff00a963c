#include "store/tables/key_table.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "store/tables/key_import.h"
#include "store/tables/key_repair.h"
#include "store/tables/key_rotation.h"
#include "store/tables/locked_key_table.h"
#include "store/tables/note_rows.h"
#include "store/tables/owner_rows.h"

namespace sotto {
namespace {

// Clocks of members may differ by this much.
constexpr int64_t kSkewMs = 60'000;

}  // namespace

using key_steps::LockedKeyTable;

KeyTable::KeyTable(std::shared_ptr<Database> database, std::string cluster, Clock clock)
    : database_(std::move(database)),
      cluster_(std::move(cluster)),
      clock_(clock ? std::move(clock) : UnixMillis) {}

KeyTable KeyTable::With(Hook hook) const {
  KeyTable table(database_, cluster_, clock_);
  table.hook_ = std::move(hook);
  return table;
}

absl::Status KeyTable::LockAndRunHook(SqlTransaction& transaction) {
  SOTTO_ASSIGN_OR_RETURN(const KeyRows rows,
                         ReadKeyRowsWith(transaction, cluster_, {}, /*lock=*/true));
  return hook_ ? hook_(transaction, rows, /*is_locked=*/true) : absl::OkStatus();
}

absl::Status KeyTable::RunHook() {
  return database_->Transact(SqlMode::kLocked, [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_RETURN_IF_ERROR(LockAndRunHook(transaction));
    return LockAndRunHook(transaction);  // the hook sees what it has written
  });
}

absl::StatusOr<ClusterRows> KeyTable::Read() {
  SOTTO_ASSIGN_OR_RETURN(const KeyRows rows, ReadWith({.all = true}));
  return ClusterRows::IfComplete(rows).value();
}

absl::StatusOr<KeyRows> KeyTable::ReadWith(const MemberQuery& members) {
  KeyRows rows;
  const auto read = [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(rows, ReadKeyRowsWith(transaction, cluster_, members, /*lock=*/false));
    return hook_ ? hook_(transaction, rows, /*is_locked=*/false) : absl::OkStatus();
  };
  SOTTO_RETURN_IF_ERROR(database_->Transact(SqlMode::kRead, read));
  return rows;
}

absl::Status KeyTable::Locked(const Change& change) {
  return database_->Transact(SqlMode::kLocked, [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(ClusterRows rows, ReadKeyRows(transaction, cluster_, /*lock=*/true));
    LockedKeyTable table(transaction, rows, cluster_, clock_);
    if (!hook_) return change(table);
    SOTTO_RETURN_IF_ERROR(hook_(transaction, rows, /*is_locked=*/true));
    SOTTO_RETURN_IF_ERROR(change(table));
    return LockAndRunHook(transaction);
  });
}

template <typename T>
absl::StatusOr<T> KeyTable::LockedForValue(
    const std::function<absl::StatusOr<T>(LockedKeyTable&)>& change) {
  T value{};
  const auto keep_value = [&](LockedKeyTable& table) -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(value, change(table));
    return absl::OkStatus();
  };
  SOTTO_RETURN_IF_ERROR(Locked(keep_value));
  return value;
}

absl::Status KeyTable::Adopt(const KeyPolicy& policy, std::string_view actor) {
  return Locked([&](LockedKeyTable& table) { return key_steps::Adopt(table, policy, actor); });
}

absl::Status KeyTable::TakeOver(const KeyPolicy& policy, const TakeOverParams& params) {
  return Locked([&](LockedKeyTable& table) { return key_steps::TakeOver(table, policy, params); });
}

absl::StatusOr<KeyTable::Prepared> KeyTable::Prepare(const KeyPolicy& policy,
                                                     const PrepareParams& params) {
  return LockedForValue<Prepared>(
      [&](LockedKeyTable& table) { return key_steps::Prepare(table, policy, params); });
}

absl::Status KeyTable::Activate(const KeyPolicy& policy, const ActivateParams& params) {
  return Locked([&](LockedKeyTable& table) { return key_steps::Activate(table, policy, params); });
}

absl::StatusOr<int64_t> KeyTable::SetRetention(uint64_t generation, int64_t retire_after_ms) {
  const int64_t retire_at_ms = Now() + std::max(retire_after_ms, key_steps::kFlightMs);
  const auto change = [&](LockedKeyTable& table) {
    return key_steps::SetRetireTime(table, generation, retire_at_ms);
  };
  SOTTO_RETURN_IF_ERROR(Locked(change));
  return retire_at_ms;
}

absl::Status KeyTable::Remove(const RemoveParams& params) {
  return Locked([&](LockedKeyTable& table) { return key_steps::Remove(table, params); });
}

absl::StatusOr<bool> KeyTable::LeaveForeignRow(const KeyRows& seen, const KeyPolicy& policy,
                                               std::string_view actor) {
  if (!HasUnknownSharedValue(seen)) return false;
  // Every member sees each UPDATE, so the first check takes no lock.
  const auto read = [&](SqlTransaction& sql) { return FindLoadedKeyOwner(sql, cluster_, seen); };
  SOTTO_ASSIGN_OR_RETURN(const std::string owner,
                         TransactForValue(*database_, SqlMode::kRead, read));
  if (owner.empty()) return false;
  return LockedForValue<bool>(
      [&](LockedKeyTable& table) { return key_steps::LeaveForeignRow(table, policy, actor); });
}

absl::Status KeyTable::TakeExternal(const KeyPolicy& policy, bool makes_room, size_t keys_max,
                                    const std::string& found_by) {
  return Locked([&](LockedKeyTable& table) {
    return key_steps::TakeExternal(table, policy, makes_room, keys_max, found_by);
  });
}

absl::StatusOr<KeyTable::Prepared> KeyTable::Replace(const KeyPolicy& policy, ReplaceReason reason,
                                                     const ReplaceParams& params) {
  return LockedForValue<Prepared>(
      [&](LockedKeyTable& table) { return key_steps::Replace(table, policy, reason, params); });
}

absl::Status KeyTable::Restore(const KeyPolicy& policy, std::span<const HeldKey> held,
                               int64_t retire_after_ms, std::string_view actor, bool has_own_row,
                               std::set<KeyId> known) {
  return Locked([&](LockedKeyTable& table) {
    return key_steps::Restore(table, policy, held, retire_after_ms, actor, has_own_row, known);
  });
}

absl::Status KeyTable::Acknowledge(const KeyMember& member) {
  return database_->Transact(SqlMode::kLocked, [&](SqlTransaction& transaction) {
    return WriteKeyMember(transaction, cluster_, member);
  });
}

absl::Status KeyTable::Record(std::span<const KeyMember> members, std::optional<SqlTime> deadline) {
  const auto update = [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
    for (const KeyMember& member : members) {
      const auto number = [](const std::optional<uint64_t>& value) {
        return value ? SqlParam(static_cast<int64_t>(*value)) : SqlParam();
      };
      // Never back: an answer may have been under way while the member wrote its own row. But
      // what is of the future was written by a wrong clock.
      SOTTO_RETURN_IF_ERROR(transaction.Defer(
          {"UPDATE ClusterMembers SET GenerationHeld = ?, GenerationSealing = ?, "
           "Trouble = ?, LastSeenAt = ? WHERE ClusterName = ? AND Name = ? AND "
           "(LastSeenAt <= ? OR LastSeenAt > ?)",
           {number(member.held), number(member.sealing), std::string_view(member.trouble),
            member.last_seen_ms, std::string_view(cluster_), std::string_view(member.name),
            member.last_seen_ms, member.last_seen_ms + kSkewMs}}));
    }
    return absl::OkStatus();
  };
  return deadline ? database_->Transact(SqlMode::kLocked, update, *deadline)
                  : database_->Transact(SqlMode::kLocked, update);
}

absl::StatusOr<bool> KeyTable::ForgetMember(std::string_view name) {
  const auto remove = [&](SqlTransaction& transaction) -> absl::StatusOr<bool> {
    SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
    SOTTO_ASSIGN_OR_RETURN(
        const SqlResult result,
        transaction.Run("DELETE FROM ClusterMembers WHERE ClusterName = ? AND Name = ?",
                        {cluster_, name}));
    return result.changed > 0;
  };
  return TransactForValue(*database_, SqlMode::kLocked, remove);
}

absl::StatusOr<std::vector<KeyEvent>> KeyTable::History(size_t limit) {
  return TransactForValue(*database_, SqlMode::kRead,
                          [&](SqlTransaction& sql) { return ReadKeyEvents(sql, cluster_, limit); });
}

absl::StatusOr<std::optional<KeyProvenance>> KeyTable::ReadProvenance(KeyId id) {
  const auto read = [&](SqlTransaction& sql) { return ReadNoteRow(sql, cluster_, ToString(id)); };
  SOTTO_ASSIGN_OR_RETURN(const std::string note,
                         TransactForValue(*database_, SqlMode::kRead, read));
  return DecodeProvenance(note);
}

absl::Status KeyTable::CopyProvenance(KeyId id, const KeyProvenance& provenance) {
  return database_->Transact(SqlMode::kLocked, [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(const std::string note,
                           ReadNoteRow(transaction, cluster_, ToString(id)));
    if (!note.empty()) return absl::OkStatus();
    return WriteNoteRow(transaction, cluster_, ToString(id), EncodeProvenance(provenance));
  });
}

}  // namespace sotto
