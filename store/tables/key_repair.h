// The steps that overwrite the key table with keys from their caller, without waiting for members.
//
// Only KeyTable calls these steps. key_table.h has their contracts and errors.
// Ownership: the table is borrowed. Threads: as the transaction.
#ifndef SOTTO_STORE_TABLES_KEY_REPAIR_H_
#define SOTTO_STORE_TABLES_KEY_REPAIR_H_

#include <cstdint>
#include <set>
#include <span>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/tables/key_table.h"
#include "store/tables/locked_key_table.h"

namespace sotto::key_steps {

absl::StatusOr<KeyTable::Prepared> Replace(LockedKeyTable& table, const KeyPolicy& policy,
                                           KeyTable::ReplaceReason reason,
                                           const KeyTable::ReplaceParams& params);
absl::Status Restore(LockedKeyTable& table, const KeyPolicy& policy,
                     std::span<const KeyTable::HeldKey> held, int64_t retire_after_ms,
                     std::string_view actor, bool has_own_row, std::set<KeyId> known);

}  // namespace sotto::key_steps

#endif  // SOTTO_STORE_TABLES_KEY_REPAIR_H_
