#include "store/tables/lease_rows.h"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/substitute.h"
#include "crypto/secure_random.h"
#include "crypto/sha256.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "gossip/protocol/lease/values.h"
#include "store/sql/sql_internal.h"

namespace sotto {
namespace {

using lease::Row;

constexpr size_t kLeaseRowsPerRead = 8'192;
constexpr size_t kFreeRowsPerScan = 512;  // about one purge; parsing a backlog would delay renewals
constexpr int64_t kHangingWritesMax = 2;
constexpr char kFreeAction[] = "free";
constexpr char kHeldAction[] = "held ";

constexpr std::chrono::seconds kLeaseStatementTimeout{2};
constexpr std::chrono::seconds kLeaseRowLockWait{1};
static_assert(kLeaseRowLockWait < kLeaseStatementTimeout,
              "a blocked statement must report its cause");
static_assert(kLeaseRowsPerRead >= lease::kSessionsMax + 2,
              "a row that is cut off would look free");

SqlTime LeaseDeadline() { return SqlTime::clock::now() + kLeaseStatementTimeout; }

// The parts of the statements that differ between the servers.
struct LeaseDialect {
  const char* now_ms;
  const char* server;   // the arguments of CONCAT that identify the server's process
  const char* address;  // tells apart two clones whose `server` is equal
  const char* table;    // changes when the table is replaced
  const char* is_writable;
  const char* makes_durable;
  const char* insert;
  const char* if_absent;
  const char* lacks_key;        // false for a view, whose keys the catalog does not show
  const char* limit_waits;      // limits the next statement: $0 s for a lock, $1 s in all
  const char* running_queries;  // a table, and the start of a condition on a query's text
};

// PostgreSQL keeps its start time when it recovers from a backend's crash, so no commit may be lost
// then. The table's file changes with a restore and with TRUNCATE.
constexpr LeaseDialect kPostgresLeases{
    "CAST(EXTRACT(EPOCH FROM clock_timestamp()) * 1000 AS BIGINT)",
    "EXTRACT(EPOCH FROM pg_postmaster_start_time()), '/'",
    "''",
    "pg_relation_filenode('ClusterKeyHistory')",
    "NOT pg_is_in_recovery() AND current_setting('default_transaction_read_only') = 'off'",
    " AND CASE WHEN current_setting('synchronous_commit') = 'off' "
    "THEN set_config('synchronous_commit', 'local', true) ELSE '' END IS NOT NULL",
    "INSERT",
    " ON CONFLICT (ClusterName, At, Id) DO NOTHING",
    "EXISTS (SELECT 1 FROM pg_class c WHERE c.oid = CAST('ClusterKeyHistory' AS regclass) AND "
    "relkind IN ('r', 'p') AND NOT EXISTS (SELECT 1 FROM pg_index WHERE indrelid = c.oid AND "
    "indisunique AND indisvalid AND indpred IS NULL AND (SELECT COUNT(*) FROM pg_attribute WHERE "
    "attrelid = c.oid AND attnum = ANY(indkey) AND attname IN ('clustername', 'at', 'id')) = 3))",
    "SELECT set_config('lock_timeout', '$0s', true), "
    "set_config('statement_timeout', '$1s', true)",
    "pg_stat_activity WHERE state = 'active' AND query"};
// The upper bits of UUID_SHORT() are the server's start time. Reading them needs no privilege.
constexpr LeaseDialect kMysqlLeases{
    "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(3)) DIV 1000",
    "@@server_id, '/', UUID_SHORT() >> 24, '/'", "@@hostname, ':', @@port",
    "COALESCE((SELECT MAX(UNIX_TIMESTAMP(create_time)) FROM information_schema.tables WHERE "
    "table_schema = DATABASE() AND table_name = 'ClusterKeyHistory'), 0)",
    "CONCAT(@@GLOBAL.read_only) IN ('0', 'OFF') AND CONCAT(@@GLOBAL.innodb_read_only) IN ('0', "
    "'OFF')",
    "", "INSERT IGNORE", "",
    "(NOT EXISTS (SELECT 1 FROM information_schema.statistics WHERE table_schema = DATABASE() AND "
    "table_name = 'ClusterKeyHistory' AND non_unique = 0 GROUP BY index_name HAVING "
    "MIN(LOWER(column_name) IN ('clustername', 'at', 'id')) = 1) AND EXISTS (SELECT 1 FROM "
    "information_schema.tables WHERE table_schema = DATABASE() AND table_name = "
    "'ClusterKeyHistory' AND table_type = 'BASE TABLE'))",
    // Only MariaDB reads the text in /*M! */.
    "SET SESSION innodb_lock_wait_timeout = $0, lock_wait_timeout = $0 "
    "/*M! , max_statement_time = $1 */",
    "information_schema.processlist WHERE info"};

const LeaseDialect& LeaseDialectOf(SqlDialect dialect) {
  return dialect == SqlDialect::kMysql ? kMysqlLeases : kPostgresLeases;
}

// Expands the words with a $, and fills in the values. The cluster's name is the value of $CLUSTER.
// A missing identity note reads as an empty text.
// MySQL lets a write read its own table only through a derived table with an aggregate.
SqlStatement LeaseStatement(SqlDialect dialect, std::string_view cluster, std::string text,
                            const std::vector<SqlParam>& values) {
  const LeaseDialect& words = LeaseDialectOf(dialect);
  absl::StrReplaceAll(
      {{"$ALLOWED", "$WRITABLE AND NOT $MOVED$DURABLE"},
       {"$STAMP",
        "CONCAT($EPOCH, (SELECT v FROM (SELECT CONCAT('/', COALESCE(MAX(CASE WHEN Id = 'server' "
        "THEN KeyId END), ''), '/', COALESCE(MAX(CASE WHEN Id = 'floor' THEN KeyId END), '')) AS v "
        "FROM ClusterKeyHistory WHERE $ROWS AND Id IN ('server', 'floor')) AS s))"},
       {"$OPEN",
        "(SELECT n FROM (SELECT COUNT(*) AS n FROM ClusterKeyHistory WHERE $ROWS AND Id = "
        "'server') AS s) = 1"}},
      &text);
  absl::StrReplaceAll(
      {{"$MOVED", "EXISTS (SELECT 1 FROM ClusterMoves WHERE ClusterName = $CLUSTER)"},
       {"$IDENTITY",
        "(SELECT note FROM (SELECT COALESCE(MAX(Detail), '') AS note FROM ClusterKeyHistory WHERE "
        "ClusterName = $CLUSTER AND At = -2 AND Id = 'identity') AS i)"},
       {"$ROWS", "ClusterName = $CLUSTER AND At = -3"},
       {"$NOW", words.now_ms},
       {"$EPOCH", absl::StrCat("CONCAT(", words.server, ", ", words.table, ")")},
       {"$WRITABLE", words.is_writable},
       {"$DURABLE", words.makes_durable},
       {"$LACKS_KEY", words.lacks_key},
       {"$INSERT", words.insert},
       {"$IF_ABSENT", words.if_absent}},
      &text);
  std::vector<SqlParam> params;
  size_t next = 0;
  for (const char c : text) {
    if (c == '$') params.emplace_back(cluster);
    if (c == '?') params.push_back(values.at(next++));
  }
  return {absl::StrReplaceAll(text, {{"$CLUSTER", "?"}}), params};
}

std::string LockRowId(std::string_view name) { return Hex(Sha256(name).bytes).substr(0, 32); }

// "'ID', 'ID', …", or nothing.
std::string QuotedLockRowIds(const std::vector<std::string>& names) {
  return absl::StrJoin(names, ", ", [](std::string* out, const std::string& name) {
    absl::StrAppend(out, "'", LockRowId(name), "'");
  });
}

std::string SixteenHexDigits(uint64_t number) {
  return absl::StrCat(absl::Hex(number, absl::kZeroPad16));
}

std::string ActionOfHolder(uint64_t holder) {
  return holder == 0 ? kFreeAction : kHeldAction + SixteenHexDigits(holder);
}

// Returns the statements to try in turn, until one applies. The holder's random ID proves whose row
// it is, so only the other statements check the identity note. MySQL locks the rows that a write
// reads, and an ordinary renewal must not wait for a key transaction that changes the note.
std::vector<SqlStatement> LeaseWrites(SqlDialect dialect, std::string_view cluster,
                                      std::string_view identity, const lease::RowWrite& write) {
  using Condition = lease::RowWrite::Condition;
  const Row& row = write.row;
  const std::string id = row.type == Row::Type::kServer  ? "server"
                         : row.type == Row::Type::kFloor ? "floor"
                                                         : LockRowId(row.name);
  const std::string action = ActionOfHolder(row.holder);
  const std::string version = SixteenHexDigits(row.version);
  const std::string detail =
      absl::StrCat(" ", row.acquired_ms, " ", row.ttl.millis(), " ", row.name);
  const auto token = static_cast<int64_t>(row.token);
  const std::vector<SqlParam> values = {row.member, action, token, version, detail, id};
  const auto with = [&](std::string text, std::vector<SqlParam> more) {
    more.insert(more.begin(), values.begin(), values.end());
    return LeaseStatement(dialect, cluster, std::move(text), more);
  };
  const std::string update =
      "UPDATE ClusterKeyHistory SET Actor = ?, Action = ?, Generation = ?, KeyId = ?, Detail = "
      "CONCAT($NOW, ?) WHERE $ROWS AND Id = ? AND $ALLOWED AND ";
  if (write.condition == Condition::kRenewal) {
    return {with(update + "Action = ? AND $OPEN", {action}),
            with(update + "Generation < ? AND $OPEN AND $IDENTITY = ?", {token, identity})};
  }
  if (write.condition == Condition::kHolder) {
    return {with(update + "Action = ?", {ActionOfHolder(write.expected)})};
  }
  const std::string is_unchanged = "$STAMP = ? AND $IDENTITY = ? AND NOT $LACKS_KEY";
  // A purge names its rows, because MySQL would lock every row that a search passes.
  if (write.condition == Condition::kPurge) {
    return {LeaseStatement(
        dialect, cluster,
        "DELETE FROM ClusterKeyHistory WHERE $ROWS AND Id IN (" + QuotedLockRowIds(write.purged) +
            ") AND Action = ? AND Generation <= ? AND $ALLOWED AND " + is_unchanged,
        {action, token, write.stamp, identity})};
  }
  if (write.expected != 0) {
    return {with(update + "KeyId = ? AND " + is_unchanged,
                 {SixteenHexDigits(write.expected), write.stamp, identity})};
  }
  return {with(
      "$INSERT INTO ClusterKeyHistory (Actor, Action, Generation, KeyId, Detail, Id, ClusterName, "
      "At) SELECT ?, ?, ?, ?, CONCAT($NOW, ?), ?, $CLUSTER, -3 FROM (SELECT 1 AS one) AS d WHERE "
      "$ALLOWED AND " +
          is_unchanged + "$IF_ABSENT",
      {write.stamp, identity})};
}

// The first seven columns describe the server, and are the same in each row.
enum LeaseColumn : uint8_t {
  kWritableColumn,
  kMovedColumn,
  kNowColumn,
  kEpochColumn,
  kStampColumn,
  kIdentityColumn,
  kLacksKeyColumn,
  kIdColumn,
  kMemberColumn,
  kActionColumn,
  kTokenColumn,
  kVersionColumn,
  kDetailColumn
};

SqlStatement LeaseRead(SqlDialect dialect, std::string_view cluster, const lease::RowRead& read,
                       size_t limit) {
  const std::string is_named =
      absl::StrCat("Id IN ('server', 'floor'", read.names.empty() ? "" : ", ",
                   QuotedLockRowIds(read.names), ")");
  const std::string or_scanned = absl::StrCat(" OR Action <> 'free' OR Generation < h.now_ms - ",
                                              lease::kFreeRowLifetime.millis());
  // The named rows come first, because one that LIMIT cuts off would look free. Held ones follow.
  return LeaseStatement(
      dialect, cluster,
      absl::StrCat(
          "SELECT h.*, Id, Actor, Action, Generation, KeyId, Detail FROM (SELECT CASE WHEN "
          "$WRITABLE THEN 1 ELSE 0 END AS is_writable, CASE WHEN $MOVED THEN 1 ELSE 0 END AS "
          "is_moved, $NOW AS now_ms, $EPOCH AS epoch_text, $STAMP AS stamp, $IDENTITY AS "
          "owner_note, CASE WHEN $LACKS_KEY THEN 1 ELSE 0 END AS lacks_key) AS h LEFT JOIN "
          "ClusterKeyHistory ON $ROWS AND (",
          is_named, read.is_scan ? or_scanned : "", ") ORDER BY ", is_named,
          " DESC, Action DESC LIMIT ", limit),
      {});
}

std::string LeaseText(const SqlResult& result, size_t row, LeaseColumn column) {
  const std::string* text = result.Text(row, column);
  return text == nullptr ? "" : *text;
}

int64_t LeaseNumber(const SqlResult& result, size_t row, LeaseColumn column) {
  const int64_t* number = result.Number(row, column);
  return number == nullptr ? 0 : *number;
}

std::optional<Row> ParseLeaseRow(const SqlResult& result, size_t index) {
  const std::string action = LeaseText(result, index, kActionColumn);
  const std::vector<std::string> words =
      absl::StrSplit(LeaseText(result, index, kDetailColumn), ' ');
  Row row{.member = LeaseText(result, index, kMemberColumn),
          .token = static_cast<uint64_t>(LeaseNumber(result, index, kTokenColumn))};
  int64_t ttl_ms = 0;
  const bool is_valid =
      words.size() >= 4 && absl::SimpleAtoi(words[0], &row.written_ms) &&
      absl::SimpleAtoi(words[1], &row.acquired_ms) && absl::SimpleAtoi(words[2], &ttl_ms) &&
      std::min({row.written_ms, row.acquired_ms, ttl_ms}) >= 0 &&
      ttl_ms <= lease::kTtlMax.millis() && row.token <= 2 * lease::kTokenFloorMax &&
      absl::SimpleHexAtoi(LeaseText(result, index, kVersionColumn), &row.version) &&
      row.version != 0 &&
      (action == kFreeAction ||
       (action.starts_with(kHeldAction) &&
        absl::SimpleHexAtoi(action.substr(sizeof kHeldAction - 1), &row.holder)));
  if (!is_valid) return std::nullopt;
  row.ttl = Duration::Millis(ttl_ms);
  row.name = words[3];
  return row;
}

absl::StatusOr<lease::RowSnapshot> ParseLeaseRows(const SqlResult& result,
                                                  const lease::RowRead& read,
                                                  const std::string& where) {
  lease::RowSnapshot snapshot{LeaseText(result, 0, kEpochColumn),
                              LeaseText(result, 0, kStampColumn),
                              LeaseNumber(result, 0, kNowColumn)};
  snapshot.lacks_key = LeaseNumber(result, 0, kLacksKeyColumn) != 0;
  for (size_t i = 0; i < result.rows.size() && result.Text(i, kIdColumn) != nullptr; ++i) {
    const std::string id = LeaseText(result, i, kIdColumn);
    const std::optional<Row> row = ParseLeaseRow(result, i);
    const bool is_lock = id != "server" && id != "floor";
    if (row && !is_lock) {
      (id == "server" ? snapshot.server : snapshot.floor) = *row;
    } else if (row && LockRowId(row->name) == id) {
      snapshot.locks[row->name] = *row;
    } else if (!is_lock || std::ranges::count(read.names, id, LockRowId) > 0) {
      return internal::DbError(absl::StatusCode::kDataLoss, codes::kDbCorrupt, where,
                               "a lock row in ClusterKeyHistory is damaged. Stop the jobs that use "
                               "locks, and delete this cluster's row with At = -3 and Id = '" +
                                   id + "'");
    }
  }
  return snapshot;
}

}  // namespace

LeaseRows::LeaseRows(std::shared_ptr<Database> database, std::string cluster,
                     Database::Body check_owner)
    : database_(std::move(database)),
      cluster_(std::move(cluster)),
      check_owner_(std::move(check_owner)),
      tag_(SixteenHexDigits(RandomSeed64().value_or(0))) {}

// A statement that has timed out may still wait on the server. The next ones therefore set time
// limits on the server, so that connections do not pile up behind a locked table.
absl::StatusOr<SqlResult> LeaseRows::Run(const SqlStatement& statement) {
  if (connection_ == nullptr) {
    SOTTO_ASSIGN_OR_RETURN(connection_, database_->Connect(LeaseDeadline()));
  }
  absl::StatusOr<SqlResult> result;
  if ((has_timed_out_ || may_have_hanging_writes_) && connection_->CanBatch()) {
    const SqlStatement limit(
        absl::Substitute(LeaseDialectOf(database_->dialect()).limit_waits,
                         kLeaseRowLockWait.count(), kLeaseStatementTimeout.count()),
        {});
    SqlReply reply = connection_->RunBatch({.statements = {limit, statement}}, LeaseDeadline());
    result = reply.status.ok() ? absl::StatusOr<SqlResult>(std::move(reply.results.back()))
                               : reply.status;
  } else {
    result = connection_->Run(statement.sql(), statement.params(), LeaseDeadline());
  }
  has_timed_out_ =
      !result.ok() && (has_timed_out_ || ErrorCode(result.status()) == codes::kDbTimeout);
  if (!result.ok()) Disconnect();
  return result;
}

// A role sees its own sessions without a grant. A server that hides them must still grant locks.
absl::StatusOr<int64_t> LeaseRows::CountHangingWrites() {
  const absl::StatusOr<SqlResult> result = Run(
      {absl::StrCat("SELECT COUNT(*) FROM ", LeaseDialectOf(database_->dialect()).running_queries,
                    " LIKE CONCAT('%/* sotto ', '", tag_, " */%')"),
       {}});
  if (ErrorCode(result.status()) == codes::kDbTimeout) return result.status();
  const int64_t* count = result.ok() ? result->Number(0, 0) : nullptr;
  return count == nullptr ? 0 : *count;
}

// No time limit ends a commit that waits, as for a synchronous standby, and the server keeps its
// connection after this node has closed it. So the node counts those before it risks another.
absl::StatusOr<bool> LeaseRows::RunWrite(const SqlStatement& statement) {
  int64_t hanging = 0;
  if (may_have_hanging_writes_) {
    SOTTO_ASSIGN_OR_RETURN(hanging, CountHangingWrites());
  }
  if (hanging >= kHangingWritesMax) {
    return internal::DbError(absl::StatusCode::kDeadlineExceeded, codes::kDbTimeout,
                             database_->display_url(),
                             "earlier writes of this node still hang on the server. Check its "
                             "synchronous standby, its disk and its open transactions");
  }
  const absl::StatusOr<SqlResult> result =
      Run({absl::StrCat("/* sotto ", tag_, " */ ", statement.sql()), statement.params()});
  const std::string code = ErrorCode(result.status());
  if (code == codes::kDbTimeout || code == codes::kDbConnectionLost)
    may_have_hanging_writes_ = true;
  SOTTO_RETURN_IF_ERROR(result.status());
  if (hanging == 0 && result->changed > 0) may_have_hanging_writes_ = false;
  return result->changed > 0;
}

// A scan expects as many held rows as the last one found. If more fill its result, it is repeated.
absl::StatusOr<SqlResult> LeaseRows::RunRead(const lease::RowRead& read) {
  const size_t limit =
      std::min(read.names.size() + held_rows_ + kFreeRowsPerScan, kLeaseRowsPerRead);
  SOTTO_ASSIGN_OR_RETURN(SqlResult result,
                         Run(LeaseRead(database_->dialect(), cluster_, read, limit)));
  if (!read.is_scan) return result;
  held_rows_ = 0;
  for (size_t i = 0; i < result.rows.size(); ++i) {
    held_rows_ += LeaseText(result, i, kActionColumn) != kFreeAction;
  }
  const bool may_lack_held_rows = result.rows.size() == limit && limit < kLeaseRowsPerRead &&
                                  LeaseText(result, limit - 1, kActionColumn) != kFreeAction;
  if (!may_lack_held_rows) return result;
  return Run(LeaseRead(database_->dialect(), cluster_, read, kLeaseRowsPerRead));
}

absl::StatusOr<lease::RowSnapshot> LeaseRows::Read(const lease::RowRead& read) {
  const std::string& where = database_->display_url();
  SOTTO_ASSIGN_OR_RETURN(const SqlResult result, RunRead(read));
  if (LeaseNumber(result, 0, kWritableColumn) == 0) {
    Disconnect();  // a new connection may lead to the new primary
    return internal::DbReadOnly(where);
  }
  if (LeaseNumber(result, 0, kMovedColumn) != 0) {
    return internal::DbError(absl::StatusCode::kPermissionDenied, codes::kDbReadOnly, where,
                             "`sotto store copy` has moved the cluster, or is still running");
  }
  if (std::string identity = LeaseText(result, 0, kIdentityColumn); identity != identity_) {
    identity_.reset();
    SqlTransaction statements(*connection_, where, LeaseDeadline(), false);
    SOTTO_RETURN_IF_ERROR(check_owner_(statements));
    identity_ = std::move(identity);
  }
  return ParseLeaseRows(result, read, where);
}

absl::StatusOr<bool> LeaseRows::Write(const lease::RowWrite& write) {
  if (!identity_) SOTTO_RETURN_IF_ERROR(Read({}).status());
  for (const SqlStatement& one : LeaseWrites(database_->dialect(), cluster_, *identity_, write)) {
    const absl::StatusOr<bool> is_applied = RunWrite(one);
    // The server has rolled it back in favour of a rival's statement. A release must be repeated.
    const bool is_release = write.condition == lease::RowWrite::Condition::kHolder;
    if (!is_release && ErrorCode(is_applied.status()) == codes::kDbConflict) return false;
    if (!is_applied.ok() || *is_applied) return is_applied;
  }
  return false;
}

absl::StatusOr<std::set<std::string>> LeaseRows::ReadMembers() {
  SOTTO_ASSIGN_OR_RETURN(
      const SqlResult result,
      Run({"SELECT Name FROM ClusterMembers WHERE ClusterName = ?", {cluster_}}));
  std::set<std::string> names;
  for (size_t i = 0; i < result.rows.size(); ++i) {
    if (const std::string* name = result.Text(i, 0)) names.insert(*name);
  }
  return names;
}

absl::StatusOr<std::string> ReadWritableServer(SqlConnection& connection, SqlTime deadline) {
  const LeaseDialect& words = LeaseDialectOf(connection.dialect());
  const std::string sql = absl::StrCat("SELECT CASE WHEN ", words.is_writable, " THEN CONCAT(",
                                       words.server, ", ' ', ", words.address, ") ELSE '' END");
  SOTTO_ASSIGN_OR_RETURN(const SqlResult result, connection.Run(sql, {}, deadline));
  const std::string* server = result.Text(0, 0);
  return server == nullptr ? "" : *server;
}

bool IsEpochOfServer(std::string_view epoch, const std::string& server) {
  return epoch.starts_with(server.substr(0, server.find(' ')));
}

// The row names no epoch, so each node still waits one TTL.
absl::Status AddLockServerRow(SqlTransaction& transaction, std::string_view cluster) {
  SOTTO_ASSIGN_OR_RETURN(const uint64_t version, RandomSeed64());
  return transaction
      .Run(
          LeaseStatement(transaction.dialect(), cluster,
                         "$INSERT INTO ClusterKeyHistory (ClusterName, At, Id, Action, Generation, "
                         "KeyId, Detail) VALUES ($CLUSTER, -3, 'server', 'free', 0, ?, "
                         "CONCAT($NOW, ' ', $NOW, ' 0 new'))$IF_ABSENT",
                         {SixteenHexDigits(version | 1)}))
      .status();
}

bool IsLockServerRow(const SqlValue& at, const SqlValue& id) {
  return at == SqlValue(int64_t{-3}) && id == SqlValue("server");
}

absl::Status DeleteLockServerRow(SqlTransaction& transaction, std::string_view cluster) {
  return transaction
      .Run("DELETE FROM ClusterKeyHistory WHERE ClusterName = ? AND At = -3 AND Id = 'server'",
           {cluster})
      .status();
}

// Tokens follow the clock. So the clock bounds those that a rollback has lost, and those that the
// database grants before the reset finishes.
absl::StatusOr<LockRowsSummary> SummarizeLockRows(SqlTransaction& transaction,
                                                  std::string_view cluster) {
  SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
  SOTTO_ASSIGN_OR_RETURN(
      const SqlResult result,
      transaction.Run(LeaseStatement(
          transaction.dialect(), cluster,
          absl::StrCat(
              "SELECT COUNT(CASE WHEN Id = 'server' THEN 1 END), MAX(GREATEST(Generation, $NOW + ",
              lease::kTtlMax.millis(), ")) FROM ClusterKeyHistory WHERE $ROWS"),
          {})));
  const int64_t *servers = result.Number(0, 0), *token = result.Number(0, 1);
  return LockRowsSummary{
      servers != nullptr && *servers > 0,
      token == nullptr ? 0 : static_cast<uint64_t>(std::max<int64_t>(*token, 0))};
}

}  // namespace sotto
