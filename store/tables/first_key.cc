#include "store/tables/first_key.h"

#include <functional>
#include <set>

#include "absl/cleanup/cleanup.h"
#include "crypto/kek/envelope.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/data_load.h"
#include "store/files/file_rules.h"
#include "store/schema.h"
#include "store/tables/note_rows.h"
#include "store/tables/order_rows.h"
#include "store/tables/owner_rows.h"
#include "store/tables/systems_key.h"

namespace sotto {
namespace {

// Null if the value is no key, or needs another KEK.
ClusterKeyRef ParseAnyKey(std::string_view value, std::string_view cluster, KeyPolicy policy) {
  policy.allow_weak = policy.allow_hex_looking = policy.accept_plain = true;
  policy.generation_seen = 0;
  return ParseClusterKey(value, cluster, policy).value_or(nullptr);
}

// MySQL hides the tables on which a user has no privilege.
absl::StatusOr<bool> MayHaveForeignTables(SqlTransaction& transaction) {
  if (transaction.dialect() == SqlDialect::kMysql) {
    SOTTO_ASSIGN_OR_RETURN(
        const SqlResult grants,
        transaction.Run("SELECT 1 FROM information_schema.schema_privileges WHERE DATABASE() LIKE "
                        "table_schema UNION SELECT 1 FROM information_schema.user_privileges WHERE "
                        "privilege_type = 'SELECT'"));
    if (grants.rows.empty()) return true;
  }
  return HasForeignTables(transaction);
}

// No other cluster has members.
absl::StatusOr<FirstKeyAction> JudgeSharedRow(SqlTransaction& transaction, std::string_view cluster,
                                              const KeyRows& rows, const KeyPolicy& policy) {
  SOTTO_ASSIGN_OR_RETURN(const bool has_others, HasOtherClusters(transaction, cluster));
  if (!rows.row_status.ok() || (!has_others && rows.keys.empty())) return FirstKeyAction::kKeep;
  SOTTO_ASSIGN_OR_RETURN(const auto holders, FindKeyHolders(transaction, rows.value));
  const ClusterKeyRef key = ParseAnyKey(rows.value, cluster, policy);
  if (IsWrappedKey(rows.value)) {
    if (!holders.empty()) return FirstKeyAction::kReplace;  // only sotto can read it
    return key == nullptr ? FirstKeyAction::kAddOwnRow : FirstKeyAction::kKeep;
  }
  SOTTO_ASSIGN_OR_RETURN(bool must_stay, MayHaveForeignTables(transaction));
  must_stay = (must_stay || !rows.foreign_row.empty()) && !policy.is_sole_reader;
  if (key == nullptr)
    return must_stay || rows.keys.empty() ? FirstKeyAction::kKeep : FirstKeyAction::kReplace;
  // An operator has imported a former cluster's key on purpose.
  SOTTO_ASSIGN_OR_RETURN(const std::string reused,
                         ReadNoteRow(transaction, cluster, kReusedKeyNote));
  must_stay = must_stay || (rows.keys.empty() && reused == ToString(key->id()));
  if (!holders.empty() && !must_stay) return FirstKeyAction::kReplace;
  if (policy.keks != nullptr && !policy.accept_plain) return FirstKeyAction::kAddOwnRow;
  return holders.empty() ? FirstKeyAction::kKeep : FirstKeyAction::kReuse;
}

absl::Status ApplyFirstKeyPlan(SqlTransaction& transaction, const FirstKeyPlan& plan,
                               const ClusterKey& key, const KeyPolicy& policy) {
  const std::string& cluster = key.cluster();
  if (plan.row == kClusterKeyRow) {
    // A host of a former cluster can return. It then writes its key into a separate row.
    SOTTO_ASSIGN_OR_RETURN(const auto former, ListOtherClusters(transaction, cluster));
    for (const std::string& name : former)
      SOTTO_RETURN_IF_ERROR(WriteOwnRowMarker(transaction, name));
  }
  SOTTO_ASSIGN_OR_RETURN(KeyRows rows, ReadKeysOnly(transaction, cluster));
  const ClusterKeyRef old = ParseAnyKey(rows.value, cluster, policy);
  if (plan.action == FirstKeyAction::kReuse && old != nullptr)
    return WriteNoteRow(transaction, cluster, kReusedKeyNote, ToString(old->id()));
  if (!plan.writes_key()) return absl::OkStatus();
  if (plan.action == FirstKeyAction::kAddOwnRow) RequireOwnRow(cluster, &rows);
  SOTTO_ASSIGN_OR_RETURN(std::string value, KeyRowText(key, policy));
  const absl::Cleanup wipe = [&value] { WipeText(&value); };
  SystemsKeyWrite write{cluster, value, "", 0, UnknownKeyRule::kKeep};
  // The plan has identified the old key, whether it is plain or wrapped.
  if (old != nullptr) write.known.insert(old->id());
  KeyPolicy replacing = policy;
  if (const auto wrapped = ParseWrappedKey(rows.value); wrapped.ok())
    replacing.generation_seen = wrapped->generation;
  return WriteSystemsKey(transaction, rows, replacing, write);
}

using PlanAdjustment = std::function<absl::Status(SqlTransaction&, const KeyRows&, FirstKeyPlan*)>;

absl::StatusOr<bool> StoreFirstKey(Database& database, const ClusterKeyRef& key,
                                   const KeyPolicy& policy, const PlanAdjustment& adjust) {
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef first, WithGeneration(key, 1));
  FirstKeyPlan plan;
  const auto store = [&](SqlTransaction& transaction) -> absl::Status {
    plan = {};
    SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
    SOTTO_ASSIGN_OR_RETURN(const KeyRows rows, ReadKeysOnly(transaction, key->cluster()));
    if (!rows.keys.empty()) return absl::OkStatus();
    SOTTO_ASSIGN_OR_RETURN(plan, PlanFirstKey(transaction, key->cluster(), policy));
    SOTTO_RETURN_IF_ERROR(adjust(transaction, rows, &plan));
    return ApplyFirstKeyPlan(transaction, plan, *first, policy);
  };
  const absl::Status status = database.Transact(SqlMode::kWrite, store);
  // The database has only Systems, or the role can use nothing else.
  if (!plan.writes_key() && (ErrorCode(status) == codes::kDbTableMissing || IsNotAllowed(status)))
    return false;
  SOTTO_RETURN_IF_ERROR(status);
  return plan.writes_key();
}

}  // namespace

absl::StatusOr<FirstKeyPlan> PlanFirstKey(SqlTransaction& transaction, std::string_view cluster,
                                          const KeyPolicy& policy) {
  SOTTO_ASSIGN_OR_RETURN(KeyRows rows, ReadKeysOnly(transaction, cluster));
  FirstKeyPlan plan{.row = rows.row};
  if (rows.row != kClusterKeyRow) {
    SOTTO_ASSIGN_OR_RETURN(const auto holders, FindKeyHolders(transaction, rows.value));
    const bool is_supplied = !holders.contains(std::string(cluster)) &&
                             ParseAnyKey(rows.value, cluster, policy) != nullptr;
    if (!rows.keys.empty() && !is_supplied) plan.action = FirstKeyAction::kReplace;
    return plan;
  }
  SOTTO_ASSIGN_OR_RETURN(plan.other_cluster, FindClusterWithMembers(transaction, cluster));
  plan.action = FirstKeyAction::kAddOwnRow;
  if (plan.other_cluster.empty()) {
    // This read follows a former cluster's own-row marker, so it supplies only `foreign_row`.
    SOTTO_ASSIGN_OR_RETURN(const KeyRows full,
                           ReadKeyRowsWith(transaction, cluster, {}, /*lock=*/false));
    rows.foreign_row = full.foreign_row;
    SOTTO_ASSIGN_OR_RETURN(plan.action, JudgeSharedRow(transaction, cluster, rows, policy));
  }
  if (plan.action == FirstKeyAction::kAddOwnRow) plan.row = ClusterKeyRowOf(cluster);
  return plan;
}

absl::Status ReplaceFormerCluster(SqlTransaction& transaction, const FirstKeyPlan& plan,
                                  const ClusterKey& key, const KeyPolicy& policy,
                                  const KeyEvent& event) {
  SOTTO_RETURN_IF_ERROR(DeleteClusterRows(transaction, key.cluster()));
  SOTTO_RETURN_IF_ERROR(ApplyFirstKeyPlan(transaction, plan, key, policy));
  return plan.writes_key() ? InsertKeyEvent(transaction, key.cluster(), event) : absl::OkStatus();
}

absl::StatusOr<bool> ClaimKeyRow(Database& database, const ClusterKeyRef& key,
                                 const KeyPolicy& policy, const KeyMember& node) {
  const auto claim = [&](SqlTransaction& transaction, const KeyRows&,
                         FirstKeyPlan*) -> absl::Status {
    // One row is enough. More writes would conflict when many nodes start together.
    SOTTO_ASSIGN_OR_RETURN(const std::string other,
                           FindOtherMember(transaction, key->cluster(), node.name));
    return other.empty() ? WriteKeyMember(transaction, key->cluster(), node) : absl::OkStatus();
  };
  return StoreFirstKey(database, key, policy, claim);
}

absl::StatusOr<bool> StoreKeyBesideOtherClusters(Database& database, const ClusterKeyRef& key,
                                                 const KeyPolicy& policy) {
  const std::string& cluster = key->cluster();
  const auto adjust = [&](SqlTransaction& transaction, const KeyRows& rows,
                          FirstKeyPlan* plan) -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(const bool has_others, HasOtherClusters(transaction, cluster));
    if (!has_others || plan->row != kClusterKeyRow || !rows.row_status.ok())
      return absl::OkStatus();
    const ClusterKeyRef held = ParseAnyKey(rows.value, cluster, policy);
    if (held != nullptr && held->secret() == key->secret()) {
      if (plan->writes_key()) plan->action = FirstKeyAction::kReuse;
    } else if (!plan->writes_key()) {
      *plan = {FirstKeyAction::kAddOwnRow, ClusterKeyRowOf(cluster)};
    }
    return absl::OkStatus();
  };
  return StoreFirstKey(database, key, policy, adjust);
}

}  // namespace sotto
