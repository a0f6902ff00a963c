#include "gossip/server/codes/advice.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "gossip/agent/findings/setup_advice.h"
#include "gossip/base/error_details.h"
#include "gossip/server/codes/codes.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// One pass, so that a value which looks like a placeholder stays as it is.
std::string FillPlaceholders(std::string_view pattern, const Placeholders& values) {
  const std::string port = absl::StrCat(values.port);
  const std::string contact = values.contact.empty() ? "HOST " + port : values.contact;
  return absl::StrReplaceAll(std::string(pattern), {{"{port}", port},
                                                    {"{socket}", values.socket},
                                                    {"{socket_dir}", values.socket_dir},
                                                    {"{state_dir}", values.state_dir},
                                                    {"{log_dir}", values.log_dir},
                                                    {"{user}", values.user},
                                                    {"{member}", values.member},
                                                    {"{contact}", contact}});
}

}  // namespace

ErrorAdvice FindAdvice(std::string_view code, int setup, const Placeholders& values) {
  const CodeInfo* page = FindCode(code);
  if (page == nullptr) return {};
  const SetupAdvice* variant = FindSetupAdvice(page->code, setup);
  return {.why = std::string(page->why),
          .fix = FillPlaceholders(variant != nullptr ? variant->fix : page->fix_pattern, values)};
}

ErrorAdvice AdviceFor(const absl::Status& error, int setup, const Placeholders& values) {
  ErrorAdvice advice = AttachedAdvice(error);
  if (HasOwnAdvice(error)) return advice;
  const ErrorAdvice general = FindAdvice(ErrorCode(error), setup, values);
  if (advice.why.empty()) advice.why = general.why;
  if (advice.fix.empty()) advice.fix = general.fix;
  return advice;
}

std::vector<std::string> FixesBySetup(std::string_view code) {
  std::vector<std::string> fixes;
  for (const SetupAdvice* variant : AdviceVariants(code)) {
    fixes.push_back(FillPlaceholders(LabelledFix(*variant), {}));
  }
  return fixes;
}

}  // namespace sotto
