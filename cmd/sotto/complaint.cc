#include "cmd/sotto/complaint.h"

#include <algorithm>

#include "cmd/sotto/context.h"
#include "gossip/base/error_details.h"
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

bool HasLine(const Complaint& complaint, std::string_view label) {
  return std::any_of(complaint.lines.begin(), complaint.lines.end(),
                     [&](const auto& line) { return line.first == label; });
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
  absl::Status status = CodedError(absl::StatusCode::kInvalidArgument, codes::kUsage, message);
  return fix.empty() ? status : WithLine(status, "do", fix);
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
  for (auto& [label, text] : LinesOf(status)) complaint.Add(label, std::move(text));
  const CodeAdvice general = FindAdvice(ErrorCode(status));
  if (general.fix.empty() || HasOwnAdvice(status)) return complaint;
  if (!HasLine(complaint, "why")) complaint.Add("why", general.why);
  complaint.has_page_advice = !HasLine(complaint, "do");
  if (complaint.has_page_advice) complaint.Add("do", general.fix);
  return complaint;
}

}  // namespace sotto::cli
