// Shows what the daemon says a command costs, and asks on a terminal. A script only gets warnings.
//
// Threads: one; calls block. Ownership: it borrows the context. Errors: none. A daemon that is too
// old or too busy to answer does not stop the command. A busy one causes a warning.
#ifndef SOTTO_CMD_SOTTO_COST_PROMPT_H_
#define SOTTO_CMD_SOTTO_COST_PROMPT_H_

#include <set>
#include <string>
#include <string_view>

#include "cmd/sotto/context.h"
#include "gossip/server/api/client/api_client.h"

namespace sotto::cli {

// Like Context::Confirm, but true without a terminal, and with JSON, JSON Lines or TSV output.
bool ConfirmOnTerminal(Context& context, std::string_view question);

class CostPrompt {
 public:
  explicit CostPrompt(Context& context) : context_(context) {}

  // For a command that calls CheckVoterLoss, which has its own warnings.
  void OmitVoterWarnings();
  // Prints the warnings for a change that is not made yet. Returns whether there are any.
  bool Preview(ApiClient client, api::CostRequest change);
  // Previews the change. Returns false if it has a cost, and the user declines.
  bool Confirm(const ApiClient& client, const api::CostRequest& change, std::string_view question);
  // Prints the warnings of a response, except those that the preview has shown.
  void Print(const api::Warnings& warnings);

 private:
  Context& context_;
  std::set<std::string> shown_codes_;
  bool omits_voters_ = false;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COST_PROMPT_H_
