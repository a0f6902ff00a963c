#include "store/files/secret_walk.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <climits>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_judge.h"

namespace sotto {
namespace {

constexpr int kLinksMax = 40;  // as the kernel has it
// A mounted Secret is exchanged under our feet: its links then lead to a folder that is gone.
constexpr int kTriesMax = 10;

absl::Status NotRegular(const std::string& path, std::string_view why) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kFileNotRegular,
                    absl::StrCat(path, ": ", std::string(why)));
}

bool IsInProc(int fd) {
  struct statfs info{};
  return fstatfs(fd, &info) == 0 && info.f_type == PROC_SUPER_MAGIC;
}

class Walk {
 public:
  Walk(const std::string& path, const FileRules& rules, OpenFor purpose)
      : path_(path), rules_(rules), purpose_(purpose) {}

  bool has_followed() const { return links_ > 0; }

  absl::StatusOr<Descriptor> Open(struct stat* info) {
    if (path_.empty()) return OpenError(path_, ENOENT);
    SOTTO_RETURN_IF_ERROR(Begin(path_));
    while (!names_.empty()) {
      const std::string name = std::move(names_.back());
      names_.pop_back();
      if (!names_.empty()) {
        SOTTO_RETURN_IF_ERROR(EnterFolder(name));
        continue;
      }
      SOTTO_ASSIGN_OR_RETURN(Descriptor file, OpenLast(name, info));
      if (file.ok()) return file;
    }
    return NotRegular(path_, "is a directory, not a file");
  }

 private:
  // Puts the names of `text` before those that are left.
  absl::Status Begin(std::string_view text) {
    if (text.starts_with('/') || !folder_.ok()) {
      place_ = text.starts_with('/') ? "/" : ".";
      folder_ = Descriptor(open(place_.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
      if (!folder_.ok()) return OpenError(path_, errno);
      if (is_strict_) SOTTO_RETURN_IF_ERROR(JudgeHere());
    }
    while (!text.empty()) {
      const size_t slash = text.rfind('/');
      const std::string_view name = slash == text.npos ? text : text.substr(slash + 1);
      text = slash == text.npos ? std::string_view() : text.substr(0, slash);
      if (!name.empty() && name != ".") names_.emplace_back(name);
    }
    return absl::OkStatus();
  }

  std::string PlaceOf(const std::string& name) const {
    if (place_ == ".") return name;
    return absl::StrCat(place_, place_ == "/" ? "" : "/", name);
  }

  absl::Status JudgeHere() const {
    struct stat info{};
    if (fstat(folder_.get(), &info) != 0) return OpenError(path_, errno);
    return JudgeFolder(place_, info, rules_);
  }

  absl::Status EnterFolder(const std::string& name) {
    // O_DIRECTORY mounts what is mounted on demand, which O_PATH alone does not.
    Descriptor next(
        openat(folder_.get(), name.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (!next.ok()) {
      const int error = errno;
      return error == ENOTDIR || error == ELOOP ? FollowLink(name) : OpenError(path_, error);
    }
    place_ = PlaceOf(name);
    folder_ = std::move(next);
    return is_strict_ ? JudgeHere() : absl::OkStatus();
  }

  // No descriptor: it was a link, and the walk goes on.
  absl::StatusOr<Descriptor> OpenLast(const std::string& name, struct stat* info) {
    SOTTO_RETURN_IF_ERROR(JudgeHere());
    // O_NONBLOCK: a FIFO must not hold us until somebody writes to it.
    const int flags = purpose_ == OpenFor::kJudging ? O_PATH : O_RDONLY | O_NONBLOCK;
    Descriptor file(openat(folder_.get(), name.c_str(), flags | O_NOFOLLOW | O_CLOEXEC));
    if (!file.ok() && errno == ELOOP) {
      is_strict_ = true;
      SOTTO_RETURN_IF_ERROR(FollowLink(name));
      return Descriptor();
    }
    if (!file.ok() || fstat(file.get(), info) != 0) return OpenError(path_, errno);
    if (S_ISLNK(info->st_mode)) {
      return NotRegular(path_, "is a symbolic link; give the path of the file itself");
    }
    if (S_ISDIR(info->st_mode)) return NotRegular(path_, "is a directory, not a file");
    if (!S_ISREG(info->st_mode)) return NotRegular(path_, "is not a regular file");
    if (IsInProc(file.get())) {
      return NotRegular(path_, "is in /proc; sotto does not read secrets from there");
    }
    const absl::Status status =
        JudgeSecret(path_, *info, purpose_ == OpenFor::kJudging ? -1 : file.get(), rules_);
    if (ErrorCode(status) == codes::kSecretReadable && is_mounted_secret_) {
      return CodedError(
          status.code(), codes::kSecretReadable,
          absl::StrCat(status.message(), "; for a Kubernetes volume, set defaultMode: 0400"));
    }
    SOTTO_RETURN_IF_ERROR(status);
    return file;
  }

  absl::Status FollowLink(const std::string& name) {
    const std::string place = PlaceOf(name);
    const Descriptor link(openat(folder_.get(), name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
    struct stat info{};
    if (!link.ok() || fstat(link.get(), &info) != 0) return OpenError(path_, errno);
    if (!S_ISLNK(info.st_mode)) return OpenError(path_, ENOTDIR);
    if (++links_ > kLinksMax) return NotRegular(path_, "too many levels of symbolic links");
    if (IsInProc(link.get())) {
      return NotRegular(
          path_, "the path goes through a symbolic link in /proc, which sotto does not follow");
    }
    // Above a file that is named itself, the folder that the links lead to is what counts.
    if (is_strict_ && !IsTrustedOwner(info.st_uid, rules_)) {
      return CodedError(absl::StatusCode::kFailedPrecondition, codes::kFileWrongOwner,
                        absl::StrCat(path_, ": the symbolic link ", place, " is owned by uid ",
                                     info.st_uid, ", who could point it at another file"));
    }
    std::array<char, PATH_MAX> target{};
    const ssize_t size = readlinkat(link.get(), "", target.data(), target.size());
    if (size <= 0) return OpenError(path_, size == 0 ? ENOENT : errno);
    is_mounted_secret_ |= name == "..data";
    return Begin({target.data(), static_cast<size_t>(size)});
  }

  const std::string& path_;
  const FileRules& rules_;
  const OpenFor purpose_;
  Descriptor folder_;
  std::string place_;               // of the folder, for messages
  std::vector<std::string> names_;  // still to go, the next one last
  // The file's own name was a link: from here on every folder decides which file it is.
  bool is_strict_ = false;
  bool is_mounted_secret_ = false;
  int links_ = 0;
};

}  // namespace

absl::StatusOr<Descriptor> OpenSecret(const std::string& path, const FileRules& rules,
                                      OpenFor purpose, struct stat* info) {
  for (int tries = 1;; ++tries) {
    Walk walk(path, rules, purpose);
    absl::StatusOr<Descriptor> file = walk.Open(info);
    const bool may_be_late = ErrorCode(file.status()) == codes::kFileMissing && walk.has_followed();
    if (!may_be_late || tries == kTriesMax) return file;
  }
}

}  // namespace sotto
