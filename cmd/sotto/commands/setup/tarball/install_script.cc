#include "cmd/sotto/commands/setup/tarball/install_script.h"

#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <array>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <set>
#include <string>
#include <string_view>
#include <system_error>

#include "absl/status/status.h"
#include "absl/strings/numbers.h"
#include "gossip/base/error_advice.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

constexpr char kTarballScript[] = "share/sotto/install";
constexpr char kTarballFileList[] = "share/sotto/files";  // each line has a mode and a path

absl::Status TarballRefused(const std::string& path, const std::string& problem) {
  return WithAdvice(
      CodedError(absl::StatusCode::kFailedPrecondition, codes::kNotInstalled,
                 "the tarball was not installed, because " + path + " " + problem),
      {.fix = "Unpack the tarball again as root, in a directory that only root can write to, "
              "such as /root. Then run its bin/sotto."});
}

absl::Status CheckTarballEntry(const std::string& path, uid_t owner) {
  struct stat info = {};
  if (lstat(path.c_str(), &info) != 0) return TarballRefused(path, "is missing or inaccessible");
  if (!S_ISREG(info.st_mode) && !S_ISDIR(info.st_mode)) {
    return TarballRefused(path, "is not a regular file or a directory");
  }
  if (info.st_uid != 0 && info.st_uid != owner) {
    return TarballRefused(path, "belongs to neither root nor the owner of this program");
  }
  if ((info.st_mode & (S_IWGRP | S_IWOTH)) != 0) {
    return TarballRefused(path, "is writable by other users");
  }
  return absl::OkStatus();
}

// Checks from the top down, so that no other user can replace an entry after its check.
absl::Status CheckTarballPath(std::filesystem::path path, const std::filesystem::path& relative,
                              uid_t owner) {
  for (const std::filesystem::path& name : relative) {
    path /= name;
    SOTTO_RETURN_IF_ERROR(CheckTarballEntry(path, owner));
  }
  return absl::OkStatus();
}

// Many systems give each user a group of the same name and the umask 002. Root's group is not
// private, because some system users have it as their primary group.
bool HasPrivateGroup(const struct stat& info) {
  std::array<char, 4096> user_text{}, group_text{};
  passwd user_entry{}, *user = nullptr;
  group group_entry{}, *found = nullptr;
  getpwuid_r(info.st_uid, &user_entry, user_text.data(), user_text.size(), &user);
  getgrgid_r(info.st_gid, &group_entry, group_text.data(), group_text.size(), &found);
  return info.st_uid != 0 && user != nullptr && found != nullptr && user->pw_gid == info.st_gid &&
         std::string_view(user->pw_name) == found->gr_name && found->gr_mem[0] == nullptr;
}

bool OthersCanRenameIn(const std::string& path, const struct stat& info) {
  if ((info.st_mode & S_ISVTX) != 0) return false;
  if ((info.st_mode & S_IWOTH) != 0) return true;
  // With an ACL, the group bits are the upper limit for all of its entries.
  const bool has_acl = lgetxattr(path.c_str(), "system.posix_acl_access", nullptr, 0) > 0;
  return (info.st_mode & S_IWGRP) != 0 && (has_acl || !HasPrivateGroup(info));
}

absl::Status CheckTarballParent(const std::string& path, const std::set<uid_t>& trusted) {
  struct stat info = {};
  if (lstat(path.c_str(), &info) != 0 || !S_ISDIR(info.st_mode)) {
    return TarballRefused(path, "is not an accessible directory");
  }
  if (info.st_uid != 0 && !trusted.contains(info.st_uid)) {
    return TarballRefused(path, "belongs to another user, who could replace the tarball");
  }
  if (OthersCanRenameIn(path, info)) {
    return TarballRefused(path, "is writable by other users, who could replace the tarball");
  }
  return absl::OkStatus();
}

}  // namespace

std::string InstallScriptOf(const std::string& program) {
  const std::filesystem::path bin = std::filesystem::path(program).parent_path();
  const std::filesystem::path script = bin.parent_path() / kTarballScript;
  std::error_code error;
  return bin.filename() == "bin" && std::filesystem::exists(script, error) ? script.string() : "";
}

std::set<uid_t> TrustedTarballUsers() {
  std::set<uid_t> users;
  // The program's path may already lead to another user's file.
  struct stat info = {};
  if (stat("/proc/self/exe", &info) == 0) users.insert(info.st_uid);
  const char* const sudo_uid = std::getenv("SUDO_UID");
  if (uid_t uid = 0; sudo_uid != nullptr && absl::SimpleAtoi(sudo_uid, &uid)) users.insert(uid);
  return users;
}

absl::Status CheckTarballParents(const std::string& program, const std::set<uid_t>& trusted,
                                 const std::string& top) {
  std::filesystem::path path = top;
  const std::filesystem::path bin = std::filesystem::path(program).parent_path();
  for (const std::filesystem::path& name : bin.lexically_relative(top)) {
    SOTTO_RETURN_IF_ERROR(CheckTarballParent(path, trusted));
    path /= name;
  }
  return absl::OkStatus();
}

absl::Status CheckTarballPermissions(const std::string& program) {
  struct stat info = {};
  if (lstat(program.c_str(), &info) != 0) return TarballRefused(program, "is missing");
  const std::filesystem::path prefix = std::filesystem::path(program).parent_path().parent_path();
  SOTTO_RETURN_IF_ERROR(CheckTarballEntry(prefix, info.st_uid));
  for (const char* file : {kTarballScript, kTarballFileList}) {
    SOTTO_RETURN_IF_ERROR(CheckTarballPath(prefix, file, info.st_uid));
  }
  std::ifstream list(prefix / kTarballFileList);
  for (std::string mode, file; list >> mode >> std::ws && std::getline(list, file);) {
    SOTTO_RETURN_IF_ERROR(CheckTarballPath(prefix, file, info.st_uid));
  }
  return list.eof() ? absl::OkStatus() : TarballRefused(prefix / kTarballFileList, "is unreadable");
}

}  // namespace sotto::cli
