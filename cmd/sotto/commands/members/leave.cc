// sotto leave: the node says goodbye, and its daemon ends.
#include <algorithm>
#include <memory>
#include <string>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/cost_prompt.h"
#include "cmd/sotto/local_setup.h"
#include "cmd/sotto/lock/voter_guard.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/advice.h"
#include "gossip/server/api/client/api_client.h"

namespace sotto::cli {
namespace {

absl::StatusOr<int> RunLeave(Context& context, bool may_stop_locks) {
  SOTTO_ASSIGN_OR_RETURN(ApiClient client, context.Client());
  SOTTO_RETURN_IF_ERROR(CheckVoterLoss(context, VoterLoss::kLeave, may_stop_locks,
                                       [&] { return SurveyVoters(context, client, ""); }));
  CostPrompt cost(context);
  cost.OmitVoterWarnings();
  cost.Preview(client, {.leave = true});
  const bool is_embedded = EmbeddedConfigPath(context).has_value();
  if (!context.Confirm("The node at " + client.socket_path() + " will leave its cluster, and " +
                       (is_embedded ? "its program may stop" : "sottod will stop") +
                       ". Continue?")) {
    return context.Fail(context.NotConfirmed());
  }
  const double deadline = context.TimeoutOr(10);
  client.set_timeout_s(context.TimeoutOr(30));  // a far database takes longer than the members
  SOTTO_ASSIGN_OR_RETURN(
      auto envelope, client.Call(api::kPostLeave, {.timeout_s = std::min(deadline * 0.8, 60.0)}));
  cost.Print(envelope.data.warnings);
  envelope.json.at("data").as_object()["changed"] = true;
  const std::string& node = envelope.observer;
  const bool heard = envelope.data.heard;
  const int exit =
      PrintDone(context, envelope,
                node +
                    (heard ? " left the cluster."
                           : " announced that it is leaving, but no member confirmed it.") +
                    (is_embedded ? "" : " sottod is stopping."));
  if (!envelope.data.answered) {
    context.Note("Warning: no member answered. The members may list " + node +
                 " as dead. If they do, run `sotto forget " + node + "` on a member.");
  }
  // A replica neither rejoins nor has to be removed.
  if (!context.HasReplicaVariables())
    context.Note(is_embedded
                     ? "The node can rejoin when its program starts again. To remove it for "
                       "good, stop the program and use `sotto reset`. Then run `sotto forget " +
                           node + "` on a member."
                     : api::LeaveAdvice(api::SetupOf(client.socket_path())));
  return exit == kExitOk && !heard ? kExitPartial : exit;
}

}  // namespace

void AddLeave(Verb& root) {
  Verb verb = root.Sub("leave", "Leave the cluster gracefully and stop sottod")
                  .Details(
                      "The node keeps its files. The systemd service no longer starts at boot, "
                      "until you start it to rejoin. To remove the node for good, use "
                      "`sotto reset` instead. If the node has already left, also run "
                      "`sotto forget NAME` on a member. The command warns if no member answered. "
                      "The exit status is 3 only if the node could not finish announcing the "
                      "leave within --timeout.");
  const auto may_stop_locks = std::make_shared<bool>();
  AddStopLocksFlag(verb, may_stop_locks.get());
  verb.Example("sotto leave --yes", "Leave without a confirmation prompt")
      .RunWith(RunLeave, may_stop_locks);
}

}  // namespace sotto::cli
