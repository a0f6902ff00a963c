#include "cmd/manual/pages.h"

#include <CLI/CLI.hpp>
#include <iostream>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "cmd/manual/man_page.h"
#include "cmd/sotto/cli.h"
#include "cmd/sotto/context.h"
#include "cmd/sotto/exit_code.h"
#include "cmd/sotto/help.h"
#include "cmd/sottod/command_line.h"
#include "gossip/server/config/config.h"
#include "gossip/server/config/reference.h"
#include "gossip/server/config/schema.h"

namespace sotto {
namespace {

constexpr struct {
  cli::ExitCode code;
  std::string_view meaning;
} kToolExits[] = {
    {cli::kExitOk, "Success"},
    {cli::kExitFailed, "The command failed, or a check found a problem"},
    {cli::kExitUsage, "Invalid command line"},
    {cli::kExitPartial, "Partial success; it is safe to run the command again"},
    {cli::kExitUnreachable, "Cannot connect to sottod"},
    {cli::kExitRefused, "Refused by a safety check"},
    {cli::kExitDeadline, "Timed out"},
    {cli::kExitForbidden, "Permission denied"},
    {cli::kExitTryAgain, "Temporary failure; try again later"},
    {cli::kExitBadConfig, "Invalid configuration"},
};

// Adds the arguments and flags of a command or a program.
void AddOptions(const CLI::App& app, ManPage* page) {
  for (const CLI::Option* option : app.get_options()) {
    const std::string tag =
        option->get_positional() ? option->get_name(true) : cli::FlagText(*option);
    page->Item(tag, option->get_description());
  }
}

void AddVerb(const CLI::App& verb, const cli::Context& context, ManPage* page) {
  page->Subsection(cli::SynopsisOf(verb)).Paragraph(verb.get_description());
  if (const std::string details = verb.get_footer(); !details.empty()) page->Paragraph(details);
  AddOptions(verb, page);
  for (const auto& example : context.ExamplesOf(&verb)) {
    page->Paragraph(example.meaning + ":").Lines("$ " + example.command);
  }
  for (const CLI::App* sub : verb.get_subcommands(/*filter=*/nullptr)) {
    AddVerb(*sub, context, page);
  }
}

std::string SectionOf(const std::string& key) {
  const std::string section = key.substr(0, key.rfind('.'));
  return section == kHandlerKey || section == kServiceKey ? "[[" + section + "]]"
                                                          : "[" + section + "]";
}

// Joins lines of `--help` text into one paragraph.
std::string Joined(std::string_view lines) {
  return absl::StrReplaceAll(std::string(lines), {{"\n  ", " "}, {"\n", ""}});
}

}  // namespace

std::string ToolPage() {
  cli::Context context({.in = &std::cin, .out = &std::cout, .err = &std::cerr});
  CLI::App app;
  cli::BuildTree(app, context);
  ManPage page("sotto", 1, "set up, inspect and manage a sotto cluster");
  page.Section("SYNOPSIS").Paragraph(cli::SynopsisOf(app));
  page.Section("DESCRIPTION")
      .Paragraph(app.get_footer())
      .Paragraph(
          "`sotto init` creates a cluster on the first host. `sotto invite` prints a join token, "
          "and `sotto join` adds another host with it. Most other commands connect to the admin "
          "socket of `sottod`(8), which usually requires root or membership in the group that "
          "admin.group names.")
      .Paragraph(
          "Results go to standard output. Progress, notes and errors go to standard error. Scripts "
          "should use `--output json` or `--output tsv`, because the wording of the default output "
          "can change. Every error has a code, and `sotto explain CODE` describes its cause and "
          "fix.");
  page.Section("EXAMPLES");
  for (const auto& example : context.ExamplesOf(&app)) page.Item(example.command, example.meaning);
  page.Section("OPTIONS").Paragraph(
      "These options work with every command. They and many other options can also be set in the "
      "environment, as "
      "SOTTO_ followed by the option's name: SOTTO_OUTPUT=json is the same as `--output json`. The "
      "command line takes precedence.");
  AddOptions(app, &page);
  page.Section("COMMANDS");
  for (const CLI::App* verb : app.get_subcommands(/*filter=*/nullptr)) {
    AddVerb(*verb, context, &page);
  }
  page.Section("EXIT STATUS");
  for (const auto& exit : kToolExits) page.Item(absl::StrCat(int{exit.code}), exit.meaning);
  page.Section("SEE ALSO").Paragraph("`sottod`(8), `sottod.toml`(5)");
  return page.text();
}

std::string SettingsPage() {
  ManPage page("sottod.toml", 5, "configuration file of sottod");
  page.Section("DESCRIPTION")
      .Paragraph(absl::StrCat(
          "`sottod` reads `", std::string(kDefaultConfigPath),
          "`, then the files `conf.d/*.toml` in the same directory, sorted by name. Environment "
          "variables override the files: SOTTO_GOSSIP__BIND sets gossip.bind. The option `--set "
          "gossip.bind=…` overrides both. An unknown setting is an error. `sotto config check` "
          "reports every problem that would prevent a start. `sotto config show --origin` shows "
          "each effective value and where it comes from."))
      .Paragraph(
          "A duration is a number with a unit, such as 500ms, 10s, 1h30m or 7d. `systemctl reload "
          "sottod` applies changes to the settings marked “Reloadable”. All other changes need a "
          "restart.");
  std::string section;
  for (const SettingPage& setting : SettingPages()) {
    if (const std::string of = SectionOf(setting.key); of != section) {
      section = of;
      page.Section(section);
    }
    page.Item(setting.key.substr(setting.key.rfind('.') + 1), setting.meaning)
        .Detail(absl::StrCat("Default: ", setting.fallback, ". Values: ", setting.values,
                             setting.reloadable ? ". Reloadable." : "."));
  }
  page.Section("EXAMPLE").Lines(DefaultConfigText({}));
  page.Section("SEE ALSO").Paragraph("`sottod`(8), `sotto`(1)");
  return page.text();
}

std::string DaemonPage() {
  CLI::App app;
  DaemonFlags flags;
  DeclareCommandLine(&app, &flags);
  const std::string_view summary = kDaemonSummary.substr(0, kDaemonSummary.find('.'));
  ManPage page("sottod", 8, summary);
  page.Section("SYNOPSIS").Paragraph("sottod [options]");
  page.Section("DESCRIPTION").Paragraph(kDaemonSummary.substr(summary.size() + 2));
  page.Section("OPTIONS");
  AddOptions(app, &page);
  page.Section("EXAMPLES").Lines(kDaemonExamples);
  page.Section("SIGNALS").Paragraph(Joined(kDaemonSignals));
  page.Section("EXIT STATUS").Paragraph(Joined(kDaemonExitCodes));
  page.Section("FILES")
      .Item(kDefaultConfigPath, "Configuration file. See `sottod.toml`(5).")
      .Item("/var/lib/sotto",
            "State directory. By default it also contains the database with the cluster key.")
      .Item("/run/sotto/admin.sock", "Admin socket, which `sotto`(1) connects to.");
  page.Section("SEE ALSO").Paragraph("`sotto`(1), `sottod.toml`(5)");
  return page.text();
}

}  // namespace sotto
