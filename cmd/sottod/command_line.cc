#include "cmd/sottod/command_line.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/server/config/config.h"
#include "gossip/server/program/version.h"
#include "store/files/typed_path.h"

namespace sotto {
namespace {

// Prints the usage line before the description.
class UsageFirstFormatter : public CLI::Formatter {
 public:
  std::string make_description(const CLI::App* /*app*/) const override { return ""; }
  std::string make_usage(const CLI::App* app, std::string name) const override {
    return absl::StrCat(CLI::Formatter::make_usage(app, std::move(name)), "\n",
                        app->get_description(), "\n");
  }
};

}  // namespace

void DeclareCommandLine(CLI::App* app, DaemonFlags* flags) {
  app->name("sottod");
  app->formatter(std::make_shared<UsageFirstFormatter>());
  app->description(absl::StrCat("sottod is ", std::string(kDaemonSummary)));
  app->set_help_flag("-h,--help", "Print this help and exit");
  app->footer(absl::StrCat("Examples:\n", std::string(kDaemonExamples), "\nSignals:\n  ",
                           std::string(kDaemonSignals), "\nExit codes:\n  ",
                           std::string(kDaemonExitCodes)));
  app->add_option("--config", flags->config,
                  absl::StrCat("Read the configuration from this file (default: ",
                               std::string(kDefaultConfigPath), ")"))
      ->type_name("PATH")
      ->envname("SOTTO_CONFIG");
  app->add_option("--set", flags->set,
                  "Override one setting from the file or the environment (can be repeated)")
      ->type_name("SECTION.KEY=VALUE")
      ->allow_extra_args(false);
  app->add_flag("--check", flags->check,
                "Check the configuration and the files and database that it names, then exit");
  app->add_flag("--accept-rollback", flags->accept_rollback,
                "Accept the older cluster key in a database that was restored from a backup. Start "
                "every node once with this option after a restore");
  app->set_version_flag("--version", absl::StrCat("sottod ", BuildVersion()));
}

absl::StatusOr<DaemonFlags> ParseCommandLine(int argc, char** argv) {
  CLI::App app;
  DaemonFlags flags;
  DeclareCommandLine(&app, &flags);
  try {
    app.parse(argc, argv);
  } catch (const CLI::Success& wanted) {
    app.exit(wanted);
    flags.is_answered = true;
  } catch (const CLI::ParseError& error) {
    return absl::InvalidArgumentError(UsageWithoutSecrets(error.what(), {argv, argv + argc}));
  }
  for (const std::string& text : flags.set) {
    // The "=" that ends a key in base64 would make the key the name of a setting.
    if (!LooksLikeSecret(text.substr(0, std::min(text.find('='), text.size() - 1) + 1))) continue;
    return absl::InvalidArgumentError(absl::StrCat("--set: ", kSecretInValue));
  }
  return flags;
}

}  // namespace sotto
