// Whether a file exists, and who owns a directory. Threads: as plain functions.
#ifndef SOTTO_STORE_FILES_FILE_INFO_H_
#define SOTTO_STORE_FILES_FILE_INFO_H_

#include <sys/types.h>

#include <optional>
#include <string>

namespace sotto {

// If root works in another user's directory: that user, whose files count as safe too (FileRules).
std::optional<uid_t> FolderOwner(const std::string& folder);

struct UserAccount {
  std::string name;
  gid_t group = 0;
};
std::optional<UserAccount> FindAccount(uid_t user);

bool FileExists(const std::string& path);
// A text that changes whenever the file does. Empty if the file is missing.
std::string FileStamp(const std::string& path);

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_FILE_INFO_H_
