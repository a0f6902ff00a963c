// sotto reload: makes sottod reload its configuration, and waits for the result.
#include <boost/json/object.hpp>
#include <string>

#include "cmd/api/client/api_client.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/verb.h"

namespace sotto::cli {
namespace {

// Shorter than the 90 s that systemd allows a reload.
constexpr double kReloadWithinS = 60;

std::string Settings(const boost::json::value& envelope, std::string_view list) {
  std::string text;
  for (const boost::json::value& key : ArrayOf(Member(Member(envelope, "data"), list))) {
    text += (text.empty() ? "" : ", ") + TextOf(key);
  }
  return text;
}

int RunReload(Context& context) {
  auto client = context.Client();
  if (!client.ok()) return context.Fail(client.status());
  client->set_timeout_s(context.TimeoutOr(kReloadWithinS));
  const auto envelope = client->Post("/v1/reload", boost::json::object{});
  if (!envelope.ok()) return context.Fail(envelope.status());
  const std::string applied = Settings(*envelope, "applied");
  const std::string pending = Settings(*envelope, "needs_restart");
  std::string sentence = TextOf(Member(*envelope, "observer")) + " reloaded its configuration.";
  if (!applied.empty()) sentence += " Applied: " + applied + ".";
  if (!pending.empty()) sentence += " Restart sottod to apply: " + pending + ".";
  if (applied.empty() && pending.empty()) sentence += " Nothing has changed.";
  return PrintDone(context, *envelope, sentence);
}

}  // namespace

void AddReload(Verb& root) {
  Context& context = root.context();
  root.Sub("reload", "Make sottod reload its configuration")
      .Details(
          "The command waits for the result. If the configuration is invalid, sottod applies "
          "nothing and the command fails. Settings that need a restart are named here and in "
          "`sotto status`; they do not make the command fail.")
      .Example("sotto reload", "Apply changed tags, handlers and certificates")
      .Run([&context] { return RunReload(context); });
}

}  // namespace sotto::cli
