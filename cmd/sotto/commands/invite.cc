// sotto invite: a token with which further hosts join.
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
  bool end = false;
};

int EndInvitations(Context& context, const ApiClient& client) {
  const auto envelope = client.Post("/v1/invite/end", boost::json::object());
  if (!envelope.ok()) return context.Fail(envelope.status());
  const auto ended = NumberOf(Member(Member(*envelope, "data"), "ended")).value_or(0);
  return PrintDone(context, *envelope,
                   "ended " + Plural(static_cast<size_t>(ended), "invitation") +
                       ": no token of this host is good any more");
}

int RunInvite(Context& context, const Flags& flags) {
  const auto client = context.Client();
  if (!client.ok()) return context.Fail(client.status());
  if (flags.end) return EndInvitations(context, *client);
  const auto envelope = client->Post(
      "/v1/invite", InviteBody(flags.hosts, static_cast<int64_t>(flags.valid_s), flags.name));
  if (!envelope.ok()) return context.Fail(envelope.status());
  const std::string token = TextOf(Member(Member(*envelope, "data"), "token"));
  const int exit =
      PrintOne(context, *envelope, [&](std::ostream& out) { out << JoinLine(token) << '\n'; });
  context.Note("on " + (flags.name.empty() ? Plural(flags.hosts, "new host") : flags.name) +
               ", within " + HumanDuration(flags.valid_s) + "; whoever has it may join");
  return exit;
}

}  // namespace

void AddInvite(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<Flags>();
  root.Sub("invite", "a token with which another host joins")
      .Word("NAME", &flags->name, false, "for that host alone, also one that was a member")
      .Number("--hosts", &flags->hosts, 1, 1'000, "N", "that may join with it (1)")
      .Seconds("--valid", &flags->valid_s, "how long (1h)")
      .Switch("--end", &flags->end, "instead: no open token of this host is good any more")
      .Example("sotto invite", "prints the line to type on the new host")
      .Example("sotto invite --hosts 20 --valid 1d", "for a rack")
      .Run([&context, flags] { return RunInvite(context, *flags); });
}

}  // namespace sotto::cli
