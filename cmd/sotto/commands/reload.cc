// sotto reload: makes sottod reload its configuration, and waits for the result.
#include <string>

#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/local_setup.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"

namespace sotto::cli {
namespace {

// Shorter than the 90 s that systemd allows a reload.
constexpr double kReloadWithinS = 60;

absl::StatusOr<int> RunReload(Context& context) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client(kReloadWithinS));
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kPostReload));
  const std::string applied = absl::StrJoin(envelope.data.applied, ", ");
  const std::string pending = absl::StrJoin(envelope.data.needs_restart, ", ");
  std::string sentence = envelope.observer + " reloaded its configuration.";
  if (!applied.empty()) sentence += " Applied: " + applied + ".";
  const std::string program = EmbeddedConfigPath(context) ? "the program" : "sottod";
  if (!pending.empty()) sentence += " Restart " + program + " to apply: " + pending + ".";
  if (applied.empty() && pending.empty()) sentence += " Nothing has changed.";
  return PrintDone(context, envelope, sentence);
}

}  // namespace

void AddReload(Verb& root) {
  root.Sub("reload", "Make sottod reload its configuration")
      .Details(
          "The command waits for the result. If the configuration is invalid, sottod applies "
          "nothing and the command fails. Settings that need a restart are named here and in "
          "`sotto status`; they do not make the command fail.")
      .Example("sotto reload", "Apply changed tags, handlers and certificates")
      .RunWith(RunReload);
}

}  // namespace sotto::cli
