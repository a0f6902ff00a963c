#include "store/files/file_info.h"

#include <sys/stat.h>
#include <unistd.h>

namespace sotto {

std::optional<uid_t> FolderOwner(const std::string& folder) {
  struct stat info {};
  if (geteuid() != 0 || stat(folder.c_str(), &info) != 0) return std::nullopt;
  return info.st_uid;
}

bool FileExists(const std::string& path) {
  struct stat info {};
  return lstat(path.c_str(), &info) == 0;
}

}  // namespace sotto
