#include "store/files/state_folder.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <memory>
#include <string_view>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "gossip/base/descriptor.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

constexpr std::string_view kOwnName = "/state";
constexpr std::string_view kSqlite = "sqlite:";

off_t SizeOf(const std::string& path) {
  struct stat info{};
  return stat(path.c_str(), &info) == 0 ? info.st_size : -1;
}

// An empty database is what a start leaves behind that was refused.
bool HasState(const std::string& folder) {
  return SizeOf(StateDirectory(folder).PathOf(StateFile::kNodeState)) >= 0 ||
         SizeOf(StateDirectory(folder).PathOf(StateFile::kDatabase)) > 0;
}

bool IsOpen(const std::string& folder) {
  struct stat info{};
  return stat(folder.c_str(), &info) == 0 && S_ISDIR(info.st_mode) && (info.st_mode & 022) != 0 &&
         (info.st_mode & S_ISVTX) == 0;
}

std::string WithoutSlash(std::string path) {
  while (path.size() > 1 && path.ends_with('/')) path.pop_back();
  return path;
}

// `fd` is the open directory `path`. A secret that stays open is refused when it is read.
void CloseDirectory(const std::string& path, int fd) {
  if (fchmod(fd, 0700) != 0) return;
  // From here on, nobody else can replace an entry.
  const std::unique_ptr<DIR, int (*)(DIR*)> list(opendir(path.c_str()), &closedir);
  while (const dirent* entry = list == nullptr ? nullptr : readdir(list.get())) {
    const std::string name = entry->d_name;
    struct stat info{};
    if (name == "." || name == ".." || fstatat(fd, name.c_str(), &info, AT_SYMLINK_NOFOLLOW) != 0 ||
        info.st_uid != geteuid() || (info.st_mode & 007) != 0) {
      continue;
    }
    if (S_ISREG(info.st_mode)) std::ignore = fchmodat(fd, name.c_str(), info.st_mode & 0700, 0);
    if (!S_ISDIR(info.st_mode)) continue;
    const Descriptor inner(
        openat(fd, name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (inner.ok()) CloseDirectory(absl::StrCat(path, "/", name), inner.get());
  }
}

}  // namespace

std::string StateFolderIn(const std::string& named) {
  if (named.empty() || HasState(named)) return named;
  const std::string own = absl::StrCat(WithoutSlash(named), std::string(kOwnName));
  return HasState(own) || IsOpen(named) ? own : named;
}

std::string StoreUrlIn(const std::string& folder, const std::string& named,
                       const std::string& url) {
  if (folder == named || !url.starts_with(kSqlite)) return url;
  const std::string path = url.substr(kSqlite.size());
  if (FolderOf(path) != WithoutSlash(named) || SizeOf(path) > 0) return url;
  return absl::StrCat(std::string(kSqlite), folder, path.substr(path.rfind('/')));
}

void CloseStateFolder(const std::string& folder) {
  const std::string path = WithoutSlash(folder);
  struct stat info{};
  const Descriptor fd(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!path.ends_with(kOwnName) || !fd.ok() || fstat(fd.get(), &info) != 0) return;
  // What everybody may write is nobody's mount.
  if (info.st_uid != geteuid() || (info.st_mode & 020) == 0 || (info.st_mode & 002) != 0) return;
  if (faccessat(fd.get(), InfoOf(StateFile::kLock).name, F_OK, 0) != 0 || !IsOpen(FolderOf(path)))
    return;
  CloseDirectory(path, fd.get());
}

}  // namespace sotto
