#include "cmd/sotto/render/output_file.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <system_error>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/files/file_rules.h"

namespace sotto::cli {
namespace {

constexpr mode_t kNewFileMode = 0644;
constexpr std::string_view kReloadMark = "reload pending\n";

// For the call that has just failed.
absl::Status CannotWrite(const std::string& path) {
  const int error = errno;
  const std::string message = absl::StrCat("cannot write ", path, ": ", std::strerror(error));
  if (error == ENOENT) return CodedError(absl::StatusCode::kNotFound, "FILE_MISSING", message);
  if (error == ENOSPC)
    return CodedError(absl::StatusCode::kResourceExhausted, "DISK_FULL", message);
  return CodedError(absl::StatusCode::kPermissionDenied, "FILE_UNWRITABLE", message);
}

}  // namespace

absl::StatusOr<OutputFile> OutputFile::Open(const std::string& path, Commands commands) {
  namespace fs = std::filesystem;
  std::error_code error;
  const fs::path target = fs::weakly_canonical(fs::absolute(path, error), error);
  OutputFile file(error ? path : target.string(), std::move(commands));
  if (struct stat info{}; lstat(file.path_.c_str(), &info) == 0 && !S_ISREG(info.st_mode)) {
    return CodedError(absl::StatusCode::kInvalidArgument, "FILE_NOT_REGULAR",
                      absl::StrCat(path, " is not a regular file"));
  }
  const std::string lock = file.Hidden("lock");
  file.lock_ = Descriptor(open(lock.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!file.lock_.ok()) return CannotWrite(path);
  if (flock(file.lock_.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return CannotWrite(lock);
    return CodedError(absl::StatusCode::kUnavailable, "RENDER_LOCKED",
                      absl::StrCat("another `sotto render` already maintains ", path));
  }
  file.reload_pending_ = file.commands_.reload && lseek(file.lock_.get(), 0, SEEK_END) > 0;
  return file;
}

std::string OutputFile::Hidden(std::string_view suffix) const {
  const size_t name = path_.rfind('/') + 1;  // npos + 1 is 0
  return absl::StrCat(path_.substr(0, name), ".", path_.substr(name), ".", std::string(suffix));
}

absl::StatusOr<bool> OutputFile::Replace(std::string_view text) {
  if (const auto current = ReadPlainFile(path_, text.size()); current.ok() && *current == text) {
    return false;
  }
  struct stat old {};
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
