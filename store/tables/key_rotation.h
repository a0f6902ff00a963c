// The steps of a rotation, which move a key from PREPARED through ACTIVE and RETIRED to REMOVED.
//
// Only KeyTable calls these steps. key_table.h has their contracts and errors.
// Ownership: the table is borrowed. Threads: as the transaction.
#ifndef SOTTO_STORE_TABLES_KEY_ROTATION_H_
#define SOTTO_STORE_TABLES_KEY_ROTATION_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/tables/key_table.h"
#include "store/tables/locked_key_table.h"

namespace sotto::key_steps {

absl::StatusOr<KeyTable::Prepared> Prepare(LockedKeyTable& table, const KeyPolicy& policy,
                                           const KeyTable::PrepareParams& params);
absl::Status TakeOver(LockedKeyTable& table, const KeyPolicy& policy,
                      const KeyTable::TakeOverParams& params);
absl::Status Activate(LockedKeyTable& table, const KeyPolicy& policy,
                      const KeyTable::ActivateParams& params);
// The step of KeyTable::SetRetention.
absl::Status SetRetireTime(LockedKeyTable& table, uint64_t generation, int64_t retire_at_ms);
absl::Status Remove(LockedKeyTable& table, const KeyTable::RemoveParams& params);

}  // namespace sotto::key_steps

#endif  // SOTTO_STORE_TABLES_KEY_ROTATION_H_
