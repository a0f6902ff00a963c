#include "cmd/sotto/verb.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "cmd/sotto/help.h"
#include "cmd/sotto/option_variables.h"
#include "cmd/sotto/output/text.h"
#include "gossip/base/duration.h"
#include "gossip/base/number.h"
#include "store/files/typed_path.h"

namespace sotto::cli {
namespace {

// --no-headers gets the variable SOTTO_NO_HEADERS.
void SetEnvironment(const CLI::App& app, CLI::Option* option) {
  if (option->get_lnames().empty()) return;
  const std::string& name = option->get_lnames().front();
  if (!OptionHasVariable(PathOf(app), name)) return;
  option->envname("SOTTO_" + absl::AsciiStrToUpper(absl::StrReplaceAll(name, {{"-", "_"}})));
}

CLI::Validator Check(std::function<std::string(std::string&)> check) {
  return CLI::Validator(std::move(check), "");
}

// `type` is the option's placeholder in the help.
void RefuseSecretAsPath(CLI::Option* option, const std::string& type) {
  if (!IsFilePlaceholder(type)) return;
  option->check(Check([](std::string& text) {
    return LooksLikeSecret(text) ? std::string(kSecretInValue) + ". Give a path" : std::string();
  }));
}

// Each use of the option takes one value, so that the next word stays an argument of the command.
// With extra arguments allowed, CLI11 also reads "[fd00::1]" as a list and removes the brackets.
void TakeListValues(CLI::Option* option) {
  option->expected(1)->allow_extra_args(false);
  option->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
}

}  // namespace

bool IsFilePlaceholder(const std::string& type) {
  return type == "FILE" || type == "DIR" || type == "PATH" || type == "unix:PATH";
}

Verb Verb::Sub(const std::string& name, const std::string& summary) {
  CLI::App* app = app_->add_subcommand(name, summary);
  app->require_subcommand(0, 1);  // and a member called "status" is no second verb
  app->set_help_flag();           // help is ours
  app->footer("");                // CLI11 would inherit the details of the parent
  return Verb(app, context_);
}

Verb& Verb::Details(const std::string& text) {
  app_->footer(text);
  return *this;
}

Verb& Verb::Switch(const std::string& names, bool* target, const std::string& help) {
  SetEnvironment(*app_, app_->add_flag(names, *target, help));
  return *this;
}

Verb& Verb::Text(const std::string& names, std::string* target, const std::string& value,
                 const std::string& help) {
  CLI::Option* option = app_->add_option(names, *target, help)->type_name(value);
  RefuseSecretAsPath(option, value);
  // An empty one is a variable of a script that was not set, and never a wish.
  if (value == "FILE" || value == "DIR") {
    option->check([what = value == "DIR" ? "directory" : "file"](const std::string& given) {
      return given.empty() ? std::string("the ") + what + " name is empty" : std::string();
    });
  }
  SetEnvironment(*app_, option);
  return *this;
}

Verb& Verb::List(const std::string& names, std::vector<std::string>* target,
                 const std::string& value, const std::string& help) {
  CLI::Option* option = app_->add_option(names, *target, help)->type_name(value);
  TakeListValues(option);
  SetEnvironment(*app_, option);
  return *this;
}

Verb& Verb::TextWithoutVariable(const std::string& names, std::string* target,
                                const std::string& value, const std::string& help) {
  RefuseSecretAsPath(app_->add_option(names, *target, help)->type_name(value), value);
  return *this;
}

Verb& Verb::ListOfWords(const std::string& names, std::vector<std::string>* target,
                        const std::string& value, const std::string& help) {
  CLI::Option* option = app_->add_option(names, *target, help)->type_name(value);
  TakeListValues(option);
  return *this;
}

Verb& Verb::Number(const std::string& names, int64_t* target, int64_t min, int64_t max,
                   const std::string& value, const std::string& help) {
  CLI::Option* option = app_->add_option_function<std::string>(
      names,
      [target](const std::string& text) { *target = ParseWholeNumber(text).value_or(*target); },
      help);
  option->type_name(value)->check(Check([min, max](std::string& text) -> std::string {
    const std::optional<int64_t> number = ParseWholeNumber(text);
    if (number.has_value() && *number >= min && *number <= max) return "";
    return "expected a whole number from " + std::to_string(min) + " to " + std::to_string(max) +
           ", got \"" + Escape(text) + "\"";
  }));
  SetEnvironment(*app_, option);
  return *this;
}

Verb& Verb::Seconds(const std::string& names, double* target, const std::string& help) {
  CLI::Option* option = app_->add_option_function<std::string>(
      names,
      [target](const std::string& text) {
        const auto time = ParseDuration(text, BareNumber::kSeconds);
        if (time.ok()) *target = ToSeconds(*time);
      },
      help);
  option->type_name("TIME")->check(Check([](std::string& text) -> std::string {
    const auto time = ParseDuration(text, BareNumber::kSeconds);
    if (!time.ok()) return std::string(time.status().message());
    if (*time > Duration() && *time <= Duration::Hours(7 * 24)) return "";
    return "expected a duration above 0 and at most 7d, got \"" + Escape(text) + "\"";
  }));
  SetEnvironment(*app_, option);
  return *this;
}

Verb& Verb::Choice(const std::string& names, std::string* target,
                   const std::vector<std::string>& choices, const std::string& help) {
  CLI::Option* option = app_->add_option(names, *target, help);
  const std::string value = absl::StrJoin(choices, "|");
  option->type_name(value)->check(Check([choices](std::string& text) -> std::string {
    if (std::ranges::count(choices, text) > 0) return "";
    return "expected " + JoinWords(choices, " or ") + ", got \"" + Escape(text) + "\"" +
           DidYouMean(Nearest(text, choices));
  }));
  SetEnvironment(*app_, option);
  return *this;
}

Verb& Verb::Words(const std::string& name, std::vector<std::string>* target, int min, int max,
                  const std::string& help) {
  CLI::Option* option = app_->add_option(name, *target, help);
  option->expected(min == 0 ? 0 : min, max == 0 ? CLI::detail::expected_max_vector_size : max);
  option->required(min > 0);
  return *this;
}

Verb& Verb::Word(const std::string& name, std::string* target, bool required,
                 const std::string& help) {
  RefuseSecretAsPath(app_->add_option(name, *target, help)->required(required), name);
  return *this;
}

Verb& Verb::Example(const std::string& command, const std::string& meaning) {
  context_->AddExample(app_, command, meaning);
  return *this;
}

Verb& Verb::Run(std::function<absl::StatusOr<int>()> run) {
  context_->OnRun(app_, [context = context_, run = std::move(run)] {
    const absl::StatusOr<int> exit = run();
    return exit.ok() ? *exit : context->Fail(exit.status());
  });
  return *this;
}

}  // namespace sotto::cli
