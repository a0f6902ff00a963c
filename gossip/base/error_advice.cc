#include "gossip/base/error_advice.h"

#include <utility>

#include "absl/strings/cord.h"

namespace sotto {
namespace {

constexpr std::pair<const char*, std::string ErrorAdvice::*> kAdviceFields[] = {
    {"sotto/tried", &ErrorAdvice::tried},
    {"sotto/what", &ErrorAdvice::what},
    {"sotto/why", &ErrorAdvice::why},
    {"sotto/state", &ErrorAdvice::state},
    {"sotto/fix", &ErrorAdvice::fix}};

}  // namespace

absl::Status WithAdvice(absl::Status status, const ErrorAdvice& advice) {
  for (const auto& [url, field] : kAdviceFields) {
    if ((advice.*field).empty()) continue;
    absl::Cord text = status.GetPayload(url).value_or(absl::Cord());
    if (!text.empty()) text.Append("\n");
    text.Append(absl::string_view(advice.*field));
    status.SetPayload(url, std::move(text));
  }
  return status;
}

ErrorAdvice AttachedAdvice(const absl::Status& status) {
  ErrorAdvice advice;
  for (const auto& [url, field] : kAdviceFields) {
    advice.*field = std::string(status.GetPayload(url).value_or(absl::Cord()));
  }
  return advice;
}

}  // namespace sotto
