// sotto invite: creates and revokes join tokens.
#include <boost/json/object.hpp>
#include <memory>
#include <ostream>
#include <string>

#include "cmd/sotto/api_client.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/invitation.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"

namespace sotto::cli {
namespace {

struct Flags {
  std::string name;
  int64_t hosts = 1;
  double valid_s = 3'600;
  bool end = false, revoke_all = false;
};

int EndInvitations(Context& context, const ApiClient& client) {
  const auto envelope = client.Post("/v1/invite/end", boost::json::object());
  if (!envelope.ok()) return context.Fail(envelope.status());
  const auto ended = NumberOf(Member(Member(*envelope, "data"), "ended")).value_or(0);
  return PrintDone(context, *envelope,
                   "Revoked " + Plural(static_cast<size_t>(ended), "join token") +
                       ". No token from this host is valid any more.");
}

int RunInvite(Context& context, const Flags& flags) {
  const auto client = context.Client();
  if (!client.ok()) return context.Fail(client.status());
  if (flags.end || flags.revoke_all) return EndInvitations(context, *client);
  const auto envelope = client->Post(
      "/v1/invite", InviteBody(flags.hosts, static_cast<int64_t>(flags.valid_s), flags.name));
  if (!envelope.ok()) return context.Fail(envelope.status());
  const std::string token = TextOf(Member(Member(*envelope, "data"), "token"));
  const int exit =
      PrintOne(context, *envelope, [&](std::ostream& out) { out << JoinLine(token) << '\n'; });
  const std::string hosts = flags.hosts == 1 ? "the new host" : "each new host";
  context.Note("Run this on " + (flags.name.empty() ? hosts : flags.name) +
               ". The token is valid for " + Plural(flags.hosts, "host") + " and " +
               HumanDuration(flags.valid_s) + ". Keep it secret.");
  return exit;
}

}  // namespace

void AddInvite(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<Flags>();
  root.Sub("invite", "Create a token that lets a host join or rejoin the cluster")
      .Word("NAME", &flags->name, false,
            "Restrict the token to this node name; it can replace or rejoin an existing member")
      .Number("--hosts", &flags->hosts, 1, 1'000, "N",
              "Number of hosts that can use the token (default: 1)")
      .Seconds("--valid", &flags->valid_s, "Lifetime of the token, at most 7d (default: 1h)")
      .Switch("--revoke-all", &flags->revoke_all, "Revoke all join tokens issued by this host")
      .Switch("--end", &flags->end, "Same as --revoke-all")
      .Example("sotto invite", "Print the command to run on a new host")
      .Example("sotto invite --hosts 20 --valid 1d", "Create one token for 20 hosts")
      .Example("sotto invite gw-2", "Let gw-2 rejoin, or replace it with a new host")
      .Example("sotto invite --revoke-all", "Revoke the tokens after one has leaked")
      .Run([&context, flags] { return RunInvite(context, *flags); });
}

}  // namespace sotto::cli
