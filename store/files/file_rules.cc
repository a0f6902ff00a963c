#include "store/files/file_rules.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/wipe.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_judge.h"
#include "store/files/first_start.h"
#include "store/files/pending_writes.h"
#include "store/files/secret_walk.h"

namespace sotto {
namespace {

// Of a file that is written at that moment.
constexpr int kReadsMax = 10;

// A file that is no secret: links are followed as the kernel does.
absl::StatusOr<Descriptor> OpenPlain(const std::string& path, struct stat* info) {
  // O_NONBLOCK: a FIFO must not hold us until somebody writes to it.
  Descriptor fd(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  if (!fd.ok() || fstat(fd.get(), info) != 0) return OpenError(path, errno);
  if (!S_ISREG(info->st_mode)) {
    return CodedError(
        absl::StatusCode::kInvalidArgument, codes::kFileNotRegular,
        absl::StrCat(path, ": is ",
                     S_ISDIR(info->st_mode) ? "a directory, not a file" : "not a regular file"));
  }
  if ((info->st_mode & 002) != 0) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kFileWritable,
                      absl::StrCat(path, ": the file is world-writable (", ModeText(info->st_mode),
                                   "). Run: chmod o-w ", path, ReadOnlyMountAdvice(path)));
  }
  return fd;
}

// Reads up to `space`.size() bytes; fewer only at the end of the file.
absl::StatusOr<size_t> ReadAll(int fd, const std::string& path, std::span<uint8_t> space) {
  size_t have = 0;
  while (have < space.size()) {
    const ssize_t got = read(fd, space.data() + have, space.size() - have);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) {
      return CodedError(absl::StatusCode::kPermissionDenied, codes::kFileUnreadable,
                        absl::StrCat(path, ": cannot read the file: ", ErrorText(errno)));
    }
    if (got == 0) break;
    have += static_cast<size_t>(got);
  }
  return have;
}

// Nothing if the file was written meanwhile: half an old secret and half a new one are neither.
absl::StatusOr<std::optional<SecretBytes>> ReadAtRest(const std::string& path,
                                                      const FileRules& rules) {
  struct stat before {};
  struct stat after {};
  SOTTO_ASSIGN_OR_RETURN(const Descriptor fd, OpenSecret(path, rules, OpenFor::kReading, &before));
  if (before.st_size < 0 || static_cast<uint64_t>(before.st_size) > rules.bytes_max) {
    return FileTooLong(path, rules.bytes_max);
  }
  // One byte more than it claims: a file that grows under our hands is noticed.
  SecretBytes space(static_cast<size_t>(before.st_size) + 1);
  SOTTO_ASSIGN_OR_RETURN(const size_t have, ReadAll(fd.get(), path, space.mutable_view()));
  if (fstat(fd.get(), &after) != 0) return OpenError(path, errno);
  if (have != static_cast<size_t>(before.st_size) || after.st_size != before.st_size ||
      after.st_mtim.tv_sec != before.st_mtim.tv_sec ||
      after.st_mtim.tv_nsec != before.st_mtim.tv_nsec) {
    return std::nullopt;
  }
  return SecretBytes(space.view().first(have));
}

absl::Status WriteError(const std::string& path, int error) {
  ++FailedWrites();
  if (error == ENOSPC || error == EDQUOT) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kDiskFull,
                      absl::StrCat(path, ": no space is left on the disk"));
  }
  if (error == ENOENT || error == ENOTDIR) {
    return CodedError(absl::StatusCode::kNotFound, codes::kFileMissing,
                      absl::StrCat(path, ": the parent directory does not exist"));
  }
  const bool is_limit = error == EMFILE || error == ENFILE;
  return CodedError(is_limit ? absl::StatusCode::kUnavailable : absl::StatusCode::kPermissionDenied,
                    codes::kFileUnwritable,
                    absl::StrCat(path, ": cannot write the file: ", ErrorText(error)));
}

// 0, or the errno of the first step that failed.
int FillTemp(Descriptor* fd, std::string_view bytes, mode_t mode, const struct stat& folder) {
  // The umask has had its say at open; the mode asked for is what counts.
  if (fchmod(fd->get(), mode) != 0) return errno;
  if (geteuid() == 0 && folder.st_uid != 0) {
    if (fchown(fd->get(), folder.st_uid, folder.st_gid) != 0) return errno;
  }
  while (!bytes.empty()) {
    const ssize_t put = write(fd->get(), bytes.data(), bytes.size());
    if (put < 0 && errno == EINTR) continue;
    if (put < 0) return errno;
    bytes.remove_prefix(static_cast<size_t>(put));
  }
  if (fsync(fd->get()) != 0) return errno;
  return fd->Close() == 0 ? 0 : errno;
}

absl::Status WriteWhole(const std::string& path, std::string_view bytes, mode_t mode,
                        bool replace) {
  const PendingWrite pending(path);
  const Descriptor folder(open(FolderOf(path).c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!folder.ok()) return WriteError(path, errno);
  struct stat folder_info {};
  if (fstat(folder.get(), &folder_info) != 0) return WriteError(path, errno);
  const std::string name = path.substr(path.rfind('/') + 1);
  // One name for each process and call: two writers never share a half-written file, and what a
  // killed one left behind stands in nobody's way.
  static std::atomic<uint64_t> calls{0};
  const std::string temp = absl::StrCat(".", name, ".", getpid(), ".", calls.fetch_add(1), ".new");
  unlinkat(folder.get(), temp.c_str(), 0);
  Descriptor fd(openat(folder.get(), temp.c_str(),
                       O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!fd.ok()) return WriteError(path, errno);
  int error = FillTemp(&fd, bytes, mode, folder_info);
  if (error == 0) {
    const int done = replace ? renameat(folder.get(), temp.c_str(), folder.get(), name.c_str())
                             : linkat(folder.get(), temp.c_str(), folder.get(), name.c_str(), 0);
    if (done != 0) error = errno;
  }
  if (error != 0 || !replace) unlinkat(folder.get(), temp.c_str(), 0);
  if (error == EEXIST) {
    return CodedError(absl::StatusCode::kAlreadyExists, codes::kFileExists,
                      absl::StrCat(path, ": the file already exists"));
  }
  if (error != 0) return WriteError(path, error);
  if (FirstStart::SharesFlush(path)) return absl::OkStatus();
  // Without this the rename itself may be lost with the power.
  if (fsync(folder.get()) != 0) return WriteError(path, errno);
  return absl::OkStatus();
}

absl::Status FolderError(const std::string& path, int error) {
  if (error == ENOTDIR || error == EEXIST) {
    return CodedError(
        absl::StatusCode::kInvalidArgument, codes::kFileNotRegular,
        absl::StrCat(path, ": cannot create the directory, because a file exists in its path"));
  }
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kFolderUnwritable,
                    absl::StrCat(path, ": cannot create the directory: ", ErrorText(error)));
}

}  // namespace

absl::StatusOr<SecretBytes> ReadSecretFile(const std::string& path, const FileRules& rules) {
  for (int tries = 1; tries <= kReadsMax; ++tries) {
    SOTTO_ASSIGN_OR_RETURN(std::optional<SecretBytes> bytes, ReadAtRest(path, rules));
    if (bytes.has_value()) return *std::move(bytes);
  }
  return CodedError(absl::StatusCode::kUnavailable, codes::kFileUnreadable,
                    absl::StrCat(path, ": the file kept changing while it was being read"));
}

absl::StatusOr<std::string> ReadPlainFile(const std::string& path, size_t bytes_max) {
  struct stat info {};
  SOTTO_ASSIGN_OR_RETURN(const Descriptor fd, OpenPlain(path, &info));
  // Files of /proc and the like claim no size, so the size decides nothing here.
  std::string text;
  std::array<uint8_t, 4096> chunk{};
  while (true) {
    SOTTO_ASSIGN_OR_RETURN(const size_t have, ReadAll(fd.get(), path, chunk));
    text.append(chunk.begin(), chunk.begin() + static_cast<std::ptrdiff_t>(have));
    if (text.size() > bytes_max) return FileTooLong(path, bytes_max);
    if (have < chunk.size()) return text;
  }
}

absl::Status CheckSecretFile(const std::string& path, const FileRules& rules) {
  struct stat info {};
  SOTTO_RETURN_IF_ERROR(OpenSecret(path, rules, OpenFor::kJudging, &info).status());
  if (faccessat(AT_FDCWD, path.c_str(), R_OK, AT_EACCESS) != 0) return OpenError(path, errno);
  return absl::OkStatus();
}

absl::Status CheckSecretFolder(const std::string& folder, const FileRules& rules) {
  const Descriptor fd(open(folder.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  struct stat info {};
  if (!fd.ok() || fstat(fd.get(), &info) != 0) return OpenError(folder, errno);
  return JudgeFolder(folder, info, rules);
}

absl::Status AtomicWrite(const std::string& path, std::string_view bytes, mode_t mode) {
  return WriteWhole(path, bytes, mode, /*replace=*/true);
}

absl::Status AtomicCreate(const std::string& path, std::string_view bytes, mode_t mode) {
  return WriteWhole(path, bytes, mode, /*replace=*/false);
}

absl::Status MakeFolders(const std::string& path, mode_t mode) {
  struct stat info {};
  if (stat(path.c_str(), &info) == 0) {
    return S_ISDIR(info.st_mode) ? absl::OkStatus() : FolderError(path, ENOTDIR);
  }
  if (errno != ENOENT) return FolderError(path, errno);
  const std::string above = FolderOf(path);
  if (above != path) SOTTO_RETURN_IF_ERROR(MakeFolders(above, mode));
  if (mkdir(path.c_str(), mode) != 0) {
    const int error = errno;
    // Somebody else was faster, or a link leads nowhere: look at what is there.
    const bool is_folder = stat(path.c_str(), &info) == 0 && S_ISDIR(info.st_mode);
    return error == EEXIST && is_folder ? absl::OkStatus() : FolderError(path, error);
  }
  if (chmod(path.c_str(), mode) != 0) return FolderError(path, errno);
  if (geteuid() == 0 && stat(above.c_str(), &info) == 0 && info.st_uid != 0) {
    if (chown(path.c_str(), info.st_uid, info.st_gid) != 0) return FolderError(path, errno);
  }
  return absl::OkStatus();
}

std::string FolderOf(const std::string& path) {
  const size_t end = path.find_last_not_of('/');
  if (end == std::string::npos) return path.empty() ? "." : "/";
  const size_t slash = path.rfind('/', end);
  if (slash == std::string::npos) return ".";
  const size_t last = path.find_last_not_of('/', slash);
  return last == std::string::npos ? "/" : path.substr(0, last + 1);
}

void WipeText(std::string* text) {
  Wipe(text->data(), text->size());
  text->clear();
}

}  // namespace sotto
