// What the three drivers share.
#ifndef SOTTO_STORE_SQL_SQL_INTERNAL_H_
#define SOTTO_STORE_SQL_SQL_INTERNAL_H_

#include <algorithm>
#include <chrono>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/base/retry.h"
#include "sotto/coded_error.h"
#include "sotto/secret_bytes.h"
#include "store/sql/database.h"
#include "store/sql/sql.h"

namespace sotto::internal {

// `where` is the database's URL or path.
inline absl::Status DbError(absl::StatusCode kind, std::string_view code, std::string_view where,
                            std::string_view message) {
  return CodedError(kind, code, absl::StrCat(std::string(where), ": ", std::string(message)));
}

inline absl::Status DbTimeout(std::string_view where, std::string_view doing) {
  return DbError(absl::StatusCode::kDeadlineExceeded, codes::kDbTimeout, where,
                 absl::StrCat("timed out while ", std::string(doing)));
}

inline absl::Status DbLost(std::string_view where, std::string_view why) {
  return DbError(absl::StatusCode::kUnavailable, codes::kDbConnectionLost, where,
                 absl::StrCat("the connection was lost: ", std::string(why)));
}

inline absl::Status DbReadOnly(std::string_view where) {
  return DbError(absl::StatusCode::kPermissionDenied, codes::kDbReadOnly, where,
                 "the server is read-only");
}

// Marks a DB_TLS_FAILED as an outage, unless one side has refused the other's TLS parameters.
// Neither client library has a code for that, but both pass on the TLS library's reason.
inline absl::Status MarkIfHandshakeBroke(absl::Status failure, std::string_view reason) {
  for (const char* refusal : {"protocol", "wrong version", "cipher", "handshake failure",
                              "insufficient security", "too small"}) {
    if (reason.find(refusal) != reason.npos) return failure;
  }
  return MarkTemporary(std::move(failure));
}

// A wrong port is a mistake in the configuration, and no outage.
inline absl::Status DbOtherProtocol(std::string_view where, std::string_view detail) {
  return WithContext(
      AdvisedError(absl::StatusCode::kUnauthenticated, codes::kDbTlsFailed,
                   absl::StrCat("the port answers in another protocol (", std::string(detail),
                                "). Check the scheme, host and port in store.url")),
      where);
}

inline absl::Status DbPasswordMissing(std::string_view where, const std::string& user) {
  return DbError(absl::StatusCode::kUnauthenticated, codes::kDbAuthFailed, where,
                 absl::StrCat("the server requires a password for \"", user,
                              "\", but store.password_file is not set"));
}

// From now to `deadline`; never negative.
inline std::chrono::milliseconds LeftUntil(SqlTime deadline) {
  const auto left =
      std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
  return std::max(left, std::chrono::milliseconds(0));
}

// How long a server may wait for one lock: about half of what is left, so that its answer comes in
// time; then the caller tries again. 1 ms to 2 s.
inline std::chrono::milliseconds LockWait(SqlTime deadline) {
  return std::clamp(LeftUntil(deadline) / 2, std::chrono::milliseconds(1),
                    std::chrono::milliseconds(2000));
}

// How long a server waits for a silent client inside a transaction. It then ends the session, which
// releases the locks of a dead host.
inline std::chrono::seconds SilenceLimit(SqlTime deadline) {
  using std::chrono::seconds;
  return std::min(std::chrono::ceil<seconds>(LeftUntil(deadline)) + seconds(1), seconds(20));
}

// The first line of a server's message, without blanks around it.
inline std::string FirstLine(std::string_view text) {
  while (!text.empty() && (text.front() == ' ' || text.front() == '\n')) text.remove_prefix(1);
  text = text.substr(0, text.find('\n'));
  while (!text.empty() && (text.back() == ' ' || text.back() == '\r')) text.remove_suffix(1);
  return std::string(text);
}

// Asks whether a server is a standby or is set to read-only, even if this user could still write.
SqlStatement ReadOnlyQuery(SqlDialect dialect);
bool SaysReadOnly(const SqlResult& result);
absl::StatusOr<bool> AskReadOnly(SqlConnection& connection, SqlTime deadline);

// The statement with its values as literals. No byte of a text can end its literal.
std::string WithLiterals(SqlDialect dialect, std::string_view sql,
                         std::span<const SqlParam> params);

// The text of a batch. `opening` are the statements that begin its transaction, if any.
std::string BatchText(SqlDialect dialect, std::vector<std::string> opening, const SqlBatch& batch,
                      std::string_view commit);
// Keeps the `count` results that follow the first `skipped` ones.
SqlReply TrimReply(SqlReply reply, size_t skipped, size_t count, std::string_view where);

// A refusal of `password`, with what in it looks like a slip of whoever saved it.
absl::Status WithPasswordDoubt(const absl::Status& status, const SecretBytes& password);

// Waits until `fd` is ready for any of `events` (POLLIN, POLLOUT), `wake_fd` (-1: none) can be
// read, `deadline` is there, or the thread is interrupted (interrupt.h). The events of `fd`; 0
// otherwise.
int PollUntil(int fd, int events, int wake_fd, SqlTime deadline);

}  // namespace sotto::internal

#endif  // SOTTO_STORE_SQL_SQL_INTERNAL_H_
