#include "store/systems_rows.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/sql/sql_internal.h"
#include "store/table_creation.h"

namespace sotto {
namespace {

using internal::DbError;

// A collation may take many names for one; in a table without a primary key all of them are there.
constexpr size_t kRowsMax = 64;

std::string_view BytesOfValue(SqlDialect dialect) {
  switch (dialect) {
    case SqlDialect::kSqlite:
      return "length(CAST(Value AS BLOB))";
    case SqlDialect::kPostgres:
      return "octet_length(CAST(Value AS text))";
    case SqlDialect::kMysql:
      break;
  }
  return "octet_length(Value)";
}

// Name, length, and the value where it is no longer than allowed: a row of the wrong shape is told
// without being copied.
std::string SelectRows(SqlDialect dialect, RowLock lock) {
  const std::string bytes(BytesOfValue(dialect));
  return absl::StrCat("SELECT Name, ", bytes, ", CASE WHEN ", bytes, " <= ", kSystemsValueBytesMax,
                      " THEN Value END FROM Systems WHERE Name = ? LIMIT ", kRowsMax,
                      lock == RowLock::kForUpdate ? std::string(SqlForUpdate(dialect)) : "");
}

std::string TypeOf(const SqlValue& value) {
  if (const auto* other = std::get_if<SqlOther>(&value)) return other->type;
  if (std::holds_alternative<int64_t>(value)) return "integer";
  return std::holds_alternative<std::string>(value) ? "text" : "null";
}

absl::Status InvalidRow(const SqlTransaction& transaction, std::string_view code,
                        const std::string& message) {
  return DbError(absl::StatusCode::kInvalidArgument, code, transaction.where(), message);
}

absl::StatusOr<std::string> ValueOf(const SqlTransaction& transaction, const std::string& name,
                                    SqlRow& row) {
  const auto* bytes = std::get_if<int64_t>(&row[1]);
  if (bytes != nullptr && *bytes > static_cast<int64_t>(kSystemsValueBytesMax)) {
    return InvalidRow(transaction, codes::kKeyTooLong,
                      absl::StrCat("the value of the database row ", name, " is longer than ",
                                   kSystemsValueBytesMax, " bytes"));
  }
  auto* text = std::get_if<std::string>(&row[2]);
  if (text != nullptr) return std::move(*text);
  return InvalidRow(transaction, codes::kKeyRowType,
                    absl::StrCat("the value of the database row ", name, " is of type ",
                                 TypeOf(row[2]), ", not text"));
}

absl::Status ClashOf(const SqlTransaction& transaction, const std::string& name) {
  return DbError(
      absl::StatusCode::kFailedPrecondition, codes::kRowNameClash, transaction.where(),
      absl::StrCat("the Systems table has a row whose name differs from ", name,
                   " only in case or whitespace, and the database treats the two names as equal"));
}

}  // namespace

SqlStatement SystemsRowQuery(SqlDialect dialect, std::string_view name, RowLock lock) {
  return {SelectRows(dialect, lock), {name}};
}

absl::StatusOr<std::string> ReadSystemsRow(SqlTransaction& transaction, std::string_view name,
                                           RowLock lock) {
  SOTTO_ASSIGN_OR_RETURN(SqlResult result,
                         transaction.Run(SystemsRowQuery(transaction.dialect(), name, lock)));
  const std::string wanted(name);
  SqlRow* found = nullptr;
  size_t count = 0;
  for (SqlRow& row : result.rows) {
    const auto* own_name = std::get_if<std::string>(&row[0]);
    if (own_name == nullptr || *own_name != name) continue;
    found = &row;
    ++count;
  }
  if (count > 1 || result.rows.size() == kRowsMax) {
    return InvalidRow(transaction, codes::kKeyRowDuplicate,
                      absl::StrCat("the Systems table has several rows named ", wanted));
  }
  if (found == nullptr) {
    return DbError(absl::StatusCode::kNotFound, codes::kRowMissing, transaction.where(),
                   absl::StrCat("the Systems table has no row named ", wanted));
  }
  return ValueOf(transaction, wanted, *found);
}

absl::Status AddSystemsRow(SqlTransaction& transaction, std::string_view name,
                           std::string_view value) {
  const absl::StatusOr<SqlResult> added =
      transaction.Run("INSERT INTO Systems (Name, Value) VALUES (?, ?)", {name, value});
  if (ErrorCode(added.status()) == codes::kSchemaNotAllowed) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kSchemaNotAllowed,
                        absl::StrCat(added.status().message(),
                                     ". sotto sets only Name and Value. Give the table's other "
                                     "NOT NULL columns defaults, or insert the row ",
                                     std::string(name), " yourself"));
  }
  if (ErrorCode(added.status()) != codes::kDbDuplicate) return added.status();
  const std::string text(name);
  // A row of that very name is another writer's, who was quicker: begin again, and find it.
  // PostgreSQL answers nothing more in this transaction.
  if (transaction.dialect() != SqlDialect::kPostgres) {
    const absl::StatusOr<std::string> again = ReadSystemsRow(transaction, name);
    if (ErrorCode(again.status()) == codes::kRowMissing) return ClashOf(transaction, text);
  }
  return DbError(absl::StatusCode::kAborted, codes::kDbConflict, transaction.where(),
                 absl::StrCat("another process added the row ", text, " at the same time"));
}

absl::Status SetSystemsRow(SqlTransaction& transaction, std::string_view name,
                           std::string_view value) {
  SOTTO_ASSIGN_OR_RETURN(
      const SqlResult result,
      transaction.Run("UPDATE Systems SET Value = ? WHERE Name = ?", {value, name}));
  if (result.changed == 1) return absl::OkStatus();
  return InvalidRow(transaction, codes::kKeyRowDuplicate,
                    absl::StrCat("the Systems table has ", result.changed,
                                 " rows that match the name ", std::string(name)));
}

absl::Status CheckSystemsTable(Database& database) {
  return database.Transact(SqlMode::kRead, [](SqlTransaction& transaction) {
    return transaction.Run("SELECT Name, Value FROM Systems WHERE 1 = 0").status();
  });
}

std::string SystemsTableSql(SqlDialect dialect) {
  return absl::StrCat(
      "CREATE TABLE IF NOT EXISTS Systems (Name VARCHAR(64) PRIMARY KEY, Value VARCHAR(1024))",
      dialect == SqlDialect::kMysql ? " CHARACTER SET utf8mb4 COLLATE utf8mb4_bin" : "");
}

absl::Status CreateSystemsTable(Database& database) {
  return database.Transact(SqlMode::kLocked, [](SqlTransaction& transaction) {
    return CreateUnresolvedTables(transaction,
                                  {{"Systems", SystemsTableSql(transaction.dialect())}});
  });
}

}  // namespace sotto
