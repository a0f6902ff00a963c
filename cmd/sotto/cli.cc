#include "cmd/sotto/cli.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdlib>
#include <exception>
#include <optional>
#include <ostream>

#include "absl/cleanup/cleanup.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/guesses.h"
#include "cmd/sotto/help.h"
#include "cmd/sotto/lock/command.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "cmd/sotto/vip/command.h"
#include "gossip/server/program/version.h"
#include "sotto/error_codes.h"
#include "store/files/secret_source.h"
#include "store/files/typed_path.h"
#include "store/sql/client_variables.h"

namespace sotto::cli {
namespace {

void AddGlobalFlags(Verb& root, GlobalFlags* flags) {
  root.Text("--target", &flags->target, "unix:PATH",
            "Admin socket of sottod (default: admin.socket in the configuration)")
      .Text("--config", &flags->config, "FILE",
            "Configuration file (default: /etc/sotto/sottod.toml)")
      .Seconds("--timeout", &flags->timeout_s,
               "How long to wait for a result (default: 5s for most commands)")
      .Choice("-o,--output", &flags->format, {"table", "wide", "json", "jsonl", "tsv"},
              "Output format (default: table)")
      .Switch("--no-headers", &flags->no_headers, "Omit table headers and summary lines")
      .Choice("--color", &flags->color, {"auto", "always", "never"},
              "When to use color (default: auto, which respects NO_COLOR)")
      .Choice("--progress", &flags->progress, {"auto", "plain", "json", "none"},
              "Format of progress updates (default: auto)")
      .Switch("--yes", &flags->yes, "Answer yes to every confirmation prompt")
      .Switch("-q,--quiet", &flags->quiet, "Print only results and errors");
}

void AddVerbs(Verb& root) {
  // `sotto --help` lists each command under the last title that was set before it was added.
  const auto group = [&root](const char* title) { root.app()->group(title); };
  group("Add and remove nodes");
  AddInit(root);
  AddInvite(root);
  AddJoin(root);
  AddRun(root);
  AddBootstrap(root);
  AddLeave(root);
  AddForget(root);
  AddEvict(root);
  AddReset(root);
  group("Manage keys, certificates and backups");
  AddKeys(root);
  AddKek(root);
  AddStore(root);
  AddCerts(root);
  AddCa(root);
  AddIssuerVerbs(root);
  AddBackup(root);
  AddRestore(root);
  group("Monitor the cluster");
  AddStatus(root);
  AddMembers(root);
  AddTop(root);
  AddDashboard(root);
  AddWatch(root);
  AddEvents(root);
  AddWait(root);
  AddCheck(root);
  group("Share data between nodes");
  AddEvent(root);
  AddQuery(root);
  AddTopic(root);
  AddTags(root);
  AddLock(root);
  AddVip(root);
  AddState(root);
  AddServices(root);
  AddOwner(root);
  AddRender(root);
  group("Troubleshoot");
  AddDoctor(root);
  AddExplain(root);
  AddReach(root);
  AddPing(root);
  AddRtt(root);
  AddDebug(root);
  group("Other");
  AddConfig(root);
  AddReload(root);
  AddMkpasswd(root);
  AddDemo(root);
  AddCompletion(root);
  AddVersion(root);
}

Complaint UsageComplaint(const CLI::App& verb, const std::string& text) {
  return {kExitUsage, codes::kUsage, text, {{"do", PathOf(verb) + " --help"}}};
}

std::vector<std::string> CommandNamesOf(const CLI::App& verb) {
  std::vector<std::string> names;
  for (const CLI::App* sub : verb.get_subcommands(/*filter=*/nullptr))
    names.push_back(sub->get_name());
  return names;
}

// A look at the words before CLI11 sees them. It finds the verb, and what is wrong with the words,
// so that an error names the right word and the nearest one that exists; CLI11 then only reads
// values.
class Scan {
 public:
  explicit Scan(const CLI::App* root) : verb_(root) {}

  // Nothing if all words have a meaning.
  std::optional<Complaint> Run(const std::vector<std::string>& args) {
    bool only_words = false;
    for (size_t i = 0; i < args.size(); ++i) {
      const std::string& arg = args[i];
      if (!only_words && arg == "--") {
        only_words = true;
      } else if (!only_words && arg.size() > 1 && arg[0] == '-') {
        if (auto complaint = Flag(args, &i)) return complaint;
      } else if (auto complaint = Word(arg, i + 1 < args.size() ? args[i + 1] : "")) {
        return complaint;
      }
    }
    return std::nullopt;
  }

  const CLI::App* verb() const { return verb_; }
  std::string first_argument() const { return words_ == 0 ? "" : first_word_; }
  bool wants_help() const { return wants_help_; }
  bool wants_version() const { return wants_version_; }

 private:
  // The flag in this verb or one above it.
  const CLI::Option* Find(bool is_long, const std::string& name) const {
    for (const CLI::App* app = verb_; app != nullptr; app = app->get_parent()) {
      for (const CLI::Option* option : app->get_options()) {
        const auto& names = is_long ? option->get_lnames() : option->get_snames();
        if (std::find(names.begin(), names.end(), name) != names.end()) return option;
      }
    }
    return nullptr;
  }

  std::optional<Complaint> Flag(const std::vector<std::string>& args, size_t* i) {
    const std::string& arg = args[*i];
    if (arg == "-h" || arg == "--help") {
      wants_help_ = true;
      return std::nullopt;
    }
    const bool is_root = verb_->get_parent() == nullptr;
    // Monitoring plugins answer -V and --version.
    const bool is_plugin =
        !is_root && verb_->get_parent()->get_parent() == nullptr && verb_->get_name() == "check";
    if ((arg == "--version" && (is_root || is_plugin)) || (arg == "-V" && is_plugin)) {
      wants_version_ = true;
      return std::nullopt;
    }
    const CLI::Option* option = nullptr;
    bool has_value = false;
    if (arg[1] == '-') {
      const size_t equals = arg.find('=');
      option = Find(true, arg.substr(2, equals == std::string::npos ? equals : equals - 2));
      has_value = equals != std::string::npos;
      if (option == nullptr) return UnknownFlag(arg.substr(0, equals));
    } else {
      // -fq is -f -q; -ojson is -o json.
      for (size_t at = 1; at < arg.size() && !has_value; ++at) {
        option = Find(false, arg.substr(at, 1));
        if (option == nullptr) return UnknownFlag(at == 1 ? arg : "-" + arg.substr(at, 1));
        has_value = option->get_items_expected_max() > 0 && at + 1 < arg.size();
      }
    }
    if (option->get_items_expected_max() == 0 || has_value) return std::nullopt;
    if (*i + 1 >= args.size()) {
      return Usage(Escape(arg) + " needs a value: " + option->get_type_name());
    }
    ++*i;
    return std::nullopt;
  }

  std::optional<Complaint> Word(const std::string& word, const std::string& next) {
    if (words_ == 0) {
      first_word_ = word;
      second_word_ = next;
      for (const CLI::App* sub : verb_->get_subcommands(/*filter=*/nullptr)) {
        if (sub->get_name() != word) continue;
        verb_ = sub;
        return std::nullopt;
      }
    }
    size_t capacity = 0;
    for (const CLI::Option* option : verb_->get_options()) {
      if (option->get_positional()) {
        capacity += static_cast<size_t>(option->get_items_expected_max());
      }
    }
    if (++words_ <= capacity) return std::nullopt;
    return UnknownWord(word, capacity);
  }

  std::optional<Complaint> UnknownFlag(const std::string& flag) const {
    std::vector<std::string> known;
    for (const CLI::App* app = verb_; app != nullptr; app = app->get_parent()) {
      for (const CLI::Option* option : app->get_options()) {
        for (const std::string& name : option->get_lnames()) known.push_back("--" + name);
      }
    }
    known.emplace_back("--help");
    std::string text = "\"" + PathOf(*verb_) + "\" has no option \"" + Escape(flag) + "\"";
    std::string near = Nearest(flag, known);
    if (flag == "--json" || flag == "--format" || flag.starts_with("-format")) near = "-o json";
    // serf and Consul have options where sotto has subcommands, as in `keys -list`.
    if (const size_t start = flag.find_first_not_of('-'); near.empty() && start != flag.npos) {
      near = SuggestCommand(*verb_, flag.substr(start), "");
    }
    return Usage(text + DidYouMean(near));
  }

  std::optional<Complaint> UnknownWord(const std::string& word, size_t capacity) const {
    const std::vector<std::string> known = CommandNamesOf(*verb_);
    if (known.empty()) {
      return Usage("\"" + PathOf(*verb_) + "\" takes " +
                   (capacity == 0 ? "no arguments" : "at most " + Plural(capacity, "argument")) +
                   "; unexpected argument \"" + Escape(word) + "\"");
    }
    std::string text = "\"" + PathOf(*verb_) + "\" has no command \"" + Escape(first_word_) + "\"";
    const std::string near = SuggestCommand(*verb_, first_word_, second_word_);
    if (near.empty() && verb_->get_parent() != nullptr)
      text += "; its commands are " + JoinWords(known);
    return Usage(text + DidYouMean(near));
  }

  Complaint Usage(const std::string& text) const { return UsageComplaint(*verb_, text); }

  const CLI::App* verb_;
  size_t words_ = 0;
  std::string first_word_;  // after verb_
  std::string second_word_;
  bool wants_help_ = false;
  bool wants_version_ = false;
};

// "sotto help keys import" is "sotto keys import --help".
std::vector<std::string> TurnHelpVerb(std::vector<std::string> args) {
  const auto first = std::find_if(args.begin(), args.end(), [](const std::string& arg) {
    return arg.empty() || arg[0] != '-';
  });
  if (first == args.end() || *first != "help") return args;
  args.erase(first);
  args.emplace_back("--help");
  return args;
}

// What CLI11 says about a value, without the words that only it understands.
Complaint UsageOf(const CLI::ParseError& error, const CLI::App& verb) {
  std::string text = error.what();
  const size_t line_end = text.find('\n');
  if (line_end != std::string::npos) text.resize(line_end);
  if (error.get_exit_code() == static_cast<int>(CLI::ExitCodes::RequiredError)) {
    const size_t end = text.find(" is required");
    if (end != std::string::npos) text = "\"" + PathOf(verb) + "\" needs " + text.substr(0, end);
  }
  return UsageComplaint(verb, text);
}

// Whether a program reads: also where the words have no meaning, so that no flag has been read.
bool AsksForJson(const std::vector<std::string>& args) {
  const char* variable = std::getenv("SOTTO_OUTPUT");
  std::string format = variable == nullptr ? "" : variable;
  for (size_t i = 0; i < args.size() && args[i] != "--"; ++i) {
    const std::string& arg = args[i];
    const bool separate = (arg == "-o" || arg == "--output") && i + 1 < args.size();
    if (separate) format = args[i + 1];
    for (const std::string_view start : {"-o", "--output="}) {
      if (arg.starts_with(start) && arg.size() > start.size()) format = arg.substr(start.size());
    }
  }
  return format == "json";
}

// Fails as the verb does that was meant: the first word that is one, though another may be wrong.
int Fail(const CLI::App& root, Context& context, const std::vector<std::string>& args,
         const Complaint& complaint) {
  const std::vector<const CLI::App*> verbs = root.get_subcommands(/*filter=*/nullptr);
  const auto meant = std::find_if(args.begin(), args.end(), [&](const std::string& arg) {
    return std::any_of(verbs.begin(), verbs.end(),
                       [&](const CLI::App* verb) { return verb->get_name() == arg; });
  });
  if (meant != args.end() && *meant == "check") return FailCheck(context, complaint);
  return context.Fail(complaint);
}

// CLI11 reads the variables of all commands. Only those of `verb` and its parents may count.
void LimitVariables(CLI::App* app, const CLI::App* verb) {
  constexpr size_t kSwitchWordBytesMax = 7;  // "disable"
  bool is_running = false;
  for (const CLI::App* at = verb; at != nullptr; at = at->get_parent()) {
    is_running = is_running || at == app;
  }
  for (CLI::Option* option : app->get_options()) {
    // A join token in SOTTO_TOKEN is not meant for the switch `sotto mkpasswd --token`.
    const char* value = std::getenv(option->get_envname().c_str());
    const bool is_token_for_switch = option->get_items_expected_max() == 0 && value != nullptr &&
                                     option->get_envname() == "SOTTO_TOKEN" &&
                                     std::string_view(value).size() > kSwitchWordBytesMax;
    // A single duration in SOTTO_WAIT is meant for `sotto lock`, which rejects MIN:MAX.
    const bool is_wait_for_lock = app->get_name() == "render" && value != nullptr &&
                                  option->get_envname() == "SOTTO_WAIT" &&
                                  std::string_view(value).find(':') == std::string_view::npos;
    if (!is_running || is_token_for_switch || is_wait_for_lock) option->envname("");
  }
  for (CLI::App* sub : app->get_subcommands(/*filter=*/nullptr)) {
    LimitVariables(sub, verb);
  }
}

// With fallthrough, global flags may follow the verb. It is on only during parsing, because newer
// versions of CLI11 then also list a parent's options as the verb's own.
void SetFallthrough(CLI::App& app, bool is_on) {
  for (CLI::App* sub : app.get_subcommands(/*filter=*/nullptr)) {
    SetFallthrough(*sub->fallthrough(is_on), is_on);
  }
}

// CLI11 2.4 ignores an environment variable whose value is invalid. Throws CLI::ParseError for one.
void RejectInvalidVariables(CLI::App& app) {
  for (CLI::Option* option : app.get_options()) {
    const char* value = std::getenv(option->get_envname().c_str());
    if (option->count() > 0 || value == nullptr || *value == '\0') continue;
    option->add_result(value)->run_callback();
  }
  for (CLI::App* sub : app.get_subcommands()) RejectInvalidVariables(*sub);
}

// CLI11 reads "[fd00::1]" as a list and "++" as the end of a command. A leading NUL, which no
// argument can contain, hides such a word from the parser. Each option removes it again.
void ProtectLiteralWords(CLI::App& root, std::vector<std::string>& words) {
  for (std::string& word : words) {
    if (word.starts_with('[') || word == "++") word.insert(0, 1, '\0');
  }
  const auto unprotect = [](std::string word) {
    if (word.starts_with('\0')) word.erase(0, 1);
    return word;
  };
  std::vector<CLI::App*> apps = {&root};
  for (size_t i = 0; i < apps.size(); ++i) {
    for (CLI::Option* option : apps[i]->get_options()) option->transform(unprotect);
    for (CLI::App* sub : apps[i]->get_subcommands(/*filter=*/nullptr)) {
      apps.push_back(sub);
    }
  }
}

// After "--", CLI11 returns to the parent of a verb that needs no more words. The command that
// a verb runs therefore bypasses the parser.
void ParseWords(CLI::App& root, const CLI::App& verb, std::vector<std::string> words,
                Context& context) {
  const auto dashes = std::find(words.begin(), words.end(), "--");
  if (dashes != words.end() && verb.get_option_no_throw("COMMAND") != nullptr) {
    context.command().assign(dashes + 1, words.end());
    words.erase(dashes, words.end());
  }
  ProtectLiteralWords(root, words);
  std::reverse(words.begin(), words.end());  // CLI11 takes them from the back
  SetFallthrough(root, true);
  const absl::Cleanup restore = [&root] { SetFallthrough(root, false); };
  root.parse(std::move(words));
  RejectInvalidVariables(root);
}

// Such a verb opens no database, and the user's command needs the whole environment.
bool RunsUserCommand(const CLI::App& verb) {
  return verb.get_option_no_throw("COMMAND") != nullptr ||
         verb.get_option_no_throw("--notify") != nullptr;
}

int Dispatch(CLI::App& root, Context& context, const std::vector<std::string>& args) {
  Scan scan(&root);
  const auto complaint = scan.Run(args);
  const auto fail = [&](Complaint usage) {
    usage.message = UsageWithoutSecrets(usage.message, args);
    if (AsksForJson(args)) context.flags().format = "json";
    return Fail(root, context, args, usage);
  };
  if (scan.wants_help()) {
    context.out() << HelpOf(*scan.verb(), context);
    return kExitOk;
  }
  if (complaint.has_value()) return fail(*complaint);
  const CLI::App* verb = scan.verb();
  std::vector<std::string> words = args;
  const bool is_version_flag =
      scan.wants_version() && (verb == &root || verb == root.get_subcommand("check"));
  if (is_version_flag) {
    words = {"version"};
    verb = root.get_subcommand("version");
  }
  LimitVariables(&root, verb);
  try {
    ParseWords(root, *verb, std::move(words), context);
  } catch (const CLI::ParseError& error) {
    return fail(UsageOf(error, *verb));
  }
  if (is_version_flag && context.prints_table()) {
    context.out() << "sotto " << BuildVersion() << '\n';
    return kExitOk;
  }
  const std::function<int()>* run = context.FindRun(verb);
  if (!ConfirmGuess(context, *verb, scan.first_argument())) {
    return context.Fail(context.NotConfirmed());
  }
  if (!RunsUserCommand(*verb)) ClearDatabaseVariables();
  EraseDatabasePasswordsToo();
  if (run != nullptr) return (*run)();
  if (verb == &root) {
    context.out() << HelpOf(root, context);
    return kExitOk;
  }
  const std::string known = JoinWords(CommandNamesOf(*verb), " or ");
  return context.Fail(UsageComplaint(*verb, "\"" + PathOf(*verb) + "\" needs a command: " + known));
}

}  // namespace

void BuildTree(CLI::App& app, Context& context) {
  app.name("sotto");
  app.description("Set up, inspect and manage a sotto cluster");
  app.footer(
      "sotto tracks which nodes of a cluster are alive. This tool talks to the local daemon, "
      "sottod.");
  app.require_subcommand(0, 1);
  app.set_help_flag();
  Verb root(&app, &context);
  root.Example("sotto init edge", "Create a cluster named edge on this host")
      .Example("sotto keys rotate", "Replace the cluster key without downtime");
  AddGlobalFlags(root, &context.flags());
  AddVerbs(root);
}

int RunCli(const std::vector<std::string>& args, const Streams& streams) {
  Context context(streams);
  CLI::App app;
  BuildTree(app, context);
  int exit = kExitFailed;
  try {
    exit = Dispatch(app, context, TurnHelpVerb(args));
  } catch (const std::exception& error) {
    exit = Fail(app, context, args, Complaint{kExitFailed, codes::kInternal, error.what(), {}});
  }
  context.out().flush();
  if (!context.out()) {
    return Fail(
        app, context, args,
        Complaint{kExitFailed,
                  codes::kOutputFailed,
                  "cannot write to standard output: the disk is full or the output was closed",
                  {}});
  }
  return exit;
}

}  // namespace sotto::cli
