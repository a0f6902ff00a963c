// The exit code of each error that a start can end with: 78 ends a service for good, and is right
// only where a person has to change something.
#include "gossip/server/program/start_exit.h"

#include <gtest/gtest.h>

#include <cerrno>
#include <string>
#include <vector>

#include "cmd/sottod/startup.h"
#include "gossip/base/retry.h"
#include "gossip/server/codes/codes.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

using Kind = absl::StatusCode;

struct Row {
  std::string_view code;
  Kind kind;  // with which it comes
  int exit;
};

constexpr Row kRows[] = {
    // The network, which may come after this daemon.
    {"ADDRESS_IN_USE", Kind::kUnavailable, 75},
    {"ADDRESS_NOT_LOCAL", Kind::kInvalidArgument, 75},
    {"ADDRESS_NOT_PERMITTED", Kind::kPermissionDenied, 78},
    {"ADDRESS_INVALID", Kind::kInvalidArgument, 78},
    {"ADDRESS_WILDCARD", Kind::kInvalidArgument, 78},
    {"ADDRESS_UNROUTABLE", Kind::kInvalidArgument, 78},
    // The admin socket.
    {"ADMIN_SOCKET_IN_USE", Kind::kAlreadyExists, 75},
    {"ADMIN_GROUP_UNKNOWN", Kind::kNotFound, 75},
    {"ADMIN_FOLDER_UNSAFE", Kind::kFailedPrecondition, 78},
    {"ADMIN_FOLDER_UNUSABLE", Kind::kPermissionDenied, 78},
    {"ADMIN_SOCKET_UNUSABLE", Kind::kPermissionDenied, 78},
    {"SOCKET_PATH_TOO_LONG", Kind::kInvalidArgument, 78},
    // The database.
    {"DB_CONFLICT", Kind::kAborted, 75},
    {"DB_CONNECTION_LOST", Kind::kUnavailable, 75},
    {"DB_FULL", Kind::kResourceExhausted, 75},
    {"DB_HOST_UNKNOWN", Kind::kUnavailable, 75},
    {"DB_HOST_UNREACHABLE", Kind::kUnavailable, 75},
    {"DB_LOCKED", Kind::kUnavailable, 75},
    {"DB_READ_ONLY", Kind::kFailedPrecondition, 75},
    {"DB_REFUSED", Kind::kUnavailable, 75},
    {"DB_TIMEOUT", Kind::kDeadlineExceeded, 75},
    {"DB_TLS_FAILED", Kind::kUnauthenticated, 78},
    {"DB_TOO_MANY_CLIENTS", Kind::kUnavailable, 75},
    {"DB_UNAVAILABLE", Kind::kUnavailable, 75},
    {"DB_CORRUPT", Kind::kDataLoss, 78},
    {"DB_MISSING", Kind::kNotFound, 78},
    {"DB_NOT_A_DATABASE", Kind::kDataLoss, 78},
    {"DB_TLS_NOT_OFFERED", Kind::kUnauthenticated, 78},
    {"DB_UNREADABLE", Kind::kPermissionDenied, 78},
    {"SCHEMA_NEWER", Kind::kFailedPrecondition, 78},
    {"STORE_URL_INVALID", Kind::kInvalidArgument, 78},
    // Keys.
    {"KEY_RING_FULL", Kind::kResourceExhausted, 75},
    {"ROW_CHANGED", Kind::kAborted, 75},
    {"KEK_MISSING", Kind::kFailedPrecondition, 78},
    {"KEK_TOO_MANY", Kind::kResourceExhausted, 78},
    {"KEY_BAD_BASE64", Kind::kInvalidArgument, 78},
    {"KEY_CORRUPT", Kind::kDataLoss, 78},
    {"KEY_MISSING", Kind::kNotFound, 78},
    {"KEY_ROLLBACK", Kind::kFailedPrecondition, 78},
    // Files.
    {"DISK_FULL", Kind::kResourceExhausted, 75},
    {"STATE_IN_USE", Kind::kAlreadyExists, 75},
    {"CONFIG_INVALID", Kind::kFailedPrecondition, 78},
    {"FILE_MISSING", Kind::kNotFound, 78},
    {"FILE_NOT_REGULAR", Kind::kInvalidArgument, 78},
    {"FILE_TOO_LONG", Kind::kResourceExhausted, 78},
    {"FILE_UNREADABLE", Kind::kPermissionDenied, 78},
    {"FOLDER_WRITABLE", Kind::kFailedPrecondition, 78},
    {"HANDLER_NOT_EXECUTABLE", Kind::kFailedPrecondition, 78},
    {"LOG_UNWRITABLE", Kind::kPermissionDenied, 78},
    {"SECRET_READABLE", Kind::kFailedPrecondition, 78},
    {"STATE_EXHAUSTED", Kind::kResourceExhausted, 78},
    {"STATE_OTHER_NODE", Kind::kFailedPrecondition, 78},
    {"STATE_UNWRITABLE", Kind::kPermissionDenied, 78},
    // The program itself.
    {"INTERNAL", Kind::kInternal, 1},
    {"TLS_SELF_TEST", Kind::kInternal, 1},
};

ConfigFinding Error(std::string_view code) {
  return {FindingLevel::kError, std::string(code), "sottod.toml:1:1", "…", ""};
}

TEST(StartExit, EveryErrorOfAStart) {
  for (const Row& row : kRows) {
    EXPECT_NE(FindCode(row.code), nullptr) << row.code;
    EXPECT_EQ(ExitCodeOf(CodedError(row.kind, row.code, "…")), row.exit) << row.code;
    // What is found before the start ends with the same.
    if (row.exit == 1) continue;
    EXPECT_EQ(ExitOfFindings({Error(row.code)}), row.exit) << row.code;
  }
}

TEST(StartExit, AFullDiskIsRetriedWhicheverWriteFails) {
  for (const char* code :
       {"STATE_UNWRITABLE", "FILE_UNWRITABLE", "ADMIN_FOLDER_UNUSABLE", "ADMIN_SOCKET_UNUSABLE"}) {
    EXPECT_EQ(ExitCodeOf(CodedError(Kind::kResourceExhausted, code, "")), 75) << code;
    EXPECT_EQ(ExitCodeOf(WriteFailure(ENOSPC, code, "")), 75) << code;
    EXPECT_EQ(ExitCodeOf(WriteFailure(EDQUOT, code, "")), 75) << code;
    EXPECT_EQ(ExitCodeOf(WriteFailure(EACCES, code, "")), 78) << code;
  }
}

TEST(StartExit, OnlyAServiceRetriesAnErrorThatIsMarkedTemporary) {
  const absl::Status cut = MarkTemporary(CodedError(Kind::kUnauthenticated, "DB_TLS_FAILED", ""));
  EXPECT_EQ(ExitCodeOf(WithContext(cut, "start")), 75);
  EXPECT_FALSE(IsRetryable(cut, RetryWithin::kCommand));
}

TEST(StartExit, CallersWithLessTimeRetryFewerErrors) {
  const absl::Status full = CodedError(Kind::kResourceExhausted, "DISK_FULL", "");
  const absl::Status refused = CodedError(Kind::kUnavailable, "DB_REFUSED", "");
  EXPECT_FALSE(IsRetryable(full, RetryWithin::kCommand));
  EXPECT_TRUE(IsRetryable(refused, RetryWithin::kCommand));
  EXPECT_FALSE(IsRetryable(refused, RetryWithin::kTransaction));
  EXPECT_TRUE(IsRetryable("DB_LOCKED", RetryWithin::kTransaction));
  EXPECT_FALSE(IsRetryable(absl::OkStatus(), RetryWithin::kService));
}

TEST(StartExit, OneLastingErrorIsEnough) {
  EXPECT_EQ(ExitOfFindings({}), 0);
  EXPECT_EQ(ExitOfFindings({{FindingLevel::kWarning, "FILE_MISSING", "", "", ""}}), 0);
  EXPECT_EQ(ExitOfFindings({Error("ADDRESS_NOT_LOCAL"), Error("STATE_IN_USE")}), 75);
  EXPECT_EQ(ExitOfFindings({Error("ADDRESS_NOT_LOCAL"), Error("FILE_MISSING")}), 78);
}

}  // namespace
}  // namespace sotto
