#include "store/schema.h"

#include <algorithm>
#include <chrono>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/open_store.h"
#include "store/sql/sql_internal.h"
#include "store/systems_rows.h"

namespace sotto {
namespace {

using internal::DbError;

// "sotto" in ASCII: PostgreSQL's advisory locks have numbers for names.
constexpr int64_t kSchemaLock = 0x736f'7474'6f;
// MySQL's lock names are server-wide, and have at most 64 characters.
constexpr char kMysqlSchemaLock[] = "LEFT(CONCAT('sotto.schema.', DATABASE()), 64)";

constexpr char kBookkeeping[] =
    "CREATE TABLE IF NOT EXISTS SottoSchema (Version BIGINT NOT NULL PRIMARY KEY, AppliedAt BIGINT "
    "NOT NULL)";

constexpr char kKeys[] =
    "CREATE TABLE IF NOT EXISTS ClusterKeys (ClusterName VARCHAR(64) NOT NULL, Generation BIGINT "
    "NOT NULL, KeyId VARCHAR(16) NOT NULL, State VARCHAR(16) NOT NULL, Value VARCHAR(1024), "
    "CreatedAt BIGINT NOT NULL, ActivatedAt BIGINT, RetireAt BIGINT, Actor VARCHAR(128), Automatic "
    "BIGINT NOT NULL, PRIMARY KEY (ClusterName, Generation))";
constexpr char kMembers[] =
    "CREATE TABLE IF NOT EXISTS ClusterMembers (ClusterName VARCHAR(64) NOT NULL, Name "
    "VARCHAR(128) NOT NULL, GenerationHeld BIGINT, GenerationSealing BIGINT, Trouble VARCHAR(64), "
    "LastSeenAt BIGINT NOT NULL, PRIMARY KEY (ClusterName, Name))";
// Rows of one moment are kept apart by chance: an Id that counts up has three spellings.
constexpr char kHistory[] =
    "CREATE TABLE IF NOT EXISTS ClusterKeyHistory (ClusterName VARCHAR(64) NOT NULL, At BIGINT NOT "
    "NULL, Id VARCHAR(32) NOT NULL, Actor VARCHAR(128), Action VARCHAR(32) NOT NULL, Generation "
    "BIGINT, KeyId VARCHAR(16), Detail VARCHAR(1024), PRIMARY KEY (ClusterName, At, Id))";
constexpr char kMoves[] =
    "CREATE TABLE IF NOT EXISTS ClusterMoves (ClusterName VARCHAR(64) NOT NULL PRIMARY KEY, "
    "MovedTo "
    "VARCHAR(512) NOT NULL, MovedAt BIGINT NOT NULL, Actor VARCHAR(128))";
constexpr char kDiscovery[] =
    "CREATE TABLE IF NOT EXISTS ClusterDiscovery (Id VARCHAR(26) NOT NULL PRIMARY KEY, Type "
    "VARCHAR(64), ClusterName VARCHAR(64), Hostname VARCHAR(512), GossipPort INTEGER, Port "
    "INTEGER, CreateAt BIGINT, LastPingAt BIGINT)";

// Mattermost's numbers and columns are older than we are; ours have names that compare by bytes.
constexpr char kMysqlSuffix[] = " CHARACTER SET utf8mb4 COLLATE utf8mb4_bin";

// The tables of step `version`.
std::vector<TableDefinition> StepOf(SqlDialect dialect, int64_t version) {
  std::vector<TableDefinition> out;
  if (version == 1) {
    out = {{"ClusterKeys", kKeys},
           {"ClusterMembers", kMembers},
           {"ClusterKeyHistory", kHistory},
           {"ClusterMoves", kMoves},
           {"ClusterDiscovery", kDiscovery}};
  }
  for (TableDefinition& table : out) {
    if (dialect == SqlDialect::kMysql) table.create_sql += kMysqlSuffix;
  }
  return out;
}

TableDefinition Bookkeeping(SqlDialect dialect) {
  return {"SottoSchema",
          absl::StrCat(kBookkeeping, dialect == SqlDialect::kMysql ? kMysqlSuffix : "")};
}

std::string RecordOf(SqlDialect dialect) {
  constexpr std::string_view kColumns[] = {"Version", "AppliedAt"};
  return SqlInsertIfAbsent(dialect, "SottoSchema", kColumns);
}

absl::StatusOr<int64_t> VersionIn(SqlTransaction& transaction) {
  SOTTO_ASSIGN_OR_RETURN(const SqlResult result,
                         transaction.Run("SELECT MAX(Version) FROM SottoSchema"));
  const int64_t* version = result.Number(0, 0);
  return version == nullptr ? 0 : *version;
}

absl::Status Newer(Database& database, int64_t found, int64_t known) {
  return DbError(absl::StatusCode::kFailedPrecondition, codes::kSchemaNewer, database.display_url(),
                 absl::StrCat("the database has schema version ", found,
                              ", but this version of sotto supports only up to ", known,
                              "; nothing was changed"));
}

absl::Status CreateOwnTables(SqlTransaction& transaction,
                             const std::vector<TableDefinition>& tables) {
  const absl::Status status = CreateUnresolvedTables(transaction, tables);
  const std::string code = ErrorCode(status);
  if (code != codes::kDbPermission && code != codes::kDbReadOnly) return status;
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kSchemaNotAllowed,
                    absl::StrCat(status.message(),
                                 "; the database owner must create sotto's tables with the SQL "
                                 "from `sotto store schema`"));
}

// Until the transaction's end; on MySQL, where statements like ours end transactions, until
// Unlock. On SQLite the transaction itself is the lock.
absl::Status Lock(SqlTransaction& transaction) {
  switch (transaction.dialect()) {
    case SqlDialect::kSqlite:
      return absl::OkStatus();
    case SqlDialect::kPostgres:
      return transaction.Run("SELECT pg_advisory_xact_lock(?)", {kSchemaLock}).status();
    case SqlDialect::kMysql:
      break;
  }
  const auto wait =
      std::chrono::floor<std::chrono::seconds>(internal::LockWait(transaction.deadline()));
  SOTTO_ASSIGN_OR_RETURN(const SqlResult result,
                         transaction.Run(absl::StrCat("SELECT GET_LOCK(", kMysqlSchemaLock, ", ?)"),
                                         {int64_t{wait.count()}}));
  const int64_t* got = result.Number(0, 0);
  if (got != nullptr && *got == 1) return absl::OkStatus();
  return DbError(absl::StatusCode::kUnavailable, codes::kDbLocked, transaction.where(),
                 "another node is creating the tables");
}

void Unlock(SqlTransaction& transaction) {
  if (transaction.dialect() != SqlDialect::kMysql) return;
  // A connection that is lost has given the lock back.
  transaction.Run(absl::StrCat("SELECT RELEASE_LOCK(", kMysqlSchemaLock, ")"))
      .status()
      .IgnoreError();
}

absl::Status DoSteps(Database& database, SqlTransaction& transaction, int64_t version) {
  SOTTO_RETURN_IF_ERROR(CreateOwnTables(transaction, {Bookkeeping(transaction.dialect())}));
  SOTTO_ASSIGN_OR_RETURN(int64_t done, VersionIn(transaction));
  if (done > version) return Newer(database, done, version);
  while (done < version) {
    ++done;
    SOTTO_RETURN_IF_ERROR(CreateOwnTables(transaction, StepOf(transaction.dialect(), done)));
    SOTTO_RETURN_IF_ERROR(
        transaction.Run(RecordOf(transaction.dialect()), {done, UnixMillis()}).status());
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<int64_t> ReadSchemaVersion(Database& database, SqlTime deadline) {
  const absl::StatusOr<int64_t> version =
      TransactForValue(database, SqlMode::kRead, &VersionIn, deadline);
  return ErrorCode(version.status()) == codes::kDbTableMissing ? 0 : version;
}

absl::Status EnsureSchema(Database& database, SqlTime deadline, int64_t version) {
  SOTTO_ASSIGN_OR_RETURN(const int64_t found, ReadSchemaVersion(database, deadline));
  if (found == version) return absl::OkStatus();
  if (found > version) return Newer(database, found, version);
  const auto make = [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_RETURN_IF_ERROR(Lock(transaction));
    const absl::Status status = DoSteps(database, transaction, version);
    Unlock(transaction);
    return status;
  };
  return database.Transact(SqlMode::kLocked, make, deadline);
}

absl::Status CreateMissingTables(Database& database, SqlTime deadline) {
  SOTTO_RETURN_IF_ERROR(CheckStore(database, /*create=*/true));
  SOTTO_RETURN_IF_ERROR(EnsureSchema(database, deadline));
  const auto create = [](SqlTransaction& transaction) {
    return CreateOwnTables(transaction, StepOf(transaction.dialect(), 1));
  };
  return database.Transact(SqlMode::kLocked, create, deadline);
}

bool IsNotAllowed(const absl::Status& status) {
  const std::string code = ErrorCode(status);
  return (code == codes::kSchemaNotAllowed && !absl::IsFailedPrecondition(status)) ||
         code == codes::kDbPermission || code == codes::kDbReadOnly;
}

std::vector<TableDefinition> AllTables(SqlDialect dialect) {
  std::vector<TableDefinition> tables = {{"Systems", SystemsTableSql(dialect)},
                                         Bookkeeping(dialect)};
  for (int64_t version = 1; version <= kSchemaVersion; ++version) {
    for (const TableDefinition& table : StepOf(dialect, version)) tables.push_back(table);
  }
  return tables;
}

std::string RecordVersionsSql(SqlDialect dialect) {
  std::string out;
  for (int64_t version = 1; version <= kSchemaVersion; ++version) {
    // The moment of a step done by hand is not known to a text.
    std::string filled = RecordOf(dialect);
    filled.replace(filled.find('?'), 1, absl::StrCat(version));
    filled.replace(filled.find('?'), 1, "0");
    absl::StrAppend(&out, filled, ";");
  }
  return out;
}

}  // namespace sotto
