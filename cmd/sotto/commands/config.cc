// sotto config: write a first one, check one, show what counts. Works without a daemon.
#include "gossip/server/config/config.h"

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <ostream>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/commands/setup/host_setup.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/config/check_config.h"
#include "gossip/server/config/own_address.h"
#include "gossip/server/config/reference.h"
#include "gossip/server/program/start_exit.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/state_folder.h"
#include "store/files/typed_path.h"
#include "store/open_store.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

struct ConfigFlags {
  DefaultConfigParams params;
  std::string cluster;
  std::string bind;
  std::string state_dir;
  std::vector<std::string> join;
  bool create_store = false;
  bool origin = false;
  bool shallow = false;
  std::vector<std::string> keys;
};

json::string Text(std::string_view text) { return json::string(text.data(), text.size()); }

json::array FindingsJson(const std::vector<ConfigFinding>& findings) {
  json::array out;
  for (const ConfigFinding& finding : findings) {
    out.push_back({{"level", Text(ToString(finding.level))},
                   {"code", finding.code},
                   {"where", finding.where},
                   {"message", finding.message},
                   {"fix", finding.fix.empty() ? json::value(nullptr) : json::value(finding.fix)}});
  }
  return out;
}

// Prints `rows` with one column for each key.
int PrintJsonRows(Context& context, std::string_view schema, const json::array& rows,
                  const std::vector<std::string>& keys) {
  ListView view;
  for (const std::string& key : keys) view.fields.push_back({key, JsonCells(rows, key)});
  return PrintList(context, LocalEnvelope(schema, rows), view);
}

int CheckFile(Context& context, const ConfigFlags& flags) {
  const std::vector<ConfigFinding> findings = FindingsOf(context, flags.shallow);
  const size_t errors = CountFindings(findings, FindingLevel::kError);
  if (context.prints_table()) {
    for (const ConfigFinding& finding : findings) {
      context.out() << Escape(FindingLine(finding)) << '\n';
      const bool shown =
          !finding.fix.empty() && finding.message.find(finding.fix) == std::string::npos;
      if (shown) context.out() << "  do      " << Escape(finding.fix) << '\n';
    }
    const size_t notes = CountFindings(findings, FindingLevel::kNote);
    context.out() << Plural(errors, "error") << ", "
                  << Plural(CountFindings(findings, FindingLevel::kWarning), "warning")
                  << (notes > 0 ? ", " + Plural(notes, "note") : "")
                  << ". This check did not start the node.\n";
  } else {
    PrintJsonRows(context, "sotto.findings/1", FindingsJson(findings),
                  {"level", "code", "where", "message", "fix"});
  }
  return ExitOfFindings(findings);  // as sottod's own start would
}

// Whether `name` is `setting` or one of its sections.
bool SelectsSetting(const std::string& name, const std::string& setting) {
  return setting == name || setting.starts_with(name + ".");
}

int ShowSettings(Context& context, const ConfigFlags& flags) {
  // Without the file, every value shown would be a default.
  if (const absl::Status readable = LoadSettings(context).status();
      absl::IsPermissionDenied(readable)) {
    return context.Fail(readable);
  }
  const ConfigResult loaded = LoadConfigured(context);
  std::vector<std::string> known;
  for (const ConfigValue& value : loaded.values) known.push_back(value.key);
  for (const std::string& key : flags.keys) {
    if (std::ranges::any_of(known, std::bind_front(SelectsSetting, key))) continue;
    return context.FailUsage("unknown setting \"" + key + "\"" + DidYouMean(Nearest(key, known)),
                             "sotto config show");
  }
  json::array rows;
  for (const ConfigValue& value : loaded.values) {
    const auto selects = [&](const std::string& key) { return SelectsSetting(key, value.key); };
    if (!flags.keys.empty() && std::ranges::none_of(flags.keys, selects)) continue;
    rows.push_back({{"key", value.key},
                    {"value", value.value},
                    {"chosen", value.chosen},
                    {"origin", value.origin},
                    {"reloadable", value.reloadable}});
  }
  ListView view;
  for (const std::string key : {"key", "value", "origin", "reloadable"}) {
    const std::string name = absl::AsciiStrToUpper(key);
    const bool with_chosen = key == "value" && context.prints_table();
    view.fields.push_back({.name = name, .text = [&rows, key, with_chosen](size_t row) {
                             // What names came to, as a comment of TOML.
                             const std::string chosen = PlainOf(rows[row].at("chosen"));
                             return PlainOf(rows[row].at(key)) +
                                    (with_chosen && !chosen.empty() ? "  # " + chosen : "");
                           }});
  }
  view.fields[2].wide = !flags.origin;
  view.fields[3].wide = true;
  const int exit = PrintList(context, LocalEnvelope("sotto.settings/1", rows), view);
  if (loaded.ok()) return exit;
  return context.Fail(WithAdvice(loaded.status(), {.fix = "sotto config check"}));
}

int ShowReference(Context& context) {
  if (context.format() == Format::kTable) {
    context.out() << ConfigReference();
    return kExitOk;
  }
  json::array rows;
  for (const SettingPage& page : SettingPages()) {
    rows.push_back({{"key", page.key},
                    {"default", page.fallback},
                    {"values", page.values},
                    {"meaning", page.meaning},
                    {"reloadable", page.reloadable}});
  }
  return PrintJsonRows(context, "sotto.reference/1", rows,
                       {"key", "default", "values", "meaning", "reloadable"});
}

std::string Absolute(const std::string& path) {
  if (path.empty()) return path;
  std::error_code error;
  const std::filesystem::path absolute = std::filesystem::absolute(path, error);
  return error ? path : absolute.lexically_normal().string();
}

std::string CheckLine(const std::string& path) {
  return "sotto --config " + ShellQuote(path) + " config check";
}

absl::StatusOr<int> InitFile(Context& context, ConfigFlags flags) {
  if (flags.cluster.empty() || flags.bind.empty()) {
    const std::string missing = flags.cluster.empty() ? "--cluster NAME" : "--bind ADDR";
    return context.FailUsage("\"sotto config init\" needs " + missing,
                             "sotto config init --cluster edge-prod --bind 10.0.3.11:7950");
  }
  flags.params.cluster = flags.cluster;
  flags.params.bind = flags.bind;
  const std::string path = context.ConfigPath();
  if (FileExists(path)) {
    Complaint complaint{
        kExitRefused, codes::kFileExists, path + " already exists and was not changed", {}};
    if (flags.create_store) {
      complaint.Add("what", "The database was not created.").Add("do", CreateStoreFix(path));
    }
    return context.Fail(
        complaint.Add("do", CheckLine(path))
            .Add("do", "To configure another node, pass a different file with --config FILE."));
  }
  const bool is_default = path == kDefaultConfigPath;
  // Paths in the file count from the file's folder, those of flags from where we stand.
  flags.params.folder = FolderOf(Absolute(path));
  flags.params.socket = Absolute(flags.params.socket);
  std::string& password_file = flags.params.password_file;
  password_file = MustHidePath(password_file) ? JoinTypedPath(Absolute("."), password_file)
                                              : Absolute(password_file);
  flags.params.state_dir = !flags.state_dir.empty() ? Absolute(flags.state_dir)
                           : is_default             ? flags.params.state_dir
                                                    : flags.params.folder + "/state";
  flags.params.state_dir = StateFolderIn(flags.params.state_dir);
  // Without contacts given there are none: made-up ones would be tried for ever.
  flags.params.join = flags.join;
  const std::string text = DefaultConfigText(flags.params);
  const ConfigResult checked = LoadConfigText(text, path);
  if (!checked.ok()) {
    Complaint complaint = ComplaintOf(checked.status());
    complaint.exit = kExitUsage;
    return context.Fail(complaint);
  }
  SOTTO_RETURN_IF_ERROR(WriteFirstConfig({flags.params}, path, flags.create_store));
  const json::value envelope =
      LocalEnvelope("sotto.config/1", {{"file", path}, {"store_created", flags.create_store}});
  const int exit = PrintDone(context, envelope, "Wrote " + path);
  context.Note("Next, check the configuration: `" + CheckLine(path) + "`");
  return exit;
}

}  // namespace

void AddConfig(Verb& root) {
  const auto flags = std::make_shared<ConfigFlags>();
  Verb verb = root.Sub("config", "Create, check or show the sottod configuration");
  verb.Example("sotto config init --cluster edge-prod --bind 10.0.3.11:7950",
               "Write a new configuration file")
      .Example("sotto config check", "Check the configuration for errors")
      .Example("sotto config show --origin", "Show every setting and where its value comes from");
  DefaultConfigParams& params = flags->params;
  verb.Sub("init", "Write a new configuration file with comments")
      .Details(
          "An existing file is never overwritten. To set up a complete node in one step, use "
          "`sotto init` or `sotto join` instead.")
      .Text("--cluster", &flags->cluster, "NAME", "Name of the cluster (required)")
      .Text("--name", &params.name, "NAME", "Name of this node (default: the hostname)")
      .Text("--bind", &flags->bind, "ADDR",
            "Address and port to listen on, for UDP and TCP (required)")
      .List("--join", &flags->join, "ADDR",
            "Address of an existing member to join; can be repeated")
      .Text("--store", &params.store_url, "URL",
            "Database URL: sqlite:/path, postgres://… or mysql://… (default: an SQLite file in the "
            "state directory)")
      .Text("--password-file", &params.password_file, "FILE",
            "File with the database password (mode 0600)")
      .Text("--socket", &params.socket, "PATH",
            "Path of the admin socket (default: /run/sotto/admin.sock for root)")
      .Text("--state-dir", &flags->state_dir, "PATH",
            "Directory for the node's state (default: /var/lib/sotto, or \"state\" next to a file "
            "given with --config)")
      .Choice("--profile", &params.profile, {"local", "lan", "wan"},
              "Timing preset: local for one machine, lan for any distance, wan for less traffic "
              "and slower detection (default: lan)")
      .Switch("--create-store", &flags->create_store,
              "Also create the SQLite file and its directory, or the table on the database server")
      .Example("sotto --config a/sottod.toml config init --cluster c --bind 127.0.0.1:7950",
               "Write a/sottod.toml for a node whose certificates are in a/pki")
      .RunWith(InitFile, flags);
  verb.Sub("check", "Check the configuration without starting the node")
      .Details(
          "Reports each problem with its file, line and column. The check changes nothing. The "
          "exit status is 78 for an invalid configuration, and 75 for a temporary problem such as "
          "a port in use.")
      .Example("sotto config check", "Check /etc/sotto/sottod.toml")
      .Example("sotto --config new.toml config check --shallow",
               "Check a file that is meant for another host")
      .Switch(
          "--shallow", &flags->shallow,
          "Check only the file itself, not the certificates, directories or database it refers to")
      .RunWith(CheckFile, flags);
  verb.Sub("reference", "Print the reference of all settings as Markdown")
      .Example("sotto config reference",
               "List every setting with its default, allowed values and meaning")
      .RunWith(ShowReference);
  verb.Sub("show", "Show the effective settings")
      .Example("sotto config show --origin gossip",
               "Show the gossip settings and where each value comes from")
      .Switch("--origin", &flags->origin,
              "Also show where each value comes from: a file, the environment or the default")
      .Words("KEY", &flags->keys, 0, 64,
             "Section or setting to show, such as gossip or gossip.bind (default: all)")
      .RunWith(ShowSettings, flags);
}

}  // namespace sotto::cli
