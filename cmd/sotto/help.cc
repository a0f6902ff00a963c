#include "cmd/sotto/help.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <utility>
#include <vector>

#include "cmd/sotto/output/width.h"

namespace sotto::cli {
namespace {

using Rows = std::vector<std::pair<std::string, std::string>>;

constexpr size_t kColumns = 100;
// A longer name goes on a line of its own, above its description.
constexpr size_t kNameColumnsMax = 30;

size_t NameColumnsOf(const Rows& rows) {
  size_t width = 0;
  for (const auto& [name, text] : rows) {
    if (name.size() <= kNameColumnsMax) width = std::max(width, name.size());
  }
  return width;
}

void AppendRow(const std::string& name, const std::string& text, size_t width, std::string* out) {
  std::string start = "  " + name;
  if (name.size() > width) *out += std::exchange(start, "") + "\n";
  start.resize(width + 4, ' ');
  *out += WrapWords(start, text, kColumns);
}

void AppendRows(const std::string& title, const Rows& rows, std::string* out) {
  if (rows.empty()) return;
  *out += "\n" + title + ":\n";
  const size_t width = NameColumnsOf(rows);
  for (const auto& [name, text] : rows) AppendRow(name, text, width, out);
}

// The top-level commands are listed in groups.
void AppendCommands(const CLI::App& app, std::string* out) {
  const auto commands = app.get_subcommands(/*filter=*/nullptr);
  const bool is_grouped = app.get_parent() == nullptr;
  Rows rows;
  for (const CLI::App* command : commands) {
    rows.emplace_back((is_grouped ? "  " : "") + command->get_name(), command->get_description());
  }
  if (!is_grouped) return AppendRows("Commands", rows, out);
  *out += "\nCommands:\n";
  const size_t width = NameColumnsOf(rows);
  for (size_t i = 0; i < rows.size(); ++i) {
    const std::string& group = commands[i]->get_group();
    if (i == 0 || group != commands[i - 1]->get_group()) *out += "  " + group + "\n";
    AppendRow(rows[i].first, rows[i].second, width, out);
  }
}

// A command that only groups others and has no example shows the first example of each of them.
std::vector<Context::Example> ExamplesFor(const CLI::App& app, const Context& context) {
  std::vector<Context::Example> examples = context.ExamplesOf(&app);
  if (!examples.empty()) return examples;
  for (const CLI::App* command : app.get_subcommands(/*filter=*/nullptr)) {
    const std::vector<Context::Example> below = ExamplesFor(*command, context);
    if (!below.empty()) examples.push_back(below.front());
  }
  return examples;
}

std::string LeftOf(const CLI::Option& option) {
  return (option.get_snames().empty() ? "    " : "") + FlagText(option);
}

}  // namespace

std::string FlagText(const CLI::Option& option) {
  std::string left;
  const auto add = [&left](const std::string& name) { left += (left.empty() ? "" : ", ") + name; };
  for (const std::string& name : option.get_snames()) add("-" + name);
  for (const std::string& name : option.get_lnames()) add("--" + name);
  if (option.get_items_expected_max() > 0) left += " " + option.get_type_name();
  return left;
}

std::string SynopsisOf(const CLI::App& app) {
  std::string usage = PathOf(app);
  const auto verbs = app.get_subcommands(/*filter=*/nullptr);
  // `sotto lock` has subcommands, and also runs a command.
  const CLI::Option* const program = app.get_option_no_throw("COMMAND");
  if (program != nullptr && !verbs.empty()) return usage + " NAME [options] -- COMMAND...";
  if (!verbs.empty()) usage += " COMMAND";
  for (const CLI::Option* option : app.get_options()) {
    if (!option->get_positional()) continue;
    std::string word = option->get_name(true);
    if (option->get_items_expected_max() > 1) word += "...";
    usage += option->get_required() ? " " + word : " [" + word + "]";
  }
  return usage + " [options]";
}

std::string PathOf(const CLI::App& app) {
  const CLI::App* parent = app.get_parent();
  return parent == nullptr ? "sotto" : PathOf(*parent) + " " + app.get_name();
}

std::string HelpOf(const CLI::App& app, const Context& context) {
  const bool is_root = app.get_parent() == nullptr;
  std::string usage = SynopsisOf(app);
  // A command that also runs without a subcommand, such as `sotto members`.
  if (const size_t at = usage.find(" COMMAND "); at != usage.npos && context.FindRun(&app)) {
    usage.replace(at, 8, " [COMMAND]");
  }
  std::string out = "Usage: " + usage + "\n\n";
  out += WrapWords("", app.get_description(), kColumns);
  // The list of all commands has no room for the details. The man page has them.
  if (const std::string details = app.get_footer();
      !details.empty() && app.get_parent() != nullptr) {
    out += "\n";
    out += WrapWords("", details, kColumns);
  }
  AppendCommands(app, &out);
  Rows arguments, options;
  for (const CLI::Option* option : app.get_options()) {
    if (option->get_positional()) {
      arguments.emplace_back(option->get_name(true), option->get_description());
    } else {
      options.emplace_back(LeftOf(*option), option->get_description());
    }
  }
  AppendRows("Arguments", arguments, &out);
  AppendRows("Options", options, &out);
  const std::vector<Context::Example> examples = ExamplesFor(app, context);
  if (!examples.empty()) out += "\nExamples:\n";
  for (const Context::Example& example : examples) {
    out += "  # " + example.meaning + "\n  " + example.command + "\n";
  }
  if (!is_root) return out + "\nRun `sotto --help` for the options that every command accepts.\n";
  return out +
         "\nThese options work with every command, and as environment variables such as "
         "SOTTO_OUTPUT=json.\nRun `sotto COMMAND --help` for the details of a command.\n";
}

}  // namespace sotto::cli
