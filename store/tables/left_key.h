// A key that a cluster has left behind in the shared Systems row (decision 0057).
//
// A cluster with its own row never writes the shared one, which another program or cluster may
// read. No key change removes the key from there. A note (note_rows.h) identifies the key after its
// KEK or the cluster's key rows are gone. Threads: as the transaction. Errors: as systems_rows.h.
#ifndef SOTTO_STORE_TABLES_LEFT_KEY_H_
#define SOTTO_STORE_TABLES_LEFT_KEY_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/tables/key_rows.h"

namespace sotto {

inline constexpr std::string_view kLeftKeyNote = "left-key";

struct LeftKey {
  uint64_t digest = 0;  // of the row's value
  KeyId id;
  bool is_stolen = false;  // by `sotto store take-over --compromised`
  // A hash of the evictions and leaks that are all older than the key; 0: unknown.
  uint64_t covered_orders = 0;

  bool operator==(const LeftKey&) const = default;
};

struct LeftKeySearch {
  std::optional<LeftKey> recorded;  // the note, which may describe an earlier value of the row
  std::optional<LeftKey> found;     // the row holds a current or former key of the cluster
};

// The caller checks whether the cluster still uses the shared row.
absl::StatusOr<LeftKeySearch> FindLeftKey(SqlTransaction& transaction, std::string_view cluster,
                                          const KeyRows& rows, const KeyPolicy& policy);
absl::Status RecordLeftKey(SqlTransaction& transaction, std::string_view cluster,
                           const LeftKey& key);

// "run `UPDATE …` with …": how an operator replaces the key in `row`. The SQL contains no key.
std::string ReplaceRowAdvice(std::string_view row = kClusterKeyRow);

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_LEFT_KEY_H_
