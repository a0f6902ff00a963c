// What the verbs share that work on files, without a daemon.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_LOCAL_FILES_H_
#define SOTTO_CMD_SOTTO_COMMANDS_LOCAL_FILES_H_

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/sotto/context.h"
#include "gossip/server/config/config.h"
#include "store/files/file_info.h"

namespace sotto::cli {

// The settings of --config or the default file, with the environment's. An error lists what is
// wrong; FILE_MISSING where there is no file.
absl::StatusOr<Config> LoadSettings(const Context& context);

// The same with all that was found, also where it can't be used.
ConfigResult LoadConfigured(const Context& context);
// What `sotto config check` tells, the worst first. `shallow`: of the files' text alone.
std::vector<ConfigFinding> FindingsOf(const Context& context, bool shallow);

// `path` as an absolute path, without "." and "..". Symbolic links are not resolved.
std::string NormalPath(const std::string& path);

// Whether `path` is a pipe or a device, which can be read only once.
bool IsPipeOrDevice(const std::string& path);
// ReadPlainFile for a file that the user has named, which may also be a pipe. FILE_TOO_LONG.
absl::StatusOr<std::string> ReadFileOrPipe(const std::string& path, size_t bytes_max);
// The same, but "-" is standard input.
absl::StatusOr<std::string> ReadFileOrInput(Context& context, const std::string& path,
                                            size_t bytes_max);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_LOCAL_FILES_H_
