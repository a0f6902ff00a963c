// The way to a secret file, one name after the other.
//
// Links are followed here and not by the kernel, so that each is judged on an open descriptor: it
// belongs to root or us (file_judge.h), as do the folder that the file's name stands in, the file,
// and behind a link of that name each folder on the way. Nothing that is judged can be exchanged
// before it is used. No link in /proc is followed, and no file there is a secret.
// Threads: as plain functions.
#ifndef SOTTO_STORE_FILES_SECRET_WALK_H_
#define SOTTO_STORE_FILES_SECRET_WALK_H_

#include <sys/stat.h>

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "gossip/base/descriptor.h"
#include "store/files/file_rules.h"

namespace sotto {

enum class OpenFor : uint8_t {
  kReading,
  // For a file that another library opens by its name: the name itself has to be the file, and
  // nobody else may read it. The descriptor is an O_PATH one: closing any other kind would drop the
  // locks that SQLite holds on the same file in this process.
  kJudging,
};

// Codes as ReadSecretFile, but for the length.
absl::StatusOr<Descriptor> OpenSecret(const std::string& path, const FileRules& rules,
                                      OpenFor purpose, struct stat* info);

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_SECRET_WALK_H_
