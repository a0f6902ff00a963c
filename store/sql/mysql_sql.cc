#include "store/sql/mysql_sql.h"

#ifndef SOTTO_NO_LIBMARIADB

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <future>
#include <initializer_list>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "gossip/base/check.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/no_sigpipe.h"
#include "gossip/base/start_thread.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/files/file_rules.h"
#include "store/sql/connect_check.h"
#include "store/sql/interrupt.h"
#include "store/sql/libmariadb.h"
#include "store/sql/server_list.h"
#include "store/sql/sql_internal.h"

namespace sotto {
namespace {

using internal::DbError;
using internal::FirstLine;
using internal::LeftUntil;
using std::chrono::milliseconds;

constexpr unsigned kBinaryCharset = 63;
// ER_BINLOG_STMT_MODE_AND_ROW_ENGINE.
constexpr unsigned kLogsStatements = 1665;
// Enough for an operation that is told again and again that its time is over.
constexpr int kStepsToGiveUp = 1000;
// Read before the first statement of ours.
constexpr char kSession[] =
    "SET SESSION sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', autocommit = 1, "
    "completion_type = 0";
constexpr char kResetWaitTimeout[] = "SET SESSION wait_timeout = DEFAULT";
constexpr char kAuthPlugins[] =
    "mysql_native_password,client_ed25519,parsec,caching_sha2_password,sha256_password";
// Managed servers ask for a login token with this plugin. It sends the password unchanged.
constexpr char kClearTextPlugin[] = "mysql_clear_password";
// CR_PLUGIN_NOT_ALLOWED.
constexpr unsigned kPluginNotAllowed = 5010;

struct ErrorRow {
  absl::StatusCode kind;
  std::string_view code;
  std::initializer_list<unsigned> numbers;
};

constexpr ErrorRow kErrors[] = {
    {absl::StatusCode::kUnauthenticated,
     codes::kDbAuthFailed,
     {1045, 1129, 1130, 1251, 1275, 1524, 1698, 1820, 1862, 2059, 2061, 3118, 3955, 4150, 4151}},
    {absl::StatusCode::kFailedPrecondition,
     codes::kDbBinlogFormat,
     {1598, 1661, 1662, 1663, 1664, 1665, 1666}},
    {absl::StatusCode::kAborted, codes::kDbConflict, {1020, 1213, 1317, 3100, 3101}},
    {absl::StatusCode::kUnavailable,
     codes::kDbConnectionLost,
     {1053, 1158, 1159, 1160, 1161, 1184, 1927, 2006, 2012, 2013, 2055, 4031}},
    {absl::StatusCode::kDataLoss, codes::kDbCorrupt, {1194, 1195, 1712, 1877, 1932, 3000}},
    {absl::StatusCode::kNotFound, codes::kDbDatabaseMissing, {1049}},
    {absl::StatusCode::kAlreadyExists, codes::kDbDuplicate, {1050, 1062}},
    {absl::StatusCode::kResourceExhausted,
     codes::kDbFull,
     {1021, 1028, 1114, 1197, 1206, 1705, 3019}},
    {absl::StatusCode::kUnavailable, codes::kDbHostUnknown, {2005}},
    {absl::StatusCode::kUnavailable, codes::kDbLocked, {1205, 1223, 3572}},
    {absl::StatusCode::kPermissionDenied, codes::kDbPermission, {1044, 1142, 1143, 1227, 1370}},
    {absl::StatusCode::kPermissionDenied, codes::kDbReadOnly, {1036, 1290, 1792, 1836, 1874}},
    {absl::StatusCode::kUnavailable, codes::kDbRefused, {1047, 3032}},
    {absl::StatusCode::kNotFound, codes::kDbTableMissing, {1146}},
    {absl::StatusCode::kDeadlineExceeded, codes::kDbTimeout, {1969, 3024}},
    {absl::StatusCode::kUnauthenticated, codes::kDbTlsFailed, {3159}},
    {absl::StatusCode::kUnavailable, codes::kDbTooManyClients, {1040, 1203, 1226, 1637}},
    {absl::StatusCode::kInvalidArgument, codes::kKeyTooLong, {1406}},
    {absl::StatusCode::kFailedPrecondition, codes::kSchemaNotAllowed, {1364, 1423}},  // no default
};

// The errno in "Can't connect to server on 'db' (111)"; 0 if there is none.
int ErrnoIn(std::string_view text) {
  const size_t open = text.rfind('(');
  if (open == std::string_view::npos) return 0;
  int number = 0;
  std::from_chars(text.data() + open + 1, text.data() + text.size(), number);
  return number;
}

// `number` as a word of its own.
bool HasNumber(std::string_view text, int number) {
  const std::string digits = absl::StrCat(number);
  const auto is_digit = [text](size_t at) {
    return at < text.size() && text[at] >= '0' && text[at] <= '9';
  };
  for (size_t at = text.find(digits); at != text.npos; at = text.find(digits, at + 1)) {
    if ((at == 0 || !is_digit(at - 1)) && !is_digit(at + digits.size())) return true;
  }
  return false;
}

absl::Status FromNoConnection(int error, const std::string& where, const std::string& text) {
  switch (error) {
    case EACCES:
      return DbError(absl::StatusCode::kPermissionDenied, codes::kDbUnreadable, where, text);
    case ECONNREFUSED:
    case ENOENT:
      return DbError(absl::StatusCode::kUnavailable, codes::kDbRefused, where, text);
    default:
      return DbError(absl::StatusCode::kUnavailable, codes::kDbHostUnreachable, where, text);
  }
}

absl::Status FromTls(const std::string& where, const std::string& text) {
  struct Row {
    std::string_view words, code;
  };
  for (const Row& row : {Row{"server does not support it", codes::kDbTlsNotOffered},
                         Row{"Validation of SSL server certificate failed", codes::kDbTlsWrongName},
                         Row{"Hostname verification failed", codes::kDbTlsWrongName},
                         Row{"certificate", codes::kDbTlsUntrusted}}) {
    if (text.find(row.words) != std::string::npos) {
      return DbError(absl::StatusCode::kUnauthenticated, row.code, where, text);
    }
  }
  return internal::MarkIfHandshakeBroke(
      DbError(absl::StatusCode::kUnauthenticated, codes::kDbTlsFailed, where, text), text);
}

// `text` is libmariadb's or the server's. Statements hold values, and so may a message about one
// that no row above names.
absl::Status FromNumber(unsigned number, const std::string& where, const std::string& text,
                        bool has_values) {
  if (number == 2002 || number == 2003) return FromNoConnection(ErrnoIn(text), where, text);
  if (number == 2026) return FromTls(where, text);
  // "Got error 28 … from storage engine", "… (Errcode: 28 …)".
  for (const unsigned of_disk : {1u, 3u, 14u, 1004u, 1005u, 1026u, 1030u, 1180u}) {
    if (number != of_disk) continue;
    if (HasNumber(text, ENOSPC) || HasNumber(text, EDQUOT)) {
      return DbError(absl::StatusCode::kResourceExhausted, codes::kDbFull, where, text);
    }
    if (HasNumber(text, EROFS)) {
      return DbError(absl::StatusCode::kPermissionDenied, codes::kDbReadOnly, where, text);
    }
  }
  for (const ErrorRow& row : kErrors) {
    if (std::ranges::count(row.numbers, number) == 0) continue;
    const bool is_about_value = row.code == codes::kDbDuplicate || row.code == codes::kKeyTooLong;
    return DbError(
        row.kind, row.code, where,
        is_about_value ? absl::StrCat("the server rejected a value (", number, ")") : text);
  }
  return DbError(absl::StatusCode::kUnavailable, codes::kDbUnavailable, where,
                 has_values ? absl::StrCat("the server rejected the statement (MySQL ", number, ")")
                            : absl::StrCat(text, " (MySQL ", number, ")"));
}

// If TLS is required, Connector/C reports a refusal that replaces the server's greeting as error
// 2002, and has the server's number only in its text. Returns that number, or nothing.
std::optional<unsigned> EarlyRefusalIn(std::string_view text) {
  constexpr std::string_view kMark = "cannot be verified:";
  const size_t mark = text.find(kMark);
  if (mark == text.npos) return std::nullopt;
  const size_t start = std::min(text.find_first_not_of(" \n", mark + kMark.size()), text.size());
  unsigned number = 0;
  std::from_chars(text.data() + start, text.data() + text.size(), number);
  return number;
}

// Anyone on the path can forge the packet, so only the numbers that a server sends this early keep
// their meaning.
absl::Status FromEarlyRefusal(unsigned number, const std::string& where, const std::string& text) {
  constexpr std::array kEarly = {1040u, 1047u, 1053u, 1129u, 1130u, 3032u};
  if (std::ranges::count(kEarly, number) > 0) return FromNumber(number, where, text, false);
  return DbError(absl::StatusCode::kUnavailable, codes::kDbUnavailable, where, text);
}

SqlValue MysqlValue(const MYSQL_FIELD& field, const char* data, size_t size) {
  if (data == nullptr) return SqlValue();
  const std::string_view text(data, size);
  switch (field.type) {
    case MYSQL_TYPE_TINY:
    case MYSQL_TYPE_SHORT:
    case MYSQL_TYPE_LONG:
    case MYSQL_TYPE_LONGLONG:
    case MYSQL_TYPE_INT24:
    case MYSQL_TYPE_YEAR: {
      int64_t number = 0;
      const auto read = std::from_chars(text.data(), text.data() + text.size(), number);
      if (read.ec != std::errc()) return SqlValue(SqlOther{"bigint unsigned"});
      return SqlValue(number);
    }
    case MYSQL_TYPE_VARCHAR:
    case MYSQL_TYPE_VAR_STRING:
    case MYSQL_TYPE_STRING:
    case MYSQL_TYPE_TINY_BLOB:
    case MYSQL_TYPE_MEDIUM_BLOB:
    case MYSQL_TYPE_LONG_BLOB:
    case MYSQL_TYPE_BLOB:
      if (field.charsetnr == kBinaryCharset) return SqlValue(SqlOther{"binary"});
      return SqlValue(std::string(text));
    default:
      return SqlValue(SqlOther{absl::StrCat("MySQL type ", static_cast<int>(field.type))});
  }
}

// Shuts a socket down at a deadline or an interrupt, unless it is destroyed first. Some versions of
// libmariadb do the TLS handshake in blocking mode, even within a non-blocking call.
class SocketWatchdog {
 public:
  // The socket is duplicated, because libmariadb may close its descriptor at any time.
  SocketWatchdog(int socket, SqlTime deadline) : socket_(fcntl(socket, F_DUPFD_CLOEXEC, 0)) {
    const auto watch = [this, deadline, done = done_.get_future().share()] {
      if (done.wait_until(deadline) != std::future_status::ready)
        shutdown(socket_.get(), SHUT_RDWR);
    };
    if (socket_.ok()) StartThread(&thread_, watch).IgnoreError();
    // Out of threads or descriptors: fail this attempt instead of risking a hang.
    if (!thread_.joinable()) shutdown(socket, SHUT_RDWR);
  }
  ~SocketWatchdog() {
    done_.set_value();
    if (thread_.joinable()) thread_.join();
  }
  SocketWatchdog(const SocketWatchdog&) = delete;
  SocketWatchdog& operator=(const SocketWatchdog&) = delete;

 private:
  const Descriptor socket_;
  const InterruptibleSocket interruptible_{socket_.get()};
  std::promise<void> done_;
  std::thread thread_;
};

// Waits for the server's first bytes, and leaves them unread. Returns nullopt if the connection
// fails. libmariadb would take the text of another protocol for a huge length, and wait for more.
std::optional<bool> GreetsInOtherProtocol(int socket, SqlTime deadline) {
  if ((internal::PollUntil(socket, POLLIN, -1, deadline) & POLLERR) != 0) return std::nullopt;
  // A greeting is far below 64 KiB. After its header comes the version, 10, or 0xff for an error.
  std::array<uint8_t, 5> head{};
  return recv(socket, head.data(), head.size(), MSG_PEEK | MSG_DONTWAIT) == std::ssize(head) &&
         (head[2] != 0 || (head[4] != 10 && head[4] != 0xff));
}

using MysqlResult = std::unique_ptr<MYSQL_RES, decltype(&::mysql_free_result)>;

// The host argument of a new connection. libmariadb would resolve a name itself, with no deadline,
// and it has no separate option for the address. It reads this text once to open the socket, and
// again after the server's greeting, as the name that the certificate must have. The text therefore
// holds the address first, and the name afterwards.
class HostArgument {
 public:
  explicit HostArgument(const ServerPlace& place) : name_(place.host), text_(place.address) {
    text_.resize(std::max(text_.size(), name_.size()));
  }

  const char* get() const { return name_.empty() ? nullptr : text_.c_str(); }
  void ChangeToName() {
    std::fill(std::copy(name_.begin(), name_.end(), text_.begin()), text_.end(), '\0');
  }
  // False if a version of libmariadb has copied the text earlier.
  bool WasNameUsed(const MYSQL& connected) const {
    return connected.host != nullptr && connected.host == name_;
  }

 private:
  const std::string name_;
  std::string text_;
};

// A handle of libmariadb whose calls end by a deadline.
class MysqlHandle {
 public:
  explicit MysqlHandle(const Libmariadb& lib) : lib_(lib), mysql_(lib.mysql_init(nullptr)) {
    SOTTO_CHECK(mysql_ != nullptr);
  }
  ~MysqlHandle() { Close(); }
  MysqlHandle(MysqlHandle&& other) noexcept
      : lib_(other.lib_), mysql_(std::exchange(other.mysql_, nullptr)) {}
  MysqlHandle& operator=(MysqlHandle&&) = delete;

  MYSQL* get() const { return mysql_; }

  void Close() {
    if (mysql_ == nullptr) return;
    const NoSigpipe quiet;
    lib_.mysql_close(mysql_);
    mysql_ = nullptr;
  }

  // Runs an operation: `start` and `go_on` give what libmariadb waits for, 0 when it is done. False
  // if the deadline came first; the handle is then good for nothing but closing. `go_on` may
  // extend the deadline.
  bool Drive(const std::function<int()>& start, const std::function<int(int)>& go_on,
             const SqlTime& deadline) {
    const NoSigpipe quiet;
    int waits_for = start();
    while (waits_for != 0) {
      const int got = Await(waits_for, deadline);
      if (got == 0) {
        GiveUp(go_on);
        return false;
      }
      waits_for = go_on(got);
    }
    return true;
  }

 private:
  int Await(int waits_for, SqlTime deadline) const {
    const int events = ((waits_for & MYSQL_WAIT_READ) != 0 ? POLLIN : 0) |
                       ((waits_for & MYSQL_WAIT_WRITE) != 0 ? POLLOUT : 0) |
                       ((waits_for & MYSQL_WAIT_EXCEPT) != 0 ? POLLPRI : 0);
    const int ready = internal::PollUntil(lib_.mysql_get_socket(mysql_), events, -1, deadline);
    if (ready == 0) return 0;
    int got = 0;
    if ((ready & (POLLIN | POLLHUP | POLLERR)) != 0) got |= waits_for & MYSQL_WAIT_READ;
    if ((ready & (POLLOUT | POLLHUP | POLLERR)) != 0) got |= waits_for & MYSQL_WAIT_WRITE;
    if ((ready & POLLPRI) != 0) got |= waits_for & MYSQL_WAIT_EXCEPT;
    return got != 0 ? got : waits_for & (MYSQL_WAIT_READ | MYSQL_WAIT_WRITE);
  }

  // The operation lives on a stack of its own, which is to be left in good order: each of its waits
  // ends at once until it has failed.
  void GiveUp(const std::function<int(int)>& go_on) {
    const my_socket fd = lib_.mysql_get_socket(mysql_);
    if (fd >= 0) shutdown(fd, SHUT_RDWR);
    int waits_for = go_on(MYSQL_WAIT_TIMEOUT);
    for (int i = 0; waits_for != 0 && i < kStepsToGiveUp; ++i) {
      waits_for = go_on(MYSQL_WAIT_TIMEOUT);
    }
    // Better a leak than a stack that is freed while in use.
    if (waits_for != 0) mysql_ = nullptr;
  }

  const Libmariadb& lib_;
  MYSQL* mysql_;
};

class MysqlConnection : public SqlConnection {
 public:
  MysqlConnection(const Libmariadb& lib, std::string where, MysqlHandle handle)
      : lib_(lib), where_(std::move(where)), handle_(std::move(handle)) {
    is_mariadb_ = lib_.mariadb_connection(handle_.get()) != 0;
  }

  SqlDialect dialect() const override { return SqlDialect::kMysql; }
  bool IsUsable() override { return !is_lost_; }

  absl::StatusOr<SqlResult> Run(std::string_view sql, std::span<const SqlParam> params,
                                SqlTime deadline) override {
    std::string text = internal::WithLiterals(dialect(), sql, params);
    SqlReply reply = Query(text, !params.empty(), deadline);
    WipeText(&text);
    SOTTO_RETURN_IF_ERROR(reply.status);
    return std::move(reply.results.front());
  }

  // A proxy may reject a query of several statements, or answer only the first. Its handshake does
  // not reliably say so. This fails only if the connection is lost.
  absl::Status ProbeBatches(SqlTime deadline) {
    const SqlReply reply = Query(absl::StrCat(kResetWaitTimeout, "; SELECT 1"), false, deadline);
    can_batch_ = reply.status.ok() && reply.results.size() == 2;
    return is_lost_ ? reply.status : absl::OkStatus();
  }

  bool CanBatch() const override { return can_batch_; }
  SqlReply RunBatch(const SqlBatch& batch, SqlTime deadline) override {
    std::vector<std::string> opening;
    if (batch.begin) opening = Opening(*batch.begin, deadline);
    const std::string sql =
        internal::BatchText(dialect(), opening, batch, absl::StrCat("COMMIT; ", kResetWaitTimeout));
    const bool has_values = std::ranges::any_of(
        batch.statements, [](const SqlStatement& one) { return !one.params().empty(); });
    return internal::TrimReply(Query(sql, has_values, deadline), opening.size(),
                               batch.statements.size(), where_);
  }

  absl::StatusOr<bool> IsReadOnly(SqlTime deadline) override {
    return internal::AskReadOnly(*this, deadline);
  }

  absl::Status Begin(SqlMode mode, SqlTime deadline) override {
    return QueryAll(Opening(mode, deadline), deadline).status;
  }

  absl::Status Commit(SqlTime deadline) override { return End("COMMIT", deadline); }

  absl::Status Rollback(SqlTime deadline) override {
    if (is_lost_) return absl::OkStatus();  // the server does it
    return End("ROLLBACK", deadline);
  }

 private:
  std::vector<std::string> Opening(SqlMode mode, SqlTime deadline) const {
    const char* isolation = mode == SqlMode::kRead    ? "REPEATABLE READ"
                            : mode == SqlMode::kWrite ? "SERIALIZABLE"
                            // Its view begins behind the lock, which is just as good.
                            : logs_statements_ ? "REPEATABLE READ"
                                               : "READ COMMITTED";
    return {Limits(deadline), absl::StrCat("SET TRANSACTION ISOLATION LEVEL ", isolation),
            mode == SqlMode::kRead ? "START TRANSACTION READ ONLY" : "START TRANSACTION"};
  }

  // For statements without values. Returns the results up to the first error.
  SqlReply QueryAll(const std::vector<std::string>& statements, SqlTime deadline) {
    if (can_batch_) return Query(absl::StrJoin(statements, "; "), false, deadline);
    std::vector<SqlResult> results;
    for (const std::string& sql : statements) {
      SqlReply reply = Query(sql, false, deadline);
      if (!reply.status.ok()) return {std::move(results), reply.status};
      results.push_back(std::move(reply.results.front()));
    }
    return {std::move(results), absl::OkStatus()};
  }

  absl::Status End(const std::string& sql, SqlTime deadline) {
    const SqlReply reply = QueryAll({sql, kResetWaitTimeout}, deadline);
    // If only the SET fails, the server closes the idle connection. The next call reconnects.
    return reply.results.empty() ? reply.status : absl::OkStatus();
  }

  // MariaDB can refuse a lock at once, and the caller's loop then does the waiting; MySQL waits for
  // whole seconds only.
  std::string Limits(SqlTime deadline) const {
    const auto wait = std::chrono::floor<std::chrono::seconds>(internal::LockWait(deadline));
    const int64_t seconds = std::max<int64_t>(wait.count(), is_mariadb_ ? 0 : 1);
    const auto left = std::max(LeftUntil(deadline), milliseconds(1));
    const int64_t silence = internal::SilenceLimit(deadline).count();
    return absl::StrCat("SET SESSION innodb_lock_wait_timeout = ", seconds,
                        ", lock_wait_timeout = ", seconds, ", wait_timeout = ", silence,
                        ", net_read_timeout = ", silence, ", net_write_timeout = ", silence,
                        is_mariadb_ ? absl::StrFormat(", max_statement_time = %.3f",
                                                      std::chrono::duration<double>(left).count())
                                    : "");
  }

  absl::Status Late() {
    is_lost_ = true;
    handle_.Close();
    return internal::DbTimeout(where_, "running a statement");
  }

  absl::Status LastError(bool has_values) {
    // A binary log of statements takes no READ COMMITTED: the next try goes without.
    if (lib_.mysql_errno(handle_.get()) == kLogsStatements && !logs_statements_) {
      logs_statements_ = true;
      return DbError(absl::StatusCode::kAborted, codes::kDbConflict, where_,
                     FirstLine(lib_.mysql_error(handle_.get())));
    }
    absl::Status status = FromNumber(lib_.mysql_errno(handle_.get()), where_,
                                     FirstLine(lib_.mysql_error(handle_.get())), has_values);
    if (ErrorCode(status) == codes::kDbConnectionLost) {
      is_lost_ = true;
      handle_.Close();
    }
    return status;
  }

  // The results up to the first error.
  SqlReply Query(const std::string& sql, bool has_values, SqlTime deadline) {
    if (is_lost_) return {{}, internal::DbLost(where_, "before a statement")};
    MYSQL* const mysql = handle_.get();
    std::vector<SqlResult> results;
    int failed = 0;
    bool is_in_time = handle_.Drive(
        [&] { return lib_.mysql_real_query_start(&failed, mysql, sql.data(), sql.size()); },
        [&](int got) { return lib_.mysql_real_query_cont(&failed, mysql, got); }, deadline);
    while (is_in_time && failed == 0) {
      absl::StatusOr<SqlResult> result = ReadResult(has_values, deadline);
      if (result.ok()) results.push_back(std::move(result.value()));
      if (!result.ok() || lib_.mysql_more_results(mysql) == 0) {
        return {std::move(results), result.status()};
      }
      is_in_time = handle_.Drive(
          [&] { return lib_.mysql_next_result_start(&failed, mysql); },
          [&](int got) { return lib_.mysql_next_result_cont(&failed, mysql, got); }, deadline);
    }
    return {std::move(results), is_in_time ? LastError(has_values) : Late()};
  }

  absl::StatusOr<SqlResult> ReadResult(bool has_values, SqlTime deadline) {
    MYSQL* const mysql = handle_.get();
    MYSQL_RES* raw = nullptr;
    if (!handle_.Drive([&] { return lib_.mysql_store_result_start(&raw, mysql); },
                       [&](int got) { return lib_.mysql_store_result_cont(&raw, mysql, got); },
                       deadline)) {
      return Late();
    }
    const MysqlResult result(raw, lib_.mysql_free_result);
    SqlResult out;
    if (result == nullptr) {
      if (lib_.mysql_errno(mysql) != 0) return LastError(has_values);
      out.changed = static_cast<int64_t>(lib_.mysql_affected_rows(mysql));
      return out;
    }
    Take(result.get(), &out);
    return out;
  }

  void Take(MYSQL_RES* result, SqlResult* out) const {
    const MYSQL_FIELD* fields = lib_.mysql_fetch_fields(result);
    const unsigned columns = lib_.mysql_num_fields(result);
    while (MYSQL_ROW row = lib_.mysql_fetch_row(result)) {
      const unsigned long* lengths = lib_.mysql_fetch_lengths(result);
      SqlRow values;
      for (unsigned column = 0; column < columns; ++column) {
        values.push_back(MysqlValue(fields[column], row[column], lengths[column]));
        // It may be a secret, and libmariadb does not wipe what it frees.
        if (row[column] != nullptr) explicit_bzero(row[column], lengths[column]);
      }
      out->rows.push_back(std::move(values));
    }
  }

  const Libmariadb& lib_;
  const std::string where_;
  MysqlHandle handle_;
  bool is_mariadb_ = false;
  bool can_batch_ = false;
  bool logs_statements_ = false;
  bool is_lost_ = false;
};

class MysqlDriver : public SqlDriver {
 public:
  MysqlDriver(const Libmariadb& lib, StoreUrl url, SecretBytes password)
      : lib_(lib), url_(std::move(url)), password_(std::move(password)) {}

  SqlDialect dialect() const override { return SqlDialect::kMysql; }
  const std::string& display_url() const override { return url_.display; }

  absl::StatusOr<std::unique_ptr<SqlConnection>> Connect(bool, SqlTime deadline) override {
    return servers_.Connect(
        url_, deadline,
        [this](const ServerPlace& place, std::string_view attrs,
               const PlaceDeadlines& until) -> absl::StatusOr<std::unique_ptr<SqlConnection>> {
          HandshakeDeadline handshake(url_, until.login);
          SOTTO_ASSIGN_OR_RETURN(auto connection, ConnectAndProbe(place, until.tcp, handshake));
          if (attrs == "any") return connection;
          SOTTO_ASSIGN_OR_RETURN(const bool is_read_only, connection->IsReadOnly(handshake.get()));
          if (is_read_only) return internal::DbReadOnly(url_.display);
          return connection;
        });
  }

  size_t AvoidLastServer() override { return servers_.AvoidLast(); }

 private:
  absl::StatusOr<std::unique_ptr<SqlConnection>> ConnectAndProbe(
      const ServerPlace& place, SqlTime tcp_deadline, HandshakeDeadline& handshake) const {
    SOTTO_ASSIGN_OR_RETURN(auto connection, ConnectTo(place, tcp_deadline, handshake));
    const absl::Status probed = connection->ProbeBatches(handshake.get());
    // A proxy may also refuse by closing the connection. The new one sends single statements.
    if (ErrorCode(probed) == codes::kDbConnectionLost) {
      return ConnectTo(place, handshake.get(), handshake);
    }
    SOTTO_RETURN_IF_ERROR(probed);
    handshake.OnProgress();
    return std::unique_ptr<SqlConnection>(std::move(connection));
  }

  // connect_check.h has the reason.
  absl::Status CheckCanConnect(const ServerPlace& place) const {
    const std::optional<Endpoint> ip = ParseIp(place.address);
    if (!ip && url_.socket.empty()) return absl::OkStatus();
    const int error = ip ? ImmediateConnectError(Endpoint{ip->ip, place.port})
                         : ImmediateConnectError(url_.socket);
    if (error == 0) return absl::OkStatus();
    // For an address, EACCES means a prohibited route, and no file.
    return FromNoConnection(ip ? EHOSTUNREACH : error, url_.display,
                            absl::StrCat("cannot connect to ", ip ? place.address : url_.socket,
                                         ": ", std::strerror(error)));
  }

  absl::StatusOr<std::unique_ptr<MysqlConnection>> ConnectTo(const ServerPlace& place,
                                                             SqlTime tcp_deadline,
                                                             HandshakeDeadline& handshake) const {
    SOTTO_RETURN_IF_ERROR(CheckCanConnect(place));
    const SqlTime& deadline = handshake.get();
    SqlTime wait_until = deadline;  // of the next wait
    MysqlHandle handle(lib_);
    SetOptions(handle.get(), place);
    std::string password(password_.view().begin(), password_.view().end());
    HostArgument host(place);
    MYSQL* connected = nullptr;
    std::optional<bool> is_other_protocol;  // unset until the greeting
    const bool in_time = handle.Drive(
        [&] {
          const int waits_for = lib_.mysql_real_connect_start(
              &connected, handle.get(), host.get(), url_.user.c_str(), password.c_str(),
              url_.database.c_str(), place.port,
              url_.socket.empty() ? nullptr : url_.socket.c_str(),
              CLIENT_FOUND_ROWS | CLIENT_MULTI_STATEMENTS | CLIENT_MULTI_RESULTS);
          if ((waits_for & MYSQL_WAIT_WRITE) != 0) wait_until = tcp_deadline;
          return waits_for;
        },
        [&](int got) {
          host.ChangeToName();
          handshake.OnProgress();
          const my_socket socket = lib_.mysql_get_socket(handle.get());
          if (!is_other_protocol.has_value()) {
            // Only the wait for a TCP connection is sure to end before the greeting is read.
            is_other_protocol =
                got == MYSQL_WAIT_WRITE ? GreetsInOtherProtocol(socket, deadline) : false;
            if (is_other_protocol == true) shutdown(socket, SHUT_RDWR);
            // The watchdog would close the socket now, and that would look like progress.
            if (LeftUntil(deadline) == milliseconds(0)) return int{MYSQL_WAIT_READ};
            handshake.OnProgress();
          }
          wait_until = deadline;
          std::optional<SocketWatchdog> watchdog;
          if (url_.tls) watchdog.emplace(socket, deadline);
          return lib_.mysql_real_connect_cont(&connected, handle.get(), got);
        },
        wait_until);
    WipeText(&password);
    if (is_other_protocol == true) {
      return internal::DbOtherProtocol(url_.display, "its greeting is not MySQL's");
    }
    if (!in_time || LeftUntil(deadline) == milliseconds(0)) {
      return internal::DbTimeout(url_.display, "connecting");
    }
    if (connected == nullptr) return ConnectError(handle.get(), place);
    if (url_.tls && !place.host.empty() && !host.WasNameUsed(*connected)) {
      return DbError(absl::StatusCode::kUnauthenticated, codes::kDbTlsFailed, url_.display,
                     "this version of libmariadb did not verify the server's host name");
    }
    // libmariadb leaves the socket of a TLS session as it was before the handshake, blocking; its
    // next read would then wait in the kernel, where no deadline reaches it.
    const my_socket fd = lib_.mysql_get_socket(handle.get());
    const int flags = fcntl(fd, F_GETFL);
    if (flags < 0 || fcntl(fd, F_SETFL, flags | O_NONBLOCK) != 0) {
      return internal::DbLost(url_.display, "cannot make the socket non-blocking");
    }
    return std::make_unique<MysqlConnection>(lib_, url_.display, std::move(handle));
  }

  // With TLS, libmariadb verifies the server before it sends any credentials. Version 3.4 skips
  // the check of the name for these two addresses.
  bool VerifiesInFull(const ServerPlace& place) const {
    return url_.tls && place.host != "127.0.0.1" && place.host != "::1";
  }

  void SetOptions(MYSQL* mysql, const ServerPlace& place) const {
    const std::string plugins =
        VerifiesInFull(place) ? absl::StrCat(kAuthPlugins, ",", kClearTextPlugin) : kAuthPlugins;
    const my_bool tls = url_.tls ? 1 : 0;
    const unsigned off = 0;
    const unsigned protocol = url_.hosts.empty() ? MYSQL_PROTOCOL_SOCKET : MYSQL_PROTOCOL_TCP;
    lib_.mysql_options(mysql, MYSQL_OPT_NONBLOCK, nullptr);
    lib_.mysql_options(mysql, MYSQL_OPT_PROTOCOL, &protocol);
    lib_.mysql_options(mysql, MYSQL_OPT_LOCAL_INFILE, &off);
    lib_.mysql_options(mysql, MYSQL_SET_CHARSET_NAME, "utf8mb4");
    lib_.mysql_options(mysql, MYSQL_INIT_COMMAND, kSession);
    lib_.mysql_options(mysql, MARIADB_OPT_RESTRICTED_AUTH, plugins.c_str());
    // Connector/C 3.4 verifies by default, and then demands TLS.
    lib_.mysql_options(mysql, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &tls);
    if (!url_.tls) return;
    lib_.mysql_options(mysql, MYSQL_OPT_SSL_ENFORCE, &tls);
    lib_.mysql_options(mysql, MYSQL_OPT_SSL_CA, url_.ca_file.c_str());
    lib_.mysql_options(mysql, MARIADB_OPT_TLS_VERSION, "TLSv1.2,TLSv1.3");
  }

  absl::Status ConnectError(MYSQL* mysql, const ServerPlace& place) const {
    const unsigned number = lib_.mysql_errno(mysql);
    if (number == 1045 && password_.empty()) {
      return internal::DbPasswordMissing(url_.display, url_.user);
    }
    // libmariadb's own message can have random bytes in place of the plugin's name.
    if (number == kPluginNotAllowed) {
      return DbError(
          absl::StatusCode::kUnauthenticated, codes::kDbAuthFailed, url_.display,
          absl::StrCat("the server asks for an authentication plugin that sotto does not "
                       "allow",
                       VerifiesInFull(place) ? ""
                                             : "; a token login with mysql_clear_password needs "
                                               "TLS, and a host other than 127.0.0.1 or ::1"));
    }
    const char* const text = lib_.mysql_error(mysql);
    if (const auto early = EarlyRefusalIn(text); early && number == 2002) {
      return FromEarlyRefusal(*early, url_.display, FirstLine(text));
    }
    const absl::Status status = FromNumber(number, url_.display, FirstLine(text), false);
    return ErrorCode(status) == codes::kDbAuthFailed
               ? internal::WithPasswordDoubt(status, password_)
               : status;
  }

  const Libmariadb& lib_;
  const StoreUrl url_;
  const SecretBytes password_;
  ServerList servers_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<SqlDriver>> MakeMysqlDriver(StoreUrl url, SecretBytes password) {
  SOTTO_ASSIGN_OR_RETURN(const Libmariadb* lib, LoadOnce<Libmariadb>());
  return std::make_unique<MysqlDriver>(*lib, std::move(url), std::move(password));
}

}  // namespace sotto

#endif  // SOTTO_NO_LIBMARIADB
