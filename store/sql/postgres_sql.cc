#include "store/sql/postgres_sql.h"

#ifndef SOTTO_NO_LIBPQ

#include <locale.h>
#include <poll.h>

#include <algorithm>
#include <charconv>
#include <cstring>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/check.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/sql/libpq.h"
#include "store/sql/server_list.h"
#include "store/sql/sql_internal.h"

namespace sotto {
namespace {

using internal::DbError;
using internal::FirstLine;
using internal::LeftUntil;
using std::chrono::milliseconds;

// A path that is not there and can't be: libpq then looks for no such file at home.
constexpr char kNoFile[] = "/dev/null/none";

// libpq's and the C library's messages in English for this thread, whatever the process's locale:
// they are all that tells some causes apart.
class EnglishMessages {
 public:
  EnglishMessages() : before_(uselocale(English())) {}
  ~EnglishMessages() { uselocale(before_); }
  EnglishMessages(const EnglishMessages&) = delete;
  EnglishMessages& operator=(const EnglishMessages&) = delete;

 private:
  static locale_t English() {
    static const locale_t english = newlocale(LC_ALL_MASK, "C", nullptr);
    return english;
  }
  const locale_t before_;
};

using Conn = std::unique_ptr<PGconn, decltype(&::PQfinish)>;
using Result = std::unique_ptr<PGresult, decltype(&::PQclear)>;

struct PostgresError {
  std::string_view text;  // what identifies it
  absl::StatusCode kind;
  std::string_view code;
};
// By the start of the SQLSTATE, so that one row can cover a class.
constexpr PostgresError kStates[] = {
    {"28", absl::StatusCode::kUnauthenticated, codes::kDbAuthFailed},
    {"3D000", absl::StatusCode::kNotFound, codes::kDbDatabaseMissing},
    {"42P01", absl::StatusCode::kNotFound, codes::kDbTableMissing},
    {"42501", absl::StatusCode::kPermissionDenied, codes::kDbPermission},
    {"3F000", absl::StatusCode::kPermissionDenied,
     codes::kDbPermission},  // no schema to make tables in
    {"42P07", absl::StatusCode::kAlreadyExists, codes::kDbDuplicate},
    {"42710", absl::StatusCode::kAlreadyExists,
     codes::kDbDuplicate},  // a table's type, made at once
    {"23502", absl::StatusCode::kFailedPrecondition, codes::kSchemaNotAllowed},  // NOT NULL
    {"23505", absl::StatusCode::kAlreadyExists, codes::kDbDuplicate},
    {"25006", absl::StatusCode::kPermissionDenied, codes::kDbReadOnly},
    {"0A000", absl::StatusCode::kPermissionDenied,
     codes::kDbReadOnly},  // serializable on a standby
    {"40", absl::StatusCode::kAborted, codes::kDbConflict},
    {"55P03", absl::StatusCode::kUnavailable, codes::kDbLocked},
    {"57014", absl::StatusCode::kDeadlineExceeded, codes::kDbTimeout},
    {"53100", absl::StatusCode::kResourceExhausted, codes::kDbFull},
    {"53200", absl::StatusCode::kResourceExhausted,
     codes::kDbFull},  // no memory, or no room for locks
    {"53300", absl::StatusCode::kUnavailable, codes::kDbTooManyClients},
    {"57P03", absl::StatusCode::kUnavailable, codes::kDbRefused},
    {"57P", absl::StatusCode::kUnavailable, codes::kDbConnectionLost},
    {"08", absl::StatusCode::kUnavailable, codes::kDbConnectionLost},
    {"25P03", absl::StatusCode::kUnavailable, codes::kDbConnectionLost},
    {"22001", absl::StatusCode::kInvalidArgument, codes::kKeyTooLong},
};

// A pooler before the server says everything by one state: 08P01.
constexpr std::string_view kStatementPooling = "in statement pooling mode";
constexpr PostgresError kPoolerWords[] = {
    {kStatementPooling, absl::StatusCode::kFailedPrecondition, codes::kDbPoolMode},
    {"unsupported startup parameter", absl::StatusCode::kFailedPrecondition, codes::kDbPoolMode},
    {"no such database", absl::StatusCode::kNotFound, codes::kDbDatabaseMissing},
    {"no such user", absl::StatusCode::kUnauthenticated, codes::kDbAuthFailed},
    {"authentication failed", absl::StatusCode::kUnauthenticated, codes::kDbAuthFailed},
    {"auth failed", absl::StatusCode::kUnauthenticated, codes::kDbAuthFailed},
    {"no more connections", absl::StatusCode::kUnavailable, codes::kDbTooManyClients},
    {"query_wait_timeout", absl::StatusCode::kUnavailable, codes::kDbTooManyClients},
    {"connect to server", absl::StatusCode::kUnavailable, codes::kDbRefused},
    {"server login", absl::StatusCode::kUnavailable, codes::kDbRefused},
};

absl::Status FromState(std::string_view state, const std::string& where, std::string_view text) {
  if (state == "08P01") {
    for (const PostgresError& row : kPoolerWords) {
      if (text.find(row.text) != text.npos) return DbError(row.kind, row.code, where, text);
    }
  }
  for (const PostgresError& row : kStates) {
    if (state.starts_with(row.text)) return DbError(row.kind, row.code, where, text);
  }
  return DbError(absl::StatusCode::kUnavailable, codes::kDbUnavailable, where,
                 absl::StrCat(std::string(text), " (SQLSTATE ", std::string(state), ")"));
}

// A connection error that no server told, by libpq's words.
constexpr PostgresError kWords[] = {
    {"session is read-only", absl::StatusCode::kPermissionDenied, codes::kDbReadOnly},
    {"session is not read-only", absl::StatusCode::kPermissionDenied, codes::kDbReadOnly},
    {"in hot standby mode", absl::StatusCode::kPermissionDenied, codes::kDbReadOnly},
    {"does not support SSL", absl::StatusCode::kUnauthenticated, codes::kDbTlsNotOffered},
    {"certificate verify failed", absl::StatusCode::kUnauthenticated, codes::kDbTlsUntrusted},
    {"does not match host name", absl::StatusCode::kUnauthenticated, codes::kDbTlsWrongName},
    {"server's host name", absl::StatusCode::kUnauthenticated, codes::kDbTlsWrongName},
    {"root certificate file", absl::StatusCode::kUnauthenticated, codes::kDbTlsUntrusted},
    {"SSL", absl::StatusCode::kUnauthenticated, codes::kDbTlsFailed},
    {"no password supplied", absl::StatusCode::kUnauthenticated, codes::kDbAuthFailed},
    {"authentication", absl::StatusCode::kUnauthenticated, codes::kDbAuthFailed},
    {"Connection refused", absl::StatusCode::kUnavailable, codes::kDbRefused},
    {"No such file or directory", absl::StatusCode::kUnavailable, codes::kDbRefused},
    {"Permission denied", absl::StatusCode::kPermissionDenied, codes::kDbUnreadable},
    {"No route to host", absl::StatusCode::kUnavailable, codes::kDbHostUnreachable},
    {"unreachable", absl::StatusCode::kUnavailable, codes::kDbHostUnreachable},
    {"Host is down", absl::StatusCode::kUnavailable, codes::kDbHostUnreachable},
    {"Connection timed out", absl::StatusCode::kUnavailable, codes::kDbHostUnreachable},
    {"server closed the connection", absl::StatusCode::kUnavailable, codes::kDbConnectionLost},
    {"Connection reset", absl::StatusCode::kUnavailable, codes::kDbConnectionLost},
};

// libpq has no code for a first answer that is not PostgreSQL's.
constexpr std::string_view kOtherProtocolWords[] = {"invalid response to SSL negotiation",
                                                    "unencrypted data after SSL response",
                                                    "expected authentication request from server"};

// "FATAL:  28P01: password authentication failed …" stands somewhere in a verbose message.
std::string_view StateIn(std::string_view text) {
  constexpr size_t kStateBytes = 5;
  for (size_t at = text.find(":  "); at != std::string_view::npos; at = text.find(":  ", at + 1)) {
    const std::string_view state = text.substr(at + 3, kStateBytes);
    const bool is_state = state.size() == kStateBytes && text.substr(at + 8, 2) == ": " &&
                          std::all_of(state.begin(), state.end(), [](unsigned char c) {
                            return absl::ascii_isdigit(c) || absl::ascii_isupper(c);
                          });
    if (is_state) return text.substr(at + 3);
  }
  return {};
}

absl::Status ConnectError(std::string_view message, const std::string& where) {
  const std::string_view told = StateIn(message);
  if (!told.empty()) return FromState(told.substr(0, 5), where, FirstLine(told.substr(7)));
  const std::string line = FirstLine(message);
  for (const PostgresError& row : kWords) {
    if (message.find(row.text) != std::string_view::npos) {
      return DbError(row.kind, row.code, where, line);
    }
  }
  return DbError(absl::StatusCode::kUnavailable, codes::kDbUnavailable, where, line);
}

std::string TypeName(Oid type) {
  return type == 17 ? "bytea" : absl::StrCat("PostgreSQL type OID ", type);
}

SqlValue ValueOf(const Libpq& lib, const PGresult* result, int row, int column) {
  if (lib.PQgetisnull(result, row, column) != 0) return SqlValue();
  const std::string_view text(lib.PQgetvalue(result, row, column),
                              static_cast<size_t>(lib.PQgetlength(result, row, column)));
  switch (const Oid type = lib.PQftype(result, column)) {
    case 20:    // int8
    case 21:    // int2
    case 23: {  // int4
      int64_t number = 0;
      std::from_chars(text.data(), text.data() + text.size(), number);
      return SqlValue(number);
    }
    case 16:  // bool
      return SqlValue(int64_t{text == "t" ? 1 : 0});
    case 18:    // char
    case 19:    // name
    case 25:    // text
    case 705:   // unknown
    case 1042:  // character
    case 1043:  // character varying
      return SqlValue(std::string(text));
    default:
      return SqlValue(SqlOther{TypeName(type)});
  }
}

// "?" to "$1", "$2", …
std::string Numbered(std::string_view sql, size_t params) {
  std::string out;
  size_t count = 0;
  for (const char c : sql) {
    if (c == '?') {
      absl::StrAppend(&out, "$", ++count);
    } else {
      out += c;
    }
  }
  SOTTO_CHECK(count == params);
  return out;
}

// The parameters as libpq takes them. Texts go as binary of the type text: with their length, so
// that a NUL ends nothing.
struct Arguments {
  explicit Arguments(std::span<const SqlParam> params) {
    numbers.reserve(params.size());  // the pointers below stay good
    for (const SqlParam& param : params) {
      const auto* number = std::get_if<int64_t>(&param);
      const auto* text = std::get_if<std::string_view>(&param);
      if (number != nullptr) numbers.push_back(absl::StrCat(*number));
      // Of NULL the column knows the type: 0 leaves it to the server.
      types.push_back(number != nullptr ? 20 : text != nullptr ? 25 : 0);
      formats.push_back(text != nullptr ? 1 : 0);
      lengths.push_back(text != nullptr ? static_cast<int>(text->size()) : 0);
      // libpq takes a null pointer for NULL, also where the length is 0.
      const char* of_text = text == nullptr ? nullptr : text->data() == nullptr ? "" : text->data();
      values.push_back(number != nullptr ? numbers.back().c_str() : of_text);
    }
  }
  std::vector<std::string> numbers;
  std::vector<Oid> types;
  std::vector<const char*> values;
  std::vector<int> lengths;
  std::vector<int> formats;
};

std::vector<std::string> PostgresOpening(SqlMode mode, SqlTime deadline) {
  // READ WRITE would override default_transaction_read_only on a demoted primary.
  const char* isolation = mode == SqlMode::kRead    ? "REPEATABLE READ READ ONLY"
                          : mode == SqlMode::kWrite ? "SERIALIZABLE"
                                                    : "READ COMMITTED";
  // 0 would mean no limit.
  const int64_t left = std::clamp<int64_t>(LeftUntil(deadline).count(), 1, 1 << 30);
  const int64_t silence = milliseconds(internal::SilenceLimit(deadline)).count();
  std::vector<std::string> opening = {
      absl::StrCat("BEGIN ISOLATION LEVEL ", isolation),
      absl::StrCat("SET LOCAL lock_timeout = ", internal::LockWait(deadline).count()),
      absl::StrCat("SET LOCAL statement_timeout = ", left),
      absl::StrCat("SET LOCAL idle_in_transaction_session_timeout = ", silence)};
  if (mode != SqlMode::kRead) {
    // A session that is stuck sending a result is not idle. The setting exists since version 12.
    opening.push_back(
        absl::StrCat("SELECT set_config('tcp_user_timeout', '", silence,
                     "', true) WHERE current_setting('tcp_user_timeout', true) IS NOT NULL"));
  }
  return opening;
}

class PostgresConnection : public SqlConnection {
 public:
  PostgresConnection(const Libpq& lib, std::string where, Conn conn)
      : lib_(lib), where_(std::move(where)), conn_(std::move(conn)) {}

  SqlDialect dialect() const override { return SqlDialect::kPostgres; }
  bool IsUsable() override {
    return conn_ != nullptr && lib_.PQstatus(conn_.get()) == CONNECTION_OK;
  }

  absl::StatusOr<SqlResult> Run(std::string_view sql, std::span<const SqlParam> params,
                                SqlTime deadline) override {
    if (!IsUsable()) return Lost("before a statement");
    const EnglishMessages english;
    const std::string text = Numbered(sql, params.size());
    const Arguments arguments(params);
    const int sent = lib_.PQsendQueryParams(
        conn_.get(), text.c_str(), static_cast<int>(params.size()), arguments.types.data(),
        arguments.values.data(), arguments.lengths.data(), arguments.formats.data(), 0);
    if (sent == 0) return SendError();
    SqlReply reply = internal::TrimReply(Answer(deadline), 0, 1, where_);
    SOTTO_RETURN_IF_ERROR(reply.status);
    return std::move(reply.results.front());
  }

  // A query of several statements needs neither libpq 14's pipeline mode nor a pooler's support.
  bool CanBatch() const override { return true; }
  SqlReply RunBatch(const SqlBatch& batch, SqlTime deadline) override {
    std::vector<std::string> opening;
    if (batch.begin) opening = PostgresOpening(*batch.begin, deadline);
    const std::string sql = internal::BatchText(dialect(), opening, batch, "COMMIT");
    return internal::TrimReply(Simple(sql, deadline), opening.size(), batch.statements.size(),
                               where_);
  }

  absl::StatusOr<bool> IsReadOnly(SqlTime deadline) override {
    return internal::AskReadOnly(*this, deadline);
  }

  absl::Status Begin(SqlMode mode, SqlTime deadline) override {
    return RunBatch({.begin = mode}, deadline).status;
  }

  absl::Status Commit(SqlTime deadline) override {
    if (!IsUsable()) return Lost("before COMMIT");
    SOTTO_RETURN_IF_ERROR(Simple("COMMIT", deadline).status);
    // A transaction in which something failed ends so, without an error.
    if (last_tag_ == "ROLLBACK") {
      return DbError(absl::StatusCode::kAborted, codes::kDbConflict, where_,
                     "the server rolled the transaction back");
    }
    return absl::OkStatus();
  }

  absl::Status Rollback(SqlTime deadline) override {
    if (!IsUsable()) return absl::OkStatus();  // the server does it
    return Simple("ROLLBACK", deadline).status;
  }

  absl::Status Listen(std::string_view channel, SqlTime deadline) override {
    SOTTO_CHECK(!channel.empty() && std::all_of(channel.begin(), channel.end(), [](char c) {
      return absl::ascii_islower(static_cast<unsigned char>(c)) || c == '_' ||
             absl::ascii_isdigit(static_cast<unsigned char>(c));
    }));
    return Simple(absl::StrCat("LISTEN ", std::string(channel)), deadline).status;
  }

  absl::StatusOr<std::optional<SqlNotification>> WaitForNotification(SqlTime until,
                                                                     int wake_fd) override {
    const EnglishMessages english;
    while (true) {
      if (!IsUsable()) return Lost("while waiting for a notification");
      if (lib_.PQconsumeInput(conn_.get()) == 0) return Lost(lib_.PQerrorMessage(conn_.get()));
      if (PGnotify* notify = lib_.PQnotifies(conn_.get()); notify != nullptr) {
        SqlNotification out{notify->relname, notify->extra};
        lib_.PQfreemem(notify);
        return out;
      }
      if (internal::PollUntil(lib_.PQsocket(conn_.get()), POLLIN, wake_fd, until) == 0) {
        return std::nullopt;
      }
    }
  }

 private:
  SqlReply Simple(const std::string& sql, SqlTime deadline) {
    if (!IsUsable()) return {{}, Lost("before a statement")};
    const EnglishMessages english;
    if (lib_.PQsendQuery(conn_.get(), sql.c_str()) == 0) return {{}, SendError()};
    return Answer(deadline);
  }

  absl::Status Lost(std::string_view why) {
    const std::string text = FirstLine(why);
    conn_.reset();
    // A pooler that gives each statement a session of its own hangs up at the first BEGIN.
    if (text.find(kStatementPooling) != text.npos) {
      return DbError(absl::StatusCode::kFailedPrecondition, codes::kDbPoolMode, where_, text);
    }
    return internal::DbLost(where_, text);
  }

  absl::Status SendError() {
    if (lib_.PQstatus(conn_.get()) != CONNECTION_OK) return Lost(lib_.PQerrorMessage(conn_.get()));
    return DbError(absl::StatusCode::kUnavailable, codes::kDbUnavailable, where_,
                   FirstLine(lib_.PQerrorMessage(conn_.get())));
  }

  // Late: the connection is closed, and the server ends the statement by its own limit.
  absl::Status Late() {
    conn_.reset();
    return internal::DbTimeout(where_, "running a statement");
  }

  // OK once libpq has a whole result to give.
  absl::Status AwaitResult(SqlTime deadline) {
    while (true) {
      const int unsent = lib_.PQflush(conn_.get());
      if (unsent < 0) return Lost(lib_.PQerrorMessage(conn_.get()));
      if (unsent == 0 && lib_.PQisBusy(conn_.get()) == 0) return absl::OkStatus();
      const int events = POLLIN | (unsent > 0 ? POLLOUT : 0);
      const int ready = internal::PollUntil(lib_.PQsocket(conn_.get()), events, -1, deadline);
      if (ready == 0) return Late();
      if ((ready & ~POLLOUT) != 0 && lib_.PQconsumeInput(conn_.get()) == 0) {
        return Lost(lib_.PQerrorMessage(conn_.get()));
      }
    }
  }

  // The results up to the first error.
  SqlReply Answer(SqlTime deadline) {
    std::vector<SqlResult> results;
    absl::Status status;
    while (true) {
      if (const absl::Status ready = AwaitResult(deadline); !ready.ok()) return {{}, ready};
      const Result result(lib_.PQgetResult(conn_.get()), lib_.PQclear);
      if (result == nullptr) break;
      const ExecStatusType kind = lib_.PQresultStatus(result.get());
      if (kind == PGRES_TUPLES_OK || kind == PGRES_COMMAND_OK) {
        Take(result.get(), &results.emplace_back());
      } else if (status.ok()) {
        status = ErrorOf(result.get());
      }
    }
    // PQgetResult gives a last error before a connection ends; the state tells that it has.
    if (lib_.PQstatus(conn_.get()) != CONNECTION_OK) {
      const bool is_told = ErrorCode(status) == codes::kDbConnectionLost;
      return {{}, Lost(is_told ? std::string(status.message()) : lib_.PQerrorMessage(conn_.get()))};
    }
    return {std::move(results), status};
  }

  void Take(PGresult* result, SqlResult* out) {
    last_tag_ = lib_.PQcmdStatus(result);
    const std::string_view changed = lib_.PQcmdTuples(result);
    std::from_chars(changed.data(), changed.data() + changed.size(), out->changed);
    for (int row = 0; row < lib_.PQntuples(result); ++row) {
      SqlRow values;
      for (int column = 0; column < lib_.PQnfields(result); ++column) {
        values.push_back(ValueOf(lib_, result, row, column));
        // It may be a secret, and libpq does not wipe what it frees.
        if (lib_.PQgetisnull(result, row, column) == 0) {
          explicit_bzero(lib_.PQgetvalue(result, row, column),
                         static_cast<size_t>(lib_.PQgetlength(result, row, column)));
        }
      }
      out->rows.push_back(std::move(values));
    }
  }

  absl::Status ErrorOf(const PGresult* result) const {
    const char* state = lib_.PQresultErrorField(result, PG_DIAG_SQLSTATE);
    const char* text = lib_.PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    if (state == nullptr)
      return internal::DbLost(where_, FirstLine(lib_.PQresultErrorMessage(result)));
    // Class 22 is about values, and may repeat them.
    const bool is_about_value = std::string_view(state).starts_with("22");
    return FromState(state, where_,
                     text == nullptr || is_about_value ? "the server rejected a value" : text);
  }

  const Libpq& lib_;
  const std::string where_;
  Conn conn_;  // null once it is lost
  std::string last_tag_;
};

using LibpqSettings = std::vector<std::pair<std::string, std::string>>;

// The default of each keyword that the loaded libpq would read from the environment. The keywords
// depend on its version, and it rejects those that it does not know.
LibpqSettings DefaultSettings(const Libpq& lib) {
  // libpq reports no default for these. An empty require_auth would refuse every password login.
  constexpr std::pair<std::string_view, const char*> kUnreported[] = {
      {"require_auth", "password,md5,gss,sspi,scram-sha-256,none"},
      {"sslcrldir", kNoFile},
      {"sslcertmode", "allow"},
      {"min_protocol_version", "3.0"},
      {"max_protocol_version", "3.0"}};
  const std::unique_ptr<PQconninfoOption, decltype(lib.PQconninfoFree)> options(
      lib.PQconninfoParse("", nullptr), lib.PQconninfoFree);
  LibpqSettings settings;
  for (const auto* option = options.get(); option && option->keyword; ++option) {
    const char* value = option->compiled;
    for (const auto& [keyword, unreported] : kUnreported) {
      if (keyword == option->keyword) value = unreported;
    }
    if (option->envvar && value) settings.emplace_back(option->keyword, value);
  }
  return settings;
}

// Appends keyword='value'. It allocates before it copies the value, which may be a password.
void AppendSetting(std::string_view keyword, std::string_view value, std::string* text) {
  text->append(" ").append(keyword).append("='");
  text->reserve(text->size() + 2 * value.size() + 1);
  for (const char c : value.substr(0, value.find('\0'))) {
    if (c == '\'' || c == '\\') *text += '\\';
    *text += c;
  }
  *text += '\'';
}

class PostgresDriver : public SqlDriver {
 public:
  PostgresDriver(const Libpq& lib, StoreUrl url, SecretBytes password)
      : lib_(lib), url_(std::move(url)), password_(std::move(password)) {}

  SqlDialect dialect() const override { return SqlDialect::kPostgres; }
  const std::string& display_url() const override { return url_.display; }

  absl::StatusOr<std::unique_ptr<SqlConnection>> Connect(bool, SqlTime deadline) override {
    return servers_.Connect(
        url_, deadline,
        [this](const ServerPlace& place, std::string_view attrs, const PlaceDeadlines& until) {
          return ConnectTo(place, attrs, until.login);
        });
  }

  size_t AvoidLastServer() override { return servers_.AvoidLast(); }

 private:
  // These override the environment, a service file and the home directory. libpq does not send
  // empty "options", which poolers would refuse.
  LibpqSettings Settings(const ServerPlace& place, std::string_view attrs) const {
    return {
        {"options", ""},
        {"replication", ""},
        {"requirepeer", ""},
        {"hostaddr", place.address},
        {"host", place.host.empty() ? url_.socket : place.host},
        {"port", absl::StrCat(place.port)},
        {"user", url_.user},
        {"dbname", url_.database},
        {"sslmode", url_.tls ? "verify-full" : "disable"},
        {"sslrootcert", url_.tls ? url_.ca_file : kNoFile},
        {"sslcert", kNoFile},
        {"sslkey", kNoFile},
        {"sslcrl", kNoFile},
        {"sslcompression", "0"},
        {"ssl_min_protocol_version", "TLSv1.2"},
        {"ssl_max_protocol_version", "TLSv1.3"},
        {"channel_binding", "prefer"},
        {"gssencmode", "disable"},
        {"gsslib", "gssapi"},
        {"krbsrvname", "postgres"},
        {"passfile", kNoFile},
        {"client_encoding", "UTF8"},
        {"application_name", "sotto"},
        {"target_session_attrs", std::string(attrs)},
        {"connect_timeout", "0"},
        {"keepalives", "1"},
    };
  }

  // An empty value overrides a variable only in a connection string. PQconnectStartParams would
  // ignore it. If a keyword is repeated, the last value counts.
  Conn Start(const ServerPlace& place, std::string_view attrs) const {
    std::string text;
    for (const auto& [name, value] : DefaultSettings(lib_)) AppendSetting(name, value, &text);
    for (const auto& [name, value] : Settings(place, attrs)) AppendSetting(name, value, &text);
    for (const auto& [name, value] : url_.for_libpq) {
      if (!value.empty()) AppendSetting(name, value, &text);
    }
    // With a placeholder, libpq reports afterwards whether the server asked for a password.
    const std::string_view password(reinterpret_cast<const char*>(password_.view().data()),
                                    password_.size());
    AppendSetting("password", password.empty() ? "none" : password, &text);
    Conn conn(lib_.PQconnectStart(text.c_str()), lib_.PQfinish);
    explicit_bzero(text.data(), text.size());
    return conn;
  }

  absl::StatusOr<std::unique_ptr<SqlConnection>> ConnectTo(const ServerPlace& place,
                                                           std::string_view attrs,
                                                           SqlTime deadline) const {
    const EnglishMessages english;
    HandshakeDeadline until(url_, deadline);
    const bool libpq_checks_attrs = lib_.PQlibVersion() >= 140000;
    Conn conn = Start(place, libpq_checks_attrs ? attrs : "any");
    if (conn == nullptr) {
      return DbError(absl::StatusCode::kUnavailable, codes::kDbUnavailable, url_.display,
                     "out of memory");
    }
    lib_.PQsetErrorVerbosity(conn.get(), PQERRORS_VERBOSE);  // with the SQLSTATE
    lib_.PQsetNoticeProcessor(
        conn.get(), [](void*, const char*) {}, nullptr);
    PostgresPollingStatusType next =
        lib_.PQstatus(conn.get()) == CONNECTION_BAD ? PGRES_POLLING_FAILED : PGRES_POLLING_WRITING;
    while (next != PGRES_POLLING_OK && next != PGRES_POLLING_FAILED) {
      const int events = next == PGRES_POLLING_READING ? POLLIN : POLLOUT;
      if (internal::PollUntil(lib_.PQsocket(conn.get()), events, -1, until.get()) == 0) {
        return internal::DbTimeout(url_.display, "connecting");
      }
      until.OnProgress();
      next = lib_.PQconnectPoll(conn.get());
    }
    if (next == PGRES_POLLING_FAILED) return Refused(conn.get());
    lib_.PQsetErrorVerbosity(conn.get(), PQERRORS_DEFAULT);
    if (lib_.PQsetnonblocking(conn.get(), 1) != 0) {
      return internal::DbLost(url_.display, lib_.PQerrorMessage(conn.get()));
    }
    auto connection = std::make_unique<PostgresConnection>(lib_, url_.display, std::move(conn));
    if (!libpq_checks_attrs && attrs != "any") {
      SOTTO_RETURN_IF_ERROR(CheckSessionAttrs(*connection, attrs, until.get()));
    }
    if (!url_.schema.empty()) {
      until.OnProgress();
      SOTTO_RETURN_IF_ERROR(CheckSchema(*connection, until.get()));
    }
    return connection;
  }

  // sotto sets no search path, because a pooler would not keep it. The role's own path must start
  // with the URL's schema, or find Systems there.
  absl::Status CheckSchema(SqlConnection& connection, SqlTime deadline) const {
    const SqlParam wanted[] = {std::string_view(url_.schema)};
    SOTTO_ASSIGN_OR_RETURN(
        const SqlResult result,
        connection.Run(
            "SELECT concat(CASE WHEN n.oid IS NULL THEN format('CREATE SCHEMA %I AUTHORIZATION "
            "%I; ', wanted, current_user) WHEN NOT has_schema_privilege(n.oid, 'USAGE') THEN "
            "format('GRANT USAGE ON SCHEMA %I TO %I; ', wanted, current_user) END, format('ALTER "
            "ROLE %I IN DATABASE %I SET search_path = %I, %s;', session_user, current_database(), "
            "wanted, current_setting('search_path'))) FROM (SELECT ?::name) url(wanted) LEFT JOIN "
            "pg_namespace n ON n.nspname = wanted WHERE wanted IS DISTINCT FROM current_schema() "
            "AND NOT EXISTS (SELECT FROM pg_class c WHERE c.oid = to_regclass('systems') AND "
            "c.relnamespace = n.oid)",
            wanted, deadline));
    const std::string* fix = result.Text(0, 0);
    if (fix == nullptr) return absl::OkStatus();
    return AdvisedError(
        absl::StatusCode::kFailedPrecondition, codes::kStoreUrlInvalid,
        absl::StrCat(url_.display, ": the URL has schema=", url_.schema, ", but the role ",
                     url_.user, " uses another schema. Have the database administrator run `", *fix,
                     "`"));
  }

  // Replaces the check of target_session_attrs in libpq 13, which knows only "read-write".
  absl::Status CheckSessionAttrs(SqlConnection& connection, std::string_view attrs,
                                 SqlTime deadline) const {
    const SqlStatement query = attrs == "primary" || attrs == "standby"
                                   ? SqlStatement{"SELECT pg_is_in_recovery(), false", {}}
                                   : internal::ReadOnlyQuery(dialect());
    SOTTO_ASSIGN_OR_RETURN(const SqlResult result, connection.Run(query.sql(), {}, deadline));
    const bool is_read_only = internal::SaysReadOnly(result);
    if (is_read_only == (attrs == "read-only" || attrs == "standby")) return absl::OkStatus();
    if (is_read_only) return internal::DbReadOnly(url_.display);
    return DbError(absl::StatusCode::kPermissionDenied, codes::kDbReadOnly, url_.display,
                   "the server does not match target_session_attrs=" + std::string(attrs));
  }

  absl::Status Refused(PGconn* conn) const {
    const std::string text = lib_.PQerrorMessage(conn);
    for (const std::string_view words : kOtherProtocolWords) {
      if (text.find(words) == text.npos) continue;
      return internal::DbOtherProtocol(url_.display, FirstLine(text));
    }
    const absl::Status status = ConnectError(text, url_.display);
    if (ErrorCode(status) == codes::kDbTlsFailed) {
      const size_t after_host = std::min(text.find("SSL"), text.size());
      return internal::MarkIfHandshakeBroke(status, text.substr(after_host));
    }
    if (ErrorCode(status) != codes::kDbAuthFailed) return status;
    if (password_.empty() && lib_.PQconnectionUsedPassword(conn) != 0) {
      return internal::DbPasswordMissing(url_.display, url_.user);
    }
    return internal::WithPasswordDoubt(status, password_);
  }

  const Libpq& lib_;
  const StoreUrl url_;
  const SecretBytes password_;
  ServerList servers_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<SqlDriver>> MakePostgresDriver(StoreUrl url, SecretBytes password) {
  SOTTO_ASSIGN_OR_RETURN(const Libpq* lib, LoadOnce<Libpq>());
  return std::make_unique<PostgresDriver>(*lib, std::move(url), std::move(password));
}

}  // namespace sotto

#endif  // SOTTO_NO_LIBPQ
