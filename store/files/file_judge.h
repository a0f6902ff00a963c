// The rules for secrets (file_rules.h), applied to what an open descriptor tells.
//
// Threads: no state; call from anywhere.
#ifndef SOTTO_STORE_FILES_FILE_JUDGE_H_
#define SOTTO_STORE_FILES_FILE_JUDGE_H_

#include <sys/stat.h>
#include <sys/types.h>

#include <string>

#include "absl/status/status.h"
#include "store/files/file_rules.h"

namespace sotto {

// "No such file or directory".
std::string ErrorText(int error);
// "0640".
std::string ModeText(mode_t mode);
// What to append to advice about the mode or owner of `path`. Empty on a writable mount.
std::string ReadOnlyMountAdvice(const std::string& path);
// Why `path` could not be opened, by the errno.
absl::Status OpenError(const std::string& path, int error);
absl::Status FileTooLong(const std::string& path, size_t bytes_max);

// Root, this user, or the one whom the rules name.
bool IsTrustedOwner(uid_t owner, const FileRules& rules);

// Whoever can write the folder can put another file in the secret's place, whatever the file's
// mode. In a sticky folder (/tmp, a mounted Secret) only the owner of what is there can.
absl::Status JudgeFolder(const std::string& folder, const struct stat& info,
                         const FileRules& rules);

// `fd`: the file, open for reading, whose access list counts; -1: nobody beside the owner may read.
absl::Status JudgeSecret(const std::string& path, const struct stat& info, int fd,
                         const FileRules& rules);

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_FILE_JUDGE_H_
