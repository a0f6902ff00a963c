// sotto version: of this tool, and of the daemon if one answers.
#include "cmd/version.h"

#include <boost/json/object.hpp>
#include <string>

#include "cmd/api/client/api_client.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"

namespace sotto::cli {
namespace {

int RunVersion(Context& context) {
  boost::json::object data{{"sotto", std::string(kVersion)},
                           {"sottod", nullptr},
                           {"sotto_commit", nullptr},
                           {"sottod_commit", nullptr}};
  if (!BuildCommit().empty()) data["sotto_commit"] = std::string(BuildCommit());
  auto client = context.Client();
  if (client.ok()) {
    client->set_timeout_s(context.TimeoutOr(1));
    // That no daemon runs is no error here.
    const auto answer = client->Get("/v1/version");
    if (answer.ok()) {
      data["sottod"] = Member(Member(*answer, "data"), "version");
      data["sottod_commit"] = Member(Member(*answer, "data"), "commit");
    }
  }
  const boost::json::value envelope = LocalEnvelope("sotto.versions/1", std::move(data));
  return PrintOne(context, envelope, [&](std::ostream& out) {
    const std::string daemon = TextOf(Member(Member(envelope, "data"), "sottod"));
    const std::string commit = TextOf(Member(Member(envelope, "data"), "sottod_commit"));
    out << "sotto " << BuildVersion() << '\n';
    if (!daemon.empty()) out << "sottod " << Escape(VersionText(daemon, commit)) << '\n';
  });
}

}  // namespace

void AddVersion(Verb& root) {
  Context& context = root.context();
  Verb verb =
      root.Sub("version", "Show the versions of sotto and of the running sottod")
          .Example("sotto version", "Print the version of sotto, and of sottod if it is running");
  verb.Run([&context] { return RunVersion(context); });
}

}  // namespace sotto::cli
