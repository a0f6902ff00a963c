// The steps that decide about a key in the Systems row that the key table does not know.
//
// Only KeyTable calls these steps. key_table.h has their contracts and errors.
// Ownership: the table is borrowed. Threads: as the transaction.
#ifndef SOTTO_STORE_TABLES_KEY_IMPORT_H_
#define SOTTO_STORE_TABLES_KEY_IMPORT_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/tables/locked_key_table.h"

namespace sotto::key_steps {

absl::Status Adopt(LockedKeyTable& table, const KeyPolicy& policy, std::string_view actor);
absl::Status TakeExternal(LockedKeyTable& table, const KeyPolicy& policy, bool makes_room,
                          size_t keys_max, const std::string& found_by);
absl::StatusOr<bool> LeaveForeignRow(LockedKeyTable& table, const KeyPolicy& policy,
                                     std::string_view actor);

}  // namespace sotto::key_steps

#endif  // SOTTO_STORE_TABLES_KEY_IMPORT_H_
