#include "store/files/file_info.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <vector>

#include "absl/strings/str_cat.h"

namespace sotto {

std::optional<uid_t> FolderOwner(const std::string& folder) {
  struct stat info{};
  if (geteuid() != 0 || stat(folder.c_str(), &info) != 0) return std::nullopt;
  return info.st_uid;
}

std::optional<UserAccount> FindAccount(uid_t user) {
  std::vector<char> space(16 * 1024);
  passwd entry{};
  passwd* found = nullptr;
  getpwuid_r(user, &entry, space.data(), space.size(), &found);
  if (found == nullptr) return std::nullopt;
  return UserAccount{found->pw_name, found->pw_gid};
}

bool FileExists(const std::string& path) {
  struct stat info{};
  return lstat(path.c_str(), &info) == 0;
}

std::string FileStamp(const std::string& path) {
  struct stat info{};
  if (stat(path.c_str(), &info) != 0) return {};
  return absl::StrCat(info.st_ino, " ", info.st_size, " ", info.st_ctim.tv_sec, " ",
                      info.st_ctim.tv_nsec);
}

}  // namespace sotto
