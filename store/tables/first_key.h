// Decides which Systems row and key a new cluster starts with (decision 0057).
//
// A former cluster is one that has keys in the database, but no member row.
// Threads: as the transaction or the database. Errors: those of systems_rows.h.
#ifndef SOTTO_STORE_TABLES_FIRST_KEY_H_
#define SOTTO_STORE_TABLES_FIRST_KEY_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/tables/key_rows.h"

namespace sotto {

// The note (note_rows.h) with the fingerprint of a key that a former cluster had.
inline constexpr std::string_view kReusedKeyNote = "reused-key";

enum class FirstKeyAction : uint8_t {
  kKeep,       // the row is missing, or holds what an operator supplied
  kReuse,      // a former cluster had the key, but another program may read the row
  kReplace,    // a new key overwrites a former cluster's
  kAddOwnRow,  // a new key goes into a new row for this cluster
};

struct FirstKeyPlan {
  FirstKeyAction action = FirstKeyAction::kKeep;
  std::string row = {};
  std::string other_cluster = {};  // the cluster with members that causes kAddOwnRow; or empty

  bool writes_key() const {
    return action == FirstKeyAction::kReplace || action == FirstKeyAction::kAddOwnRow;
  }
};

// Keys under the name `cluster` count as a former cluster's. It writes nothing.
absl::StatusOr<FirstKeyPlan> PlanFirstKey(SqlTransaction& transaction, std::string_view cluster,
                                          const KeyPolicy& policy);
// Deletes the rows of a former cluster with the name of `key`, and carries out the plan.
absl::Status ReplaceFormerCluster(SqlTransaction& transaction, const FirstKeyPlan& plan,
                                  const ClusterKey& key, const KeyPolicy& policy,
                                  const KeyEvent& event);

// Both functions do nothing if the cluster has keys. They return whether they stored `key`.
//
// For the first node, with a random key. It also writes the node's member row, so that of two new
// clusters only one gets the shared row.
absl::StatusOr<bool> ClaimKeyRow(Database& database, const ClusterKeyRef& key,
                                 const KeyPolicy& policy, const KeyMember& node);
// For a key that the cluster must use. It only acts if the database has other clusters.
absl::StatusOr<bool> StoreKeyBesideOtherClusters(Database& database, const ClusterKeyRef& key,
                                                 const KeyPolicy& policy);

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_FIRST_KEY_H_
