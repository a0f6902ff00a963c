// sotto version: of this tool, and of the daemon if one answers.
#include "gossip/server/program/version.h"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/server/api/client/api_client.h"

// "NAME VERSION" lines. Only a release defines it (tools/package/portable_runtime.cc).
extern "C" __attribute__((weak)) const char* SottoBundledLibraries();

namespace sotto::cli {
namespace {

bool IsNodeEmbedded(const Context& context) {
  const auto client = context.Client(/*fallback_s=*/1);
  if (!client.ok()) return false;
  const auto status = client->Call(api::kGetStatus);
  return status.ok() && status->data.embedded;
}

int RunVersion(Context& context) {
  boost::json::object data{{"sotto", std::string(kVersion)},
                           {"sottod", nullptr},
                           {"sotto_commit", nullptr},
                           {"sottod_commit", nullptr}};
  if (!BuildCommit().empty()) data["sotto_commit"] = std::string(BuildCommit());
  api::Version daemon;
  if (const auto client = context.Client(/*fallback_s=*/1); client.ok()) {
    // That no daemon runs is no error here.
    const auto answer = client->Call(api::kGetVersion);
    if (answer.ok()) daemon = answer->data;
  }
  if (!daemon.version.empty()) data["sottod"] = daemon.version;
  if (!daemon.commit.empty()) data["sottod_commit"] = daemon.commit;
  std::vector<std::string> libraries;
  if (SottoBundledLibraries != nullptr) {
    libraries = absl::StrSplit(SottoBundledLibraries(), '\n', absl::SkipEmpty());
    data["bundled"] = boost::json::array(libraries.begin(), libraries.end());
  }
  const boost::json::value envelope = LocalEnvelope("sotto.versions/1", std::move(data));
  return PrintOne(context, envelope, [&](std::ostream& out) {
    out << "sotto " << BuildVersion() << '\n';
    if (!daemon.version.empty()) {
      out << (IsNodeEmbedded(context) ? "embedded " : "sottod ")
          << Escape(VersionText(daemon.version, daemon.commit)) << '\n';
    }
    for (const std::string& library : libraries) out << "bundled " << library << '\n';
  });
}

}  // namespace

void AddVersion(Verb& root) {
  Verb verb =
      root.Sub("version", "Show the versions of sotto and of the running sottod")
          .Example("sotto version", "Print the version of sotto, and of sottod if it is running");
  verb.RunWith(RunVersion);
}

}  // namespace sotto::cli
