#include "store/files/file_judge.h"

#include <grp.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "gossip/base/error_details.h"
#include "sotto/coded_error.h"
#include "store/files/file_info.h"

namespace sotto {
namespace {

constexpr size_t kAccessListBytesMax = 4096;

// The groups of the daemon: this process's, and those of the user whose files it looks after.
bool IsOurGroup(gid_t group, const FileRules& rules) {
  if (group == getegid()) return true;
  std::vector<gid_t> groups(static_cast<size_t>(std::max(getgroups(0, nullptr), 0)));
  const int own = getgroups(static_cast<int>(groups.size()), groups.data());
  groups.resize(static_cast<size_t>(std::max(own, 0)));
  if (std::find(groups.begin(), groups.end(), group) != groups.end()) return true;
  if (!rules.also_owner.has_value()) return false;
  const std::optional<UserAccount> account = FindAccount(*rules.also_owner);
  if (!account.has_value()) return false;
  groups.resize(1024);
  int count = static_cast<int>(groups.size());
  if (getgrouplist(account->name.c_str(), account->group, groups.data(), &count) < 0) return false;
  groups.resize(static_cast<size_t>(count));
  return std::find(groups.begin(), groups.end(), group) != groups.end();
}

// The file's access list; nothing where it has none beyond its mode.
std::optional<std::vector<posix_acl_xattr_entry>> AccessListOf(int fd) {
  std::array<char, kAccessListBytesMax> space{};
  const ssize_t size = fgetxattr(fd, "system.posix_acl_access", space.data(), space.size());
  constexpr size_t kHead = sizeof(posix_acl_xattr_header);
  if (size < static_cast<ssize_t>(kHead)) return std::nullopt;
  std::vector<posix_acl_xattr_entry> entries((static_cast<size_t>(size) - kHead) /
                                             sizeof(posix_acl_xattr_entry));
  memcpy(entries.data(), space.data() + kHead, entries.size() * sizeof(posix_acl_xattr_entry));
  return entries;
}

// Whether root lets nobody read its file but root and the daemon. The mode's bits for the group are
// the most that an access list gives.
bool IsSharedWithUs(const struct stat& info, int fd, const FileRules& rules) {
  // Root needs no group to read its own: 0440 was meant so, 0640 comes from a loose umask.
  if (geteuid() == 0 && info.st_gid == 0 && (info.st_mode & S_IWUSR) != 0) return false;
  const auto list = AccessListOf(fd);
  if (!list.has_value()) return IsOurGroup(info.st_gid, rules);
  return std::all_of(list->begin(), list->end(), [&](const posix_acl_xattr_entry& entry) {
    if ((entry.e_perm & ACL_READ) == 0) return true;
    if (entry.e_tag == ACL_USER) return IsTrustedOwner(entry.e_id, rules);
    if (entry.e_tag == ACL_GROUP) return IsOurGroup(entry.e_id, rules);
    return entry.e_tag != ACL_GROUP_OBJ || IsOurGroup(info.st_gid, rules);
  });
}

}  // namespace

std::string ErrorText(int error) {
  std::array<char, 128> buffer{};
  return strerror_r(error, buffer.data(), buffer.size());
}

std::string ModeText(mode_t mode) { return absl::StrFormat("%04o", mode & 07777); }

std::string ReadOnlyMountAdvice(const std::string& path) {
  struct statvfs mount{};
  if (statvfs(path.c_str(), &mount) != 0 || (mount.f_flag & ST_RDONLY) == 0) return "";
  return " (this process sees the file on a read-only mount, so change it at its source. For a "
         "Kubernetes Secret, set the volume's defaultMode to 0400 and the pod's fsGroup)";
}

absl::Status OpenError(const std::string& path, int error) {
  if (error == ENOENT || error == ENOTDIR) {
    return CodedError(absl::StatusCode::kNotFound, codes::kFileMissing,
                      absl::StrCat(path, ": no such file"));
  }
  if (error == EMFILE || error == ENFILE) {
    return AdvisedError(
        absl::StatusCode::kUnavailable, codes::kProcessStartFailed,
        absl::StrCat(path, ": cannot open the file: ", ErrorText(error),
                     ". Raise the limit on open files (LimitNOFILE or `ulimit -n`)"));
  }
  if (error == ENXIO) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kFileNotRegular,
                      absl::StrCat(path, ": is a socket or a device, not a regular file"));
  }
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kFileUnreadable,
                    absl::StrCat(path, ": cannot open the file: ", ErrorText(error),
                                 error == EACCES ? ReadOnlyMountAdvice(path) : ""));
}

absl::Status FileTooLong(const std::string& path, size_t bytes_max) {
  return CodedError(absl::StatusCode::kResourceExhausted, codes::kFileTooLong,
                    absl::StrCat(path, ": the file is larger than ", bytes_max, " bytes"));
}

bool IsTrustedOwner(uid_t owner, const FileRules& rules) {
  return owner == 0 || owner == geteuid() || owner == rules.also_owner;
}

absl::Status JudgeFolder(const std::string& folder, const struct stat& info,
                         const FileRules& rules) {
  if (!IsTrustedOwner(info.st_uid, rules)) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kFolderWritable,
                      absl::StrCat(folder, ": the directory is owned by uid ", info.st_uid,
                                   ", who could replace the secret in it"));
  }
  if ((info.st_mode & 022) != 0 && (info.st_mode & S_ISVTX) == 0) {
    // The kubelet creates an emptyDir like this. One in memory also has the sticky bit.
    const bool may_be_empty_dir = info.st_uid == 0 && (info.st_mode & 0777) == 0777;
    const auto make = may_be_empty_dir ? AdvisedError : CodedError;
    return make(
        absl::StatusCode::kFailedPrecondition, codes::kFolderWritable,
        absl::StrCat(folder, ": other users can write to this directory (", ModeText(info.st_mode),
                     ") and replace the secret in it. ",
                     may_be_empty_dir ? "If it is a pod's emptyDir, set `medium: Memory`, and run "
                                        "the writing container as the same user. Otherwise run"
                                      : "Run",
                     ": chmod go-w ", folder));
  }
  return absl::OkStatus();
}

absl::Status JudgeSecret(const std::string& path, const struct stat& info, int fd,
                         const FileRules& rules) {
  if (!IsTrustedOwner(info.st_uid, rules)) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kFileWrongOwner,
                      absl::StrCat(path, ": the file is owned by uid ", info.st_uid,
                                   "; it must be owned by uid ", geteuid(), " or root"));
  }
  const mode_t open = info.st_mode & 077;
  if (open == 0) return absl::OkStatus();
  if (open == S_IRGRP && info.st_uid == 0 && fd >= 0 &&
      (rules.root_may_share || IsSharedWithUs(info, fd, rules))) {
    return absl::OkStatus();
  }
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kSecretReadable,
      absl::StrCat(path, ": the file contains a secret but is accessible to group or others (",
                   ModeText(info.st_mode), "). Run: chmod 0600 ", path, ReadOnlyMountAdvice(path)));
}

}  // namespace sotto
