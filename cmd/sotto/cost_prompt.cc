#include "cmd/sotto/cost_prompt.h"

#include <algorithm>
#include <ostream>

#include "gossip/base/escape.h"
#include "sotto/coded_error.h"
#include "sotto/error_codes.h"

namespace sotto::cli {

bool ConfirmOnTerminal(Context& context, std::string_view question) {
  const Streams& streams = context.streams();
  return !context.prints_table() || !streams.in_is_terminal || !streams.err_is_terminal ||
         context.Confirm(question);
}

void CostPrompt::OmitVoterWarnings() {
  omits_voters_ = true;
  shown_codes_.emplace(codes::kLockNoMajority);
  shown_codes_.emplace(codes::kLockVoterDown);
}

bool CostPrompt::Preview(ApiClient client, api::CostRequest change) {
  constexpr double kPreviewTimeoutS = 5;  // sottod waits up to 3 s for the voters
  change.skip_voters = omits_voters_;
  client.set_timeout_s(std::min(context_.TimeoutOr(kPreviewTimeoutS), kPreviewTimeoutS));
  const auto response = client.Call(api::kGetCost, change);
  if (!response.ok()) {
    // The request itself reports any other error.
    const std::string code = ErrorCode(response.status());
    if (code != codes::kDaemonTimeout && code != codes::kApiBusy) return false;
    context_.err() << "warning: the effects of this change were not checked, because the node did "
                      "not answer in time.\n";
    return true;
  }
  Print(response->data);
  return !response->data.empty();
}

bool CostPrompt::Confirm(const ApiClient& client, const api::CostRequest& change,
                         std::string_view question) {
  return !Preview(client, change) || ConfirmOnTerminal(context_, question);
}

void CostPrompt::Print(const api::Warnings& warnings) {
  for (const api::Warning& warning : warnings) {
    if (!shown_codes_.insert(warning.code).second) continue;
    context_.err() << "warning: " << Escape(warning.text) << '\n';
  }
}

}  // namespace sotto::cli
