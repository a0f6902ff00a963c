#include "cmd/sotto/lifecycle/node_layout.h"

#include <dirent.h>
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <memory>
#include <utility>

#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/text.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/drop_ins.h"
#include "gossip/server/config/replica_settings.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "store/files/state_directory.h"
#include "store/files/state_folder.h"

namespace sotto::cli {
namespace {

std::string StartOf(const std::string& path) {
  std::array<char, 80> start{};
  const Descriptor fd(open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  const ssize_t size = fd.ok() ? read(fd.get(), start.data(), start.size()) : 0;
  return {start.data(), static_cast<size_t>(std::max<ssize_t>(size, 0))};
}

absl::StatusOr<ConfigResult> Load(const HostPlace& place, const std::vector<std::string>& sets) {
  // Like sottod, this accepts a node whose settings are all in the environment.
  ConfigSources sources{"", SottoEnvironment(), {}};
  const bool needs_file = !place.is_service && !IsReplicaWithoutFile(sources);
  if (needs_file || FileExists(place.config)) sources.path = place.config;
  for (const std::string& text : sets) SOTTO_RETURN_IF_ERROR(ParseOverride(text, &sources));
  ConfigResult loaded = LoadConfig(sources);
  if (loaded.ok()) return loaded;
  return WithAdvice(loaded.status(),
                    {.fix = "sotto --config " + ShellQuote(place.config) + " config check"});
}

}  // namespace

absl::StatusOr<HostPlace> DefaultPlace(const Context& context, const std::string& dir) {
  // A replica's commands must not touch the files or the unit of the host's sottod.
  if (dir.empty() && context.HasReplicaVariables()) {
    SOTTO_ASSIGN_OR_RETURN(const Config config, LoadSettings(context));
    return DefaultPlace(context, config.node.state_dir);
  }
  HostPlace place;
  place.config = NormalPath(dir.empty() ? context.ConfigPath() : dir + "/sottod.toml");
  place.folder = FolderOf(place.config);
  place.is_service = place.config == kDefaultConfigPath;
  place.state_dir = place.is_service ? "/var/lib/sotto" : place.folder + "/state";
  place.socket = place.is_service ? "/run/sotto/admin.sock" : place.folder + "/admin.sock";
  if (place.is_service && HasSystemd()) place.unit = "sottod";
  const Environment env = SottoEnvironment();
  const auto state_dir = env.find("SOTTO_NODE__STATE_DIR");
  if (state_dir != env.end() && !state_dir->second.empty()) {
    place.state_dir = NormalPath(state_dir->second);
  }
  place.state_dir = StateFolderIn(place.state_dir);
  if (access(place.config.c_str(), R_OK) != 0 && errno == EACCES) {
    return SystemError(codes::kFileUnreadable, "read " + place.config);
  }
  return place;
}

std::string ResetCommand(const HostPlace& place) {
  if (place.is_service) return "sotto reset";
  return place.config == place.folder + "/sottod.toml"
             ? "sotto reset --dir " + ShellQuote(place.folder)
             : "sotto reset --config " + ShellQuote(place.config);
}

absl::StatusOr<LocalNode> LoadNode(const HostPlace& place) {
  LocalNode node;
  SOTTO_ASSIGN_OR_RETURN(node.loaded, Load(place, {}));
  node.daemon = FindDaemon(node.loaded.config);
  SOTTO_ASSIGN_OR_RETURN(node.loaded, Load(place, node.daemon.sets));
  const Config::Node& own = node.loaded.config.node;
  if (access(own.state_dir.c_str(), R_OK | X_OK) != 0 && errno == EACCES) {
    return SystemError(codes::kFileUnreadable, "read " + own.state_dir);
  }
  const absl::Status state = NodeState::Read(own.state_dir, own.cluster, own.name).status();
  if (ErrorCode(state) == codes::kStateOtherNode) return state;
  return node;
}

absl::Status CheckTarget(const Context& context, const std::string& dir,
                         const std::string& socket) {
  if (context.flags().target.empty() || !dir.empty()) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const std::string target, context.SocketPath());
  if (NormalPath(target) == NormalPath(socket)) return absl::OkStatus();
  return UsageStatus("this command works on the files of " + context.ConfigPath() +
                         ", but --target names the socket of another node",
                     "Select the node with --dir DIR or --config FILE instead of --target.");
}

absl::StatusOr<std::vector<std::string>> ListDirectory(const std::string& path) {
  std::vector<std::string> names;
  const std::unique_ptr<DIR, int (*)(DIR*)> directory(opendir(path.c_str()), &closedir);
  if (directory == nullptr && errno == ENOENT) return names;
  if (directory == nullptr) return SystemError(codes::kFileUnreadable, "read " + path);
  while (const dirent* entry = readdir(directory.get())) {
    std::string name = entry->d_name;
    if (name != "." && name != "..") names.push_back(std::move(name));
  }
  std::sort(names.begin(), names.end());
  return names;
}

absl::StatusOr<std::vector<StateEntry>> ListState(const std::string& state_dir) {
  SOTTO_ASSIGN_OR_RETURN(const std::vector<std::string> names, ListDirectory(state_dir));
  const std::string prefix = state_dir + "/";
  std::vector<StateEntry> entries;
  for (const std::string& name : names) {
    StateKind kind = KindOfState(name, "");
    if (kind == StateKind::kForeign) kind = KindOfState(name, StartOf(prefix + name));
    // Only the CA has a directory. Another one, such as "setup", belongs to the operator.
    std::error_code ignored;
    if (!name.starts_with(FileNameOf(StateFile::kAuthority)) &&
        std::filesystem::is_directory(prefix + name, ignored)) {
      kind = StateKind::kForeign;
    }
    entries.push_back({name, kind});
  }
  return entries;
}

std::vector<std::string> DropInsOf(const HostPlace& place) {
  return FindDropIns(place.folder + "/conf.d").files;
}

absl::Status SystemError(std::string_view code, const std::string& action) {
  const int error = errno;
  const bool is_denied = error == EACCES || error == EPERM;
  const absl::Status status =
      CodedError(is_denied ? absl::StatusCode::kPermissionDenied : absl::StatusCode::kUnknown, code,
                 "cannot " + action + ": " + std::strerror(error));
  return is_denied && geteuid() != 0 ? WithAdvice(status, {.fix = "Run the command with sudo."})
                                     : status;
}

}  // namespace sotto::cli
