#include "gossip/server/config/log_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <string_view>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

absl::Status Unwritable(const std::string& path, std::string_view why) {
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kLogUnwritable,
                    absl::StrCat(path, ": ", std::string(why)));
}

absl::Status Failed(const std::string& path, int error) {
  if (error == ENOSPC || error == EDQUOT) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kDiskFull,
                      absl::StrCat(path, ": ", std::strerror(error)));
  }
  if (error == EISDIR) {
    return Unwritable(path, "the log file path is a directory; set log.file to a file");
  }
  if (error == ENXIO) {
    return Unwritable(path, "the log file path is a socket, which cannot be opened as a file");
  }
  if (error == EROFS) {
    return Unwritable(path,
                      "the file system is read-only for sottod. Under systemd, use /var/log/sotto, "
                      "or add ReadWritePaths= to the unit");
  }
  return Unwritable(path, std::strerror(error));
}

// The owner's bits, where he owns it; else whether anybody but the owner may write. An access list
// shows in the group's bits.
bool MayWrite(const std::string& path, const struct stat& info, std::optional<uid_t> user) {
  if (!user || *user == 0 || *user == geteuid()) return access(path.c_str(), W_OK) == 0;
  return (info.st_mode & (info.st_uid == *user ? 0200 : 0022)) != 0;
}

bool IsReadOnly(const std::string& path) {
  struct statvfs info{};
  return statvfs(path.c_str(), &info) == 0 && (info.f_flag & ST_RDONLY) != 0;
}

// The folder that holds `path`; those that are missing will be made in the nearest one above.
absl::Status CheckFolder(const std::string& path, std::optional<uid_t> user) {
  namespace fs = std::filesystem;
  fs::path folder = fs::path(path).parent_path();
  if (folder.empty()) folder = ".";
  struct stat info{};
  while (stat(folder.c_str(), &info) != 0) {
    if (errno != ENOENT) return Failed(folder.string(), errno);
    const fs::path above = folder.parent_path();
    folder = above.empty() ? fs::path(".") : above;
  }
  if (!S_ISDIR(info.st_mode)) return Unwritable(path, folder.string() + " is not a directory");
  if (!MayWrite(folder.string(), info, user)) {
    if (IsReadOnly(folder.string())) return Failed(path, EROFS);
    return Unwritable(path, absl::StrCat("uid ", user.value_or(geteuid()),
                                         " cannot write to the directory ", folder.string()));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckLogFile(const std::string& path, std::optional<uid_t> user) {
  struct stat info{};
  if (stat(path.c_str(), &info) != 0) {
    return errno == ENOENT ? CheckFolder(path, user) : Failed(path, errno);
  }
  if (S_ISDIR(info.st_mode)) return Failed(path, EISDIR);
  if (S_ISSOCK(info.st_mode)) return Failed(path, ENXIO);
  if (!MayWrite(path, info, user)) {
    if (IsReadOnly(path)) return Failed(path, EROFS);
    return Unwritable(path,
                      absl::StrCat("uid ", user.value_or(geteuid()), " cannot write to this file"));
  }
  return absl::OkStatus();
}

absl::StatusOr<int> OpenLogFile(const std::string& path) {
  struct stat info{};
  int flags = O_WRONLY | O_APPEND | O_CREAT;
  if (stat(path.c_str(), &info) != 0) {
    std::error_code error;  // other causes show below
    const std::filesystem::path folder = std::filesystem::path(path).parent_path();
    if (!folder.empty()) std::filesystem::create_directories(folder, error);
    if (error.value() == ENOSPC || error.value() == EDQUOT) return Failed(path, error.value());
  } else if (S_ISFIFO(info.st_mode)) {
    // Open at both ends, it needs no reader, and keeps what it holds for the next one.
    flags = O_RDWR;
  }
  const int fd = open(path.c_str(), flags | O_NONBLOCK | O_NOCTTY | O_CLOEXEC, 0600);
  if (fd < 0) return Failed(path, errno);
  return fd;
}

}  // namespace sotto
