#include "store/sql/sql_internal.h"

#include <poll.h>

#include <array>
#include <cerrno>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "gossip/base/check.h"
#include "gossip/base/status_macros.h"
#include "store/files/secret_text.h"
#include "store/sql/interrupt.h"

namespace sotto::internal {
namespace {

void AppendTextLiteral(SqlDialect dialect, std::string_view text, std::string* out) {
  constexpr char kHex[] = "0123456789abcdef";
  const bool is_mysql = dialect == SqlDialect::kMysql;
  *out += is_mysql ? "_utf8mb4 X'" : "E'";
  for (const char c : text) {
    const auto byte = static_cast<uint8_t>(c);
    // PostgreSQL would read an escaped byte above 127 in the server's encoding, not as UTF-8.
    if (!is_mysql && (absl::ascii_isalnum(byte) || byte > 127)) {
      *out += c;
      continue;
    }
    if (!is_mysql) *out += "\\x";
    *out += kHex[byte >> 4];
    *out += kHex[byte & 15];
  }
  *out += is_mysql ? "'" : "'::text";
}

}  // namespace

SqlStatement ReadOnlyQuery(SqlDialect dialect) {
  // Aurora's readers set only innodb_read_only.
  return {
      dialect == SqlDialect::kMysql
          ? "SELECT @@GLOBAL.read_only, @@GLOBAL.innodb_read_only"
          : "SELECT pg_is_in_recovery(), current_setting('default_transaction_read_only') = 'on'",
      {}};
}

bool SaysReadOnly(const SqlResult& result) {
  const auto is_on = [&result](size_t column) {
    if (const std::string* word = result.Text(0, column)) return *word != "OFF";
    const int64_t* number = result.Number(0, column);
    return number != nullptr && *number != 0;
  };
  return is_on(0) || is_on(1);
}

absl::StatusOr<bool> AskReadOnly(SqlConnection& connection, SqlTime deadline) {
  SOTTO_ASSIGN_OR_RETURN(const SqlResult result,
                         connection.Run(ReadOnlyQuery(connection.dialect()).sql(), {}, deadline));
  return SaysReadOnly(result);
}

std::string WithLiterals(SqlDialect dialect, std::string_view sql,
                         std::span<const SqlParam> params) {
  std::string out;
  size_t bytes = sql.size();
  for (const SqlParam& param : params) {
    const auto* text = std::get_if<std::string_view>(&param);
    bytes += text != nullptr ? text->size() * 4 + 16 : 24;
  }
  out.reserve(bytes);  // no copy of a secret is left behind by growing
  size_t next = 0;
  for (const char c : sql) {
    if (c != '?') {
      out += c;
      continue;
    }
    SOTTO_CHECK(next < params.size());
    const SqlParam& param = params[next++];
    if (const auto* number = std::get_if<int64_t>(&param)) {
      absl::StrAppend(&out, *number);
    } else if (const auto* text = std::get_if<std::string_view>(&param)) {
      AppendTextLiteral(dialect, *text, &out);
    } else {
      out += "NULL";
    }
  }
  SOTTO_CHECK(next == params.size());
  return out;
}

std::string BatchText(SqlDialect dialect, std::vector<std::string> opening, const SqlBatch& batch,
                      std::string_view commit) {
  for (const SqlStatement& statement : batch.statements) {
    opening.push_back(WithLiterals(dialect, statement.sql(), statement.params()));
  }
  if (batch.commits) opening.emplace_back(commit);
  return absl::StrJoin(opening, "; ");
}

SqlReply TrimReply(SqlReply reply, size_t skipped, size_t count, std::string_view where) {
  SqlReply out{{}, reply.status};
  for (size_t i = skipped; i < std::min(skipped + count, reply.results.size()); ++i) {
    out.results.push_back(std::move(reply.results[i]));
  }
  if (out.status.ok() && out.results.size() < count) {
    out.status = DbError(absl::StatusCode::kUnavailable, codes::kDbUnavailable, where,
                         "the server or its proxy did not answer every statement of a query");
  }
  return out;
}

int PollUntil(int fd, int events, int wake_fd, SqlTime deadline) {
  const InterruptibleSocket socket(fd);
  while (true) {
    std::array<pollfd, 2> entries{pollfd{fd, static_cast<short>(events), 0},
                                  pollfd{wake_fd, POLLIN, 0}};
    const auto left = std::min<int64_t>(LeftUntil(deadline).count(), 60'000);
    const int ready = poll(entries.data(), entries.size(), static_cast<int>(left));
    if (ready < 0 && errno == EINTR) continue;
    if (socket.is_interrupted()) return 0;
    if (ready > 0) return entries[0].revents;
    if (ready < 0 || LeftUntil(deadline).count() == 0) return 0;
  }
}

absl::Status WithPasswordDoubt(const absl::Status& status, const SecretBytes& password) {
  const std::string doubt = PasswordDoubt(password.view());
  if (doubt.empty()) return status;
  return CodedError(status.code(), ErrorCode(status),
                    absl::StrCat(status.message(), "; check the password: ", doubt));
}

}  // namespace sotto::internal
