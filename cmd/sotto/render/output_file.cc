#include "cmd/sotto/render/output_file.h"

#include <fcntl.h>
#include <linux/limits.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <system_error>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/services/instance_lists.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto::cli {
namespace {

constexpr mode_t kNewFileMode = 0644;
constexpr const char* kAclAttribute = "system.posix_acl_access";
constexpr std::string_view kReloadMark = "reload pending\n";

// For the call that has just failed.
absl::Status CannotWrite(const std::string& path) {
  const int error = errno;
  const std::string message =
      absl::StrCat("cannot write ", path, ": ", std::strerror(error),
                   error == EBUSY ? "; if it is a mount point, mount its directory instead" : "");
  if (error == ENOENT) return CodedError(absl::StatusCode::kNotFound, codes::kFileMissing, message);
  if (error == ENOSPC)
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kDiskFull, message);
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kFileUnwritable, message);
}

// Sets errno if it fails.
bool CopyAttribute(const std::string& from, int to, const char* name) {
  std::string value(XATTR_SIZE_MAX, '\0');
  const ssize_t size = getxattr(from.c_str(), name, value.data(), value.size());
  return size >= 0 && fsetxattr(to, name, value.data(), static_cast<size_t>(size), 0) == 0;
}

// Copies the user attributes and the SELinux label, where this process may. Other attributes, such
// as capabilities and integrity hashes, are valid only for the old content.
void CopyFileLabels(const std::string& from, int to) {
  std::string names(XATTR_LIST_MAX, '\0');
  if (listxattr(from.c_str(), names.data(), names.size()) <= 0) return;
  for (const char* at = names.c_str(); *at != '\0'; at += std::strlen(at) + 1) {
    const std::string_view name = at;
    if (name.starts_with("user.") || name == "security.selinux") CopyAttribute(from, to, at);
  }
}

// If `from` has no ACL, this removes the one that `to` may have inherited from its directory.
absl::Status CopyAcl(const std::string& from, int to) {
  const auto has_none = [] { return errno == ENODATA || errno == ENOTSUP; };
  if (CopyAttribute(from, to, kAclAttribute)) return absl::OkStatus();
  if (has_none() && (fremovexattr(to, kAclAttribute) == 0 || has_none())) return absl::OkStatus();
  return CannotWrite("the ACL of " + from);
}

}  // namespace

absl::StatusOr<OutputFile> OutputFile::Open(const std::string& path, Commands commands) {
  namespace fs = std::filesystem;
  std::error_code error;
  const fs::path target = fs::weakly_canonical(fs::absolute(path, error), error);
  OutputFile file(error ? path : target.string(), std::move(commands));
  if (struct stat info{}; lstat(file.path_.c_str(), &info) == 0 && !S_ISREG(info.st_mode)) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kFileNotRegular,
                      absl::StrCat(path, " is not a regular file"));
  }
  const std::string lock = file.Hidden("lock");
  file.lock_ = Descriptor(open(lock.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!file.lock_.ok()) return CannotWrite(path);
  if (flock(file.lock_.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return CannotWrite(lock);
    return CodedError(absl::StatusCode::kUnavailable, codes::kRenderLocked,
                      absl::StrCat("another `sotto render` already maintains ", path));
  }
  file.reload_pending_ = file.commands_.reload && lseek(file.lock_.get(), 0, SEEK_END) > 0;
  return file;
}

std::string OutputFile::Hidden(std::string_view suffix) const {
  const size_t name = path_.rfind('/') + 1;  // npos + 1 is 0
  return absl::StrCat(path_.substr(0, name), ".", path_.substr(name), ".", std::string(suffix));
}

bool OutputFile::HasText(std::string_view text) const {
  const auto current = ReadPlainFile(path_, text.size());
  return current.ok() && *current == text;
}

std::string OutputFile::LoadLists() const {
  return ReadPlainFile(Hidden("last"), api::kInstanceListsBytesMax).value_or("");
}

absl::Status OutputFile::StoreLists(std::string_view lists) const {
  return LoadLists() == lists ? absl::OkStatus() : AtomicWrite(Hidden("last"), lists, 0600);
}

absl::StatusOr<bool> OutputFile::Replace(std::string_view text) {
  if (HasText(text)) return false;
  struct stat old{};
  const bool exists = stat(path_.c_str(), &old) == 0;
  const std::string candidate = Hidden("new");
  const absl::Cleanup remove = [&] { unlink(candidate.c_str()); };
  // The old file can hold secrets. Nobody else may read the new one until it has the same owner.
  SOTTO_RETURN_IF_ERROR(AtomicWrite(candidate, text, 0600));
  const Descriptor written(open(candidate.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
  if (!written.ok()) return CannotWrite(candidate);
  // Only root can give a file away. Other users keep the group, if they are in it.
  const uid_t owner = geteuid() == 0 ? old.st_uid : geteuid();
  const bool same_group = exists && fchown(written.get(), owner, old.st_gid) == 0;
  const mode_t mode = exists ? old.st_mode & (same_group ? 0775 : 0705) : kNewFileMode;
  if (exists) CopyFileLabels(path_, written.get());
  // With another group, the ACL would give that group the rights of the old one.
  if (same_group) SOTTO_RETURN_IF_ERROR(CopyAcl(path_, written.get()));
  if (fchmod(written.get(), mode) != 0) return CannotWrite(candidate);
  if (commands_.check) SOTTO_RETURN_IF_ERROR(commands_.check(candidate));
  SOTTO_RETURN_IF_ERROR(Install(candidate));
  return true;
}

absl::Status OutputFile::Install(const std::string& candidate) {
  if (commands_.reload && pwrite(lock_.get(), kReloadMark.data(), kReloadMark.size(), 0) <= 0) {
    return CannotWrite(Hidden("lock"));
  }
  // No fsync: after a power loss, the program starts again and reads whichever file is there.
  if (std::rename(candidate.c_str(), path_.c_str()) != 0) return CannotWrite(path_);
  reload_pending_ = commands_.reload != nullptr;
  return absl::OkStatus();
}

absl::Status OutputFile::Reload() {
  SOTTO_RETURN_IF_ERROR(commands_.reload());
  reload_pending_ = false;
  return ftruncate(lock_.get(), 0) == 0 ? absl::OkStatus() : CannotWrite(Hidden("lock"));
}

}  // namespace sotto::cli
