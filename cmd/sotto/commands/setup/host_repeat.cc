#include "cmd/sotto/commands/setup/host_repeat.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/run_program.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/text.h"
#include "crypto/sha256.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "store/files/state_directory.h"
#include "store/files/typed_path.h"
#include "store/sql/store_url.h"

namespace sotto::cli {
namespace {

absl::StatusOr<Config> Load(const std::string& path, const std::vector<std::string>& sets) {
  ConfigSources sources{path, SottoEnvironment(), {}};
  for (const std::string& text : sets) SOTTO_RETURN_IF_ERROR(ParseOverride(text, &sources));
  ConfigResult loaded = LoadConfig(sources);
  if (!loaded.ok()) return WithAdvice(loaded.status(), {.fix = "sotto config check"});
  return std::move(loaded.config);
}

std::string RecordPath(const Config& config) {
  return StateDirectory(config.node.state_dir).PathOf(StateFile::kSetup);
}

std::string HashLine(const std::vector<std::string>& parts) {
  const Hash256 hash = Sha256(absl::StrJoin(parts, "\n"));
  return Hex(hash.bytes) + "\n";
}

std::string RequestLine(const Config& config, const SetupRequest& request) {
  return HashLine({"setup", config.node.cluster, config.node.name, request.what});
}

std::string RecordText(const Config& config, const SetupRequest& request) {
  const HostOptions& options = request.options;
  return RequestLine(config, request) +
         HashLine({options.name, absl::StrJoin(options.bind, ","),
                   absl::StrJoin(options.advertise, ","), absl::StrJoin(options.tags, "\t"),
                   options.password_file, request.store_url, request.profile});
}

std::string TagsText(const std::vector<Tag>& tags) {
  return absl::StrJoin(tags, ", ", [](std::string* out, const Tag& tag) {
    absl::StrAppend(out, tag.key, "=", tag.value);
  });
}

// False if either file cannot be compared. A pipe is not read.
bool HasOtherPassword(const Config& config, const std::string& file) {
  absl::StatusOr<std::string> given = ReadPlainFile(file);
  absl::StatusOr<std::string> used = ReadPlainFile(config.store.password_file);
  const bool differs = given.ok() && used.ok() && *given != *used;
  if (given.ok()) WipeText(&*given);
  if (used.ok()) WipeText(&*used);
  return differs;
}

}  // namespace

absl::StatusOr<ConfiguredHost> FindConfiguredHost(const std::string& config_path) {
  ConfiguredHost host;
  SOTTO_ASSIGN_OR_RETURN(host.config, Load(config_path, {}));
  host.daemon = FindDaemon(host.config);
  SOTTO_ASSIGN_OR_RETURN(host.config, Load(config_path, host.daemon.sets));
  host.place = {config_path, FolderOf(config_path), host.config.node.state_dir,
                host.config.admin.socket, config_path == kDefaultConfigPath};
  host.place.keeps_config = true;
  host.place.sets = host.daemon.sets;
  // A service that fails at every start has no process to find.
  const bool is_unit_down = host.daemon.pid == 0 && host.place.is_service && HasSystemd();
  host.place.unit = is_unit_down && !host.daemon.is_embedded ? "sottod" : host.daemon.unit;
  return host;
}

absl::Status RecordSetup(const Config& config, const SetupRequest& request) {
  return StateDirectory(config.node.state_dir)
      .WriteBytes(StateFile::kSetup, RecordText(config, request));
}

bool WasSetUpBy(const Config& config, const SetupRequest& request) {
  return ReadPlainFile(RecordPath(config)).value_or("").starts_with(RequestLine(config, request));
}

std::vector<std::string> Differences(const ConfiguredHost& host, const SetupRequest& request) {
  const Config& config = host.config;
  if (ReadPlainFile(RecordPath(config)).value_or("") == RecordText(config, request)) return {};
  const absl::StatusOr<FirstConfig> wanted = SettingsOf(request.options, host.place);
  if (!wanted.ok()) return {std::string(wanted.status().message())};
  std::vector<std::string> out;
  const auto compare = [&out](const char* flag, const std::string& given, const char* key,
                              const std::string& set) {
    if (given.empty() || given == set) return;
    out.push_back(absl::StrCat(flag, " is ", given, ", but ", key, " is ",
                               set.empty() ? "not set" : set, "."));
  };
  const auto list = [](const std::vector<std::string>& all) { return absl::StrJoin(all, ", "); };
  compare("--name", request.options.name, "node.name", config.node.name);
  compare("--bind", list(wanted->bind), "gossip.bind", list(config.gossip.bind));
  compare("--advertise", list(wanted->advertise), "gossip.advertise",
          list(config.gossip.advertise));
  compare("--tag", TagsText(wanted->tags), "node.tags", TagsText(config.node.tags));
  compare("--profile", request.profile, "gossip.profile", config.gossip.profile);
  if (!request.store_url.empty() && request.store_url != config.store.url) {
    out.push_back("--store differs from store.url, " + RedactStoreUrl(config.store.url) + ".");
  }
  const std::string& password = request.options.password_file;
  // `sotto run` and earlier releases ignore the option if the issuer names no database server.
  const bool is_ignored = request.what != "init" && SqlitePath(config.store.url).ok();
  if (!is_ignored && (config.store.password_file.empty() || HasOtherPassword(config, password))) {
    const auto shown = [](const std::string& path) { return MustHidePath(path) ? "…" : path; };
    compare("--password-file", shown(password), "store.password_file",
            shown(config.store.password_file));
  }
  return out;
}

absl::Status SetUpDifferently(const ConfiguredHost& host,
                              const std::vector<std::string>& differences) {
  const Config::Node& node = host.config.node;
  absl::Status status =
      CodedError(absl::StatusCode::kAlreadyExists, codes::kHostSetUp,
                 absl::StrCat("this host is already configured as ", node.name, " in cluster ",
                              node.cluster, ", and nothing was changed"));
  const std::string config =
      host.place.is_service ? "" : " --config " + ShellQuote(host.place.config);
  const std::vector<std::string> steps = {"To change a setting, edit " + host.place.config + ".",
                                          "To start over: sotto reset" + config,
                                          "To run another node on this host, add --dir DIR."};
  return WithAdvice(status,
                    {.why = absl::StrJoin(differences, " "), .fix = absl::StrJoin(steps, "\n")});
}

absl::StatusOr<bool> Resume(Context& context, const ConfiguredHost& host,
                            const HostOptions& options) {
  if (!options.password_file.empty() && HasOtherPassword(host.config, options.password_file)) {
    context.Note("The password in " + options.password_file + " differs from the one in " +
                 host.config.store.password_file + ", which sottod keeps using.");
  }
  if (options.no_start || NodeState::IsInUse(host.config.node.state_dir)) return false;
  if (host.daemon.is_embedded) {
    if (host.daemon.pid == 0) context.Note(StartInstruction(host.place, ""));
    return false;
  }
  if (!host.place.unit.empty()) RunProgram({"systemctl", "enable", "--quiet", host.place.unit});
  SOTTO_RETURN_IF_ERROR(StartHost(context, host.place));
  return true;
}

}  // namespace sotto::cli
