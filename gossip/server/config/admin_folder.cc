#include "gossip/server/config/admin_folder.h"

#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

absl::Status Unusable(const std::string& folder, int error) {
  return CodedError(
      absl::StatusCode::kPermissionDenied, codes::kAdminFolderUnusable,
      absl::StrCat("cannot create the directory ", folder, ": ", std::strerror(error)));
}

}  // namespace

absl::Status JudgeAdminFolder(const std::string& folder, const struct stat& info, uid_t owner) {
  if (info.st_uid == owner && (info.st_mode & 022) == 0) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kAdminFolderUnsafe,
      absl::StrFormat(
          "the admin socket directory %s has owner uid %d and mode %04o. It must be owned by uid "
          "%d and writable only by its owner, or another user could replace the socket",
          folder, info.st_uid, info.st_mode & 07777, owner));
}

absl::Status CheckAdminPlace(const std::string& path, std::optional<uid_t> service) {
  const std::filesystem::path folder = std::filesystem::path(path).parent_path();
  const std::string name = folder.empty() ? "." : folder.string();
  struct stat info{};
  if (stat(name.c_str(), &info) != 0) {
    // The start makes this one folder; what is right below /run is made by the service manager.
    const std::string above = folder.parent_path().empty() ? "." : folder.parent_path().string();
    if (errno != ENOENT) return Unusable(name, errno);
    if (above == "/run" || access(above.c_str(), W_OK | X_OK) == 0) return absl::OkStatus();
    return Unusable(name, errno);
  }
  if (!S_ISDIR(info.st_mode)) return Unusable(name, ENOTDIR);
  // Root alone cannot tell whom a service runs as that never did.
  const bool is_unknown = geteuid() == 0 && !service.has_value();
  SOTTO_RETURN_IF_ERROR(
      JudgeAdminFolder(name, info, is_unknown ? info.st_uid : service.value_or(geteuid())));
  if (lstat(path.c_str(), &info) != 0 || S_ISSOCK(info.st_mode)) return absl::OkStatus();
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kAdminSocketUnusable,
                    absl::StrCat("a file that is not a socket already exists at ", path));
}

}  // namespace sotto
