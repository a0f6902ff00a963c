#include "cmd/sotto/complaint.h"

#include <algorithm>

#include "absl/strings/str_split.h"
#include "cmd/sotto/context.h"
#include "gossip/base/retry.h"
#include "gossip/server/codes/advice.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

int RankOf(std::string_view label) {
  constexpr std::string_view kOrder[] = {"tried", "what", "why", "state", "do"};
  const auto* found = std::find(std::begin(kOrder), std::end(kOrder), label);
  return static_cast<int>(found - std::begin(kOrder));
}

void AddLines(const char* label, const std::string& text, Complaint* complaint) {
  if (text.empty()) return;
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    complaint->Add(label, std::string(line));
  }
}

}  // namespace

Complaint& Complaint::Add(std::string label, std::string text) {
  const auto at = std::find_if(lines.begin(), lines.end(), [&](const auto& line) {
    return RankOf(line.first) > RankOf(label);
  });
  lines.emplace(at, std::move(label), std::move(text));
  return *this;
}

absl::Status UsageStatus(std::string_view message, std::string_view fix) {
  return WithAdvice(CodedError(absl::StatusCode::kInvalidArgument, codes::kUsage, message),
                    {.fix = std::string(fix)});
}

bool IsRefusal(std::string_view code) {
  constexpr std::string_view kRefusals[] = {
      codes::kKeyInUse,         codes::kKeyNotSpread,      codes::kKeyReturns,
      codes::kKeyRingFull,      codes::kKeyRollback,       codes::kKeyState,
      codes::kKeyExists,        codes::kKeyStillNeeded,    codes::kStoreNotShared,
      codes::kStoreMoved,       codes::kStoreOtherCluster, codes::kNotConfirmed,
      codes::kCaRotationRefused};
  return std::find(std::begin(kRefusals), std::end(kRefusals), code) != std::end(kRefusals);
}

bool MayPass(const absl::Status& status) {
  return !IsRefusal(ErrorCode(status)) && IsRetryable(status, RetryWithin::kCommand);
}

ExitCode ExitCodeOf(const absl::Status& status) {
  const std::string code = ErrorCode(status);
  if (code.rfind("CONFIG_", 0) == 0) return kExitBadConfig;
  if (code == codes::kDaemonUnreachable || code == codes::kDaemonGone) return kExitUnreachable;
  // What the user typed does not make sense, whoever noticed it.
  for (const char* word : {codes::kUsage, codes::kTargetInvalid, codes::kSocketPathTooLong,
                           codes::kAddressInvalid, codes::kTagsInvalid, codes::kApiBadRequest}) {
    if (code == word) return kExitUsage;
  }
  if (code.rfind("CLUSTER_NAME_", 0) == 0 || code.rfind("MEMBER_NAME_", 0) == 0) return kExitUsage;
  if (IsRefusal(code)) return kExitRefused;
  // Somebody else wrote at the same moment.
  if (code == codes::kRowChanged || code == codes::kDbConflict) return kExitTryAgain;
  switch (status.code()) {
    case absl::StatusCode::kOk:
      return kExitOk;
    case absl::StatusCode::kPermissionDenied:
    case absl::StatusCode::kUnauthenticated:
      return kExitForbidden;
    case absl::StatusCode::kDeadlineExceeded:
      return kExitDeadline;
    case absl::StatusCode::kFailedPrecondition:
    case absl::StatusCode::kAlreadyExists:
      return kExitRefused;
    case absl::StatusCode::kUnavailable:
    case absl::StatusCode::kAborted:
      return kExitTryAgain;
    default:
      return kExitFailed;
  }
}

Complaint ComplaintOf(const absl::Status& status) {
  Complaint complaint;
  complaint.exit = ExitCodeOf(status);
  complaint.code = ErrorCode(status);
  complaint.message = std::string(status.message());
  // Every error that is meant has a code.
  if (complaint.code.empty()) complaint.code = codes::kInternal;
  const ErrorAdvice advice = AdviceFor(status);
  AddLines("tried", advice.tried, &complaint);
  AddLines("what", advice.what, &complaint);
  AddLines("why", advice.why, &complaint);
  AddLines("state", advice.state, &complaint);
  AddLines("do", advice.fix, &complaint);
  complaint.has_page_advice = !advice.fix.empty() && AttachedAdvice(status).fix.empty();
  return complaint;
}

}  // namespace sotto::cli
