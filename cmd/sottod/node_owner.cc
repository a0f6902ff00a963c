#include "cmd/sottod/node_owner.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <optional>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "gossip/server/config/service_user.h"
#include "sotto/error_codes.h"
#include "store/files/file_info.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

// The owner of `path`, or of the directory above it that this user may not enter.
std::optional<uid_t> VisibleOwner(std::string path) {
  struct stat info{};
  while (stat(path.c_str(), &info) != 0) {
    if (errno != EACCES || FolderOf(path) == path) return std::nullopt;
    path = FolderOf(path);
  }
  return info.st_uid;
}

std::optional<uid_t> OwnerOfNodeIn(const std::string& state_dir) {
  const std::string state = StateDirectory(state_dir).PathOf(StateFile::kNodeState);
  const bool has_run = access(state.c_str(), F_OK) == 0;
  const std::optional<uid_t> owner = VisibleOwner(has_run ? state : state_dir);
  if (geteuid() == 0) return owner;
  // A shared volume can belong to anyone, and an empty directory holds no node.
  std::error_code error;
  const bool is_usable = has_run ? access(state.c_str(), R_OK | W_OK) == 0
                                 : access(state_dir.c_str(), W_OK | X_OK) == 0 ||
                                       std::filesystem::is_empty(state_dir, error);
  return is_usable ? std::nullopt : owner;
}

// Root installs a service's configuration, but a node with its own directory has one owner.
std::optional<uid_t> OwnerOfClosedConfig(const std::string& path) {
  if (path.empty() || access(path.c_str(), R_OK) == 0 || errno != EACCES) return std::nullopt;
  return VisibleOwner(FolderOf(path) + "/state");
}

bool IsBesideConfig(const std::string& state_dir, const std::string& config_path) {
  std::error_code error;
  return !config_path.empty() &&
         std::filesystem::equivalent(state_dir, FolderOf(config_path) + "/state", error);
}

}  // namespace

std::string WrongUserText(const std::string& config_path, const ConfigResult& loaded) {
  const std::optional<uid_t> owner = loaded.ok() ? OwnerOfNodeIn(loaded.config.node.state_dir)
                                     : config_path == kDefaultConfigPath
                                         ? std::nullopt
                                         : OwnerOfClosedConfig(config_path);
  if (!owner || *owner == geteuid()) return "";
  // Root also owns a new volume and restored files. The start's checks say how to hand them over.
  if (*owner == 0 && loaded.ok() && !IsBesideConfig(loaded.config.node.state_dir, config_path)) {
    return "";
  }
  const std::optional<UserAccount> account = FindAccount(*owner);
  // runuser needs an account.
  const std::string command =
      account ? absl::StrCat("runuser -u ", account->name, " --")
              : absl::StrCat("setpriv --reuid ", *owner, " --regid ", *owner, " --clear-groups");
  return absl::StrCat("error ", codes::kFileWrongOwner, ": the node in ",
                      loaded.ok() ? loaded.config.node.state_dir : FolderOf(config_path),
                      " belongs to user ", UserName(*owner), ", but sottod runs as ",
                      UserName(geteuid()),
                      ". Nothing was started.\n  do      Start it as its owner: `", command,
                      " sottod", config_path.empty() ? "" : " --config ", config_path,
                      "`. If the node is a service, use `systemctl start sottod`.");
}

}  // namespace sotto
