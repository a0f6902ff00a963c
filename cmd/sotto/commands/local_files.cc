#include "cmd/sotto/commands/local_files.h"

#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "absl/strings/str_cat.h"
#include "cmd/sotto/complaint.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/config/check_config.h"
#include "gossip/server/config/config.h"
#include "gossip/server/config/own_address.h"
#include "sotto/coded_error.h"
#include "store/files/file_judge.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"

namespace sotto::cli {
namespace {

// What this node's own sottod has bound, if it runs.
std::optional<std::vector<std::string>> HeldAddresses(const Config& config) {
  constexpr double kPatienceSeconds = 2;
  const ApiClient client(config.admin.socket, kPatienceSeconds);
  const auto status = client.Call(api::kGetStatus);
  if (!status.ok()) return std::nullopt;
  const api::Status& data = status->data;
  if (data.node != config.node.name) return std::nullopt;
  return data.bound;
}

constexpr char kUnreadableFix[] = "Run the command with sudo.";

bool IsUnreadable(const std::string& path) {
  return access(path.c_str(), R_OK) != 0 && errno == EACCES;
}

absl::StatusOr<std::string> ReadToEnd(std::istream& in, const std::string& name, size_t bytes_max) {
  std::string bytes;
  for (std::array<char, 4096> chunk{}; in;) {
    in.read(chunk.data(), chunk.size());
    bytes.append(chunk.data(), static_cast<size_t>(in.gcount()));
    if (bytes.size() > bytes_max) return FileTooLong(name, bytes_max);
  }
  if (in.eof()) return bytes;
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kFileUnreadable,
                    absl::StrCat(name, ": cannot read the file: ", std::strerror(errno)));
}

bool IsMissingVariable(const ConfigFinding& finding) {
  return finding.code == codes::kSecretMissing;
}

// A running node has its variables, even if this shell lacks them.
std::vector<ConfigFinding> AllowForRunningNode(std::vector<ConfigFinding> findings,
                                               const Config& config) {
  for (ConfigFinding& finding : findings) {
    if (!IsMissingVariable(finding) || !NodeState::IsInUse(config.node.state_dir)) continue;
    finding.level = FindingLevel::kNote;
    finding.message += "; the running node may have it, but this check is incomplete";
  }
  return WorstFirst(std::move(findings));
}

}  // namespace

absl::StatusOr<Config> LoadSettings(const Context& context) {
  ConfigSources sources;
  sources.path = context.ConfigPath();
  sources.env = SottoEnvironment();
  if (!context.HasReplicaVariables() && IsUnreadable(sources.path)) {
    return WithAdvice(CodedError(absl::StatusCode::kPermissionDenied, codes::kConfigInvalid,
                                 "permission denied for the configuration file " + sources.path),
                      {.fix = kUnreadableFix});
  }
  // Like sottod, this accepts a node whose settings are all in the environment.
  const bool needs_file = !context.flags().config.empty() || sources.env.empty();
  if (!needs_file) sources.path.clear();
  if (needs_file && !FileExists(sources.path)) {
    return WithAdvice(CodedError(absl::StatusCode::kNotFound, codes::kFileMissing,
                                 "no configuration file exists at " + sources.path),
                      {.fix = "Pass the file with --config FILE, or set up this host with `sotto "
                              "init` or `sotto join`."});
  }
  ConfigResult result = LoadConfig(sources);
  // Most commands need no database. The others refuse a store.url that is still "env:NAME".
  std::erase_if(result.findings, IsMissingVariable);
  if (!result.ok()) return WithAdvice(result.status(), {.fix = "sotto config check"});
  return std::move(result.config);
}

ConfigResult LoadConfigured(const Context& context) {
  ConfigSources sources;
  sources.path = context.flags().config;
  sources.env = SottoEnvironment();
  return LoadNodeConfig(sources);
}

std::vector<ConfigFinding> FindingsOf(const Context& context, bool shallow) {
  if (!context.HasReplicaVariables() && IsUnreadable(context.ConfigPath())) {
    return {{FindingLevel::kError, codes::kConfigInvalid, context.ConfigPath(),
             "permission denied for the configuration file", kUnreadableFix}};
  }
  const ConfigResult loaded = LoadConfigured(context);
  const bool needs_file = !context.flags().config.empty() || SottoEnvironment().empty();
  if (!loaded.ok() && needs_file && loaded.files.empty() && !FileExists(context.ConfigPath())) {
    return {{FindingLevel::kError, codes::kConfigMissing, context.ConfigPath(),
             "the configuration file does not exist",
             "Run `sotto init NAME` or `sotto join TOKEN`. For a manual setup: sotto config init "
             "--cluster NAME --bind ADDRESS"}};
  }
  if (shallow || !loaded.ok()) return AllowForRunningNode(loaded.findings, loaded.config);
  CheckOptions options;
  options.held = HeldAddresses(loaded.config);
  return AllowForRunningNode(CheckConfig(loaded, options), loaded.config);
}

std::string NormalPath(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::absolute(path, ignored).lexically_normal().string();
}

bool IsPipeOrDevice(const std::string& path) {
  struct stat info {};
  return stat(path.c_str(), &info) == 0 && (S_ISFIFO(info.st_mode) || S_ISCHR(info.st_mode));
}

absl::StatusOr<std::string> ReadFileOrPipe(const std::string& path, size_t bytes_max) {
  if (IsPipeOrDevice(path)) {
    std::ifstream pipe(path, std::ios::binary);
    return ReadToEnd(pipe, path, bytes_max);
  }
  std::error_code error;
  if (std::filesystem::file_size(path, error) > bytes_max && !error) {
    return FileTooLong(path, bytes_max);
  }
  return ReadPlainFile(path, bytes_max);
}

absl::StatusOr<std::string> ReadFileOrInput(Context& context, const std::string& path,
                                            size_t bytes_max) {
  if (path != "-") return ReadFileOrPipe(path, bytes_max);
  return ReadToEnd(context.in(), "standard input", bytes_max);
}

}  // namespace sotto::cli
