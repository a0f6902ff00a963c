// The only function through which the key tables write a cluster's Systems row.
//
// An operator can write a new key into that row at any time. Until a node imports it, the row has
// the only copy, so a write must not discard it (decision 0056).
// Threads: as the transaction. Errors: those of systems_rows.h.
#ifndef SOTTO_STORE_TABLES_SYSTEMS_KEY_H_
#define SOTTO_STORE_TABLES_SYSTEMS_KEY_H_

#include <cstdint>
#include <set>
#include <string_view>

#include "absl/status/status.h"
#include "store/tables/key_rows.h"

namespace sotto {

// What happens to a key in the row that neither the table nor the writer knows.
enum class UnknownKeyRule : uint8_t {
  kKeep,          // it stays even if this node refuses it, so that health reports it
  kKeepIfUsable,  // it stays if this node would import it
  kReplace,       // the operator has asked to replace every key
};

struct SystemsKeyWrite {
  std::string_view cluster;
  std::string_view value;
  std::string_view actor;  // for the history, like now_ms
  int64_t now_ms = 0;
  UnknownKeyRule rule = UnknownKeyRule::kKeepIfUsable;
  std::set<KeyId> known = {};  // keys of the cluster that the table may lack
};

// Writes the value to the row that ChooseKeyRow returns for `rows.row`. If that replaces an unknown
// key, the history records it. ROW_CHANGED: an unknown key stays, and the transaction can continue.
absl::Status WriteSystemsKey(SqlTransaction& transaction, const KeyRows& rows,
                             const KeyPolicy& policy, const SystemsKeyWrite& write);

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_SYSTEMS_KEY_H_
