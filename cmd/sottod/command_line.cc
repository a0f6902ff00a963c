#include "cmd/sottod/command_line.h"

#include <CLI/CLI.hpp>

#include "absl/strings/str_cat.h"
#include "cmd/config/config.h"
#include "cmd/version.h"

namespace sotto {

void DeclareCommandLine(CLI::App* app, DaemonFlags* flags) {
  app->name("sottod");
  app->description(absl::StrCat("Examples:\n", std::string(kDaemonExamples),
                                "\nsottod: ", std::string(kDaemonSummary), "\n\n"));
  app->footer(absl::StrCat("\nSignals: ", std::string(kDaemonSignals),
                           "Exit codes: ", std::string(kDaemonExitCodes)));
  app->add_option(
         "--config", flags->config,
         absl::StrCat("configuration file (default: ", std::string(kDefaultConfigPath), ")"))
      ->type_name("PATH");
  app->add_option("--set", flags->set, "one setting, above file and environment; may be repeated")
      ->type_name("SECTION.KEY=VALUE")
      ->allow_extra_args(false);
  app->add_flag("--check", flags->check, "check the configuration and what it points to, then end");
  app->add_flag("--accept-rollback", flags->accept_rollback,
                "believe a database that was set back to an old backup; every node of the cluster "
                "has to be started so, once");
  app->set_version_flag("--version", absl::StrCat("sottod ", BuildVersion()));
}

}  // namespace sotto
