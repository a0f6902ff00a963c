#include "gossip/base/error_details.h"

#include "absl/strings/cord.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr char kAdvisedUrl[] = "sotto/advised";

const char* DetailUrl(ErrorDetail detail) {
  switch (detail) {
    case ErrorDetail::kSystemError:
      return "sotto/system-error";
    case ErrorDetail::kPeerKey:
      return "sotto/peer-key";
    case ErrorDetail::kTlsSetting:
      return "sotto/tls-setting";
  }
  return "";
}

}  // namespace

absl::Status WithDetail(absl::Status status, ErrorDetail detail, std::string_view value) {
  // Not from a std::string: Debian's Abseil has that constructor under a symbol that clang changed.
  status.SetPayload(DetailUrl(detail), absl::Cord(absl::string_view(value.data(), value.size())));
  return status;
}

std::string DetailOf(const absl::Status& status, ErrorDetail detail) {
  return std::string(status.GetPayload(DetailUrl(detail)).value_or(absl::Cord()));
}

absl::Status AdvisedError(absl::StatusCode kind, std::string_view code, std::string_view message) {
  absl::Status status = CodedError(kind, code, message);
  status.SetPayload(kAdvisedUrl, absl::Cord("yes"));
  return status;
}

bool HasOwnAdvice(const absl::Status& status) { return status.GetPayload(kAdvisedUrl).has_value(); }

}  // namespace sotto
