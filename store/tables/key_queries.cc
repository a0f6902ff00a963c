#include "store/tables/key_queries.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/systems_rows.h"
#include "store/tables/note_rows.h"
#include "store/tables/order_rows.h"
#include "store/tables/owner_rows.h"

namespace sotto {
namespace {

// More keys and members than a cluster ever has. An overfilled table must not exhaust the memory of
// every node.
constexpr int kKeyRowsMax = 4'096;
constexpr int kMemberRowsMax = 16'384;
constexpr int kNeighboursMax = 4;

constexpr char kSelectMembers[] =
    "SELECT Name, GenerationHeld, GenerationSealing, Trouble, LastSeenAt FROM ClusterMembers WHERE "
    "ClusterName = ? ";

}  // namespace

SqlStatement KeysQuery(std::string_view cluster) {
  return {absl::StrCat("SELECT Generation, KeyId, State, Value, CreatedAt, "
                       "ActivatedAt, RetireAt, Actor, Automatic FROM ClusterKeys WHERE "
                       "ClusterName = ? ORDER BY Generation DESC LIMIT ",
                       kKeyRowsMax),
          {cluster}};
}

SqlStatement AllKeysQuery() {
  return {absl::StrCat("SELECT ClusterName, KeyId, Value FROM ClusterKeys "
                       "ORDER BY CreatedAt DESC LIMIT ",
                       kKeyRowsMax),
          {}};
}

SqlStatement EarlierKeysQuery(int64_t before_ms) {
  return {absl::StrCat("SELECT ClusterName, KeyId, Value FROM ClusterKeys WHERE CreatedAt < ? "
                       "ORDER BY CreatedAt DESC LIMIT ",
                       kKeyRowsMax),
          {before_ms}};
}

SqlStatement MemberPageQuery(std::string_view cluster, const MemberQuery& query) {
  if (query.all) return {absl::StrCat(kSelectMembers, "LIMIT ", kMemberRowsMax), {cluster}};
  const std::string order = absl::StrCat("ORDER BY Name LIMIT ", query.page_rows);
  if (query.after.empty()) return {kSelectMembers + order, {cluster}};
  return {absl::StrCat(kSelectMembers, "AND Name > ? ", order), {cluster, query.after}};
}

std::vector<SqlStatement> MemberNameQueries(std::string_view cluster, const MemberQuery& query) {
  std::vector<SqlStatement> lookups;
  for (auto name = query.names.begin(); !query.all && name != query.names.end();) {
    std::vector<SqlParam> params = {cluster};
    std::string marks;
    for (; name != query.names.end() && params.size() <= MemberQuery::kNamesPerStatement; ++name) {
      params.emplace_back(std::string_view(*name));
      marks += marks.empty() ? "?" : ", ?";
    }
    lookups.emplace_back(absl::StrCat(kSelectMembers, "AND Name IN (", marks, ")"), params);
  }
  return lookups;
}

SqlStatement MovedToQuery(std::string_view cluster) {
  return {"SELECT MovedTo FROM ClusterMoves WHERE ClusterName = ?", {cluster}};
}

SqlStatement ForeignRowQuery() {
  const std::string row(kClusterKeyRow);
  return {absl::StrCat("SELECT Name FROM Systems WHERE Name <> '", row, "' AND Name NOT LIKE '",
                       row, ":%' LIMIT 1"),
          {}};
}

// Wrapped values of two clusters always differ. A cluster without members uses no key.
SqlStatement SameKeyQuery(std::string_view cluster) {
  return {absl::StrCat("SELECT theirs.ClusterName FROM ClusterKeys ours INNER JOIN ClusterKeys "
                       "theirs ON theirs.Value = ours.Value WHERE ours.ClusterName = ? AND "
                       "ours.State = 'ACTIVE' AND theirs.ClusterName <> ? AND theirs.State = "
                       "'ACTIVE' AND (SELECT MIN(Name) FROM ClusterMembers WHERE ClusterName = "
                       "theirs.ClusterName) IS NOT NULL ORDER BY theirs.ClusterName LIMIT ",
                       kNeighboursMax),
          {cluster, cluster}};
}

absl::Status PrefetchKeyRows(SqlTransaction& transaction, std::string_view cluster,
                             const MemberQuery& members, bool lock) {
  if (!transaction.can_batch()) return absl::OkStatus();
  const RowLock mode = lock ? RowLock::kForUpdate : RowLock::kNone;
  const std::string own_row = ClusterKeyRowOf(cluster);
  bool reads_shared_row = true;
  if (lock) {
    // A cluster with its own row must not lock the shared one, which others use.
    absl::StatusOr<std::string> own = ReadSystemsRow(transaction, own_row, mode);
    if (own.ok()) WipeText(&*own);
    const std::string code = ErrorCode(own.status());
    reads_shared_row = code == codes::kRowMissing;
    if (!own.ok() && !reads_shared_row && !code.starts_with("KEY_")) return own.status();
  }
  std::vector<SqlStatement> batch = {SystemsRowQuery(transaction.dialect(), own_row, mode)};
  if (reads_shared_row)
    batch.push_back(SystemsRowQuery(transaction.dialect(), kClusterKeyRow, mode));
  batch.insert(batch.end(), {NoteRowQuery(cluster, kIdentityNote), KeysQuery(cluster)});
  if (members.all || members.page_rows > 0) batch.push_back(MemberPageQuery(cluster, members));
  for (SqlStatement& lookup : MemberNameQueries(cluster, members))
    batch.push_back(std::move(lookup));
  batch.insert(batch.end(), {OwnRowMarkerQuery(cluster), LabelsRowQuery(cluster),
                             MovedToQuery(cluster), NoteRowQuery(cluster, kMarkerStampNote)});
  if (!lock) batch.insert(batch.end(), {ForeignRowQuery(), SameKeyQuery(cluster)});
  transaction.Prefetch(batch);
  return absl::OkStatus();
}

void PrefetchKeysOnly(SqlTransaction& transaction, std::string_view cluster) {
  if (!transaction.can_batch()) return;
  transaction.Prefetch({SystemsRowQuery(transaction.dialect(), ClusterKeyRowOf(cluster)),
                        SystemsRowQuery(transaction.dialect(), kClusterKeyRow),
                        KeysQuery(cluster)});
}

}  // namespace sotto
