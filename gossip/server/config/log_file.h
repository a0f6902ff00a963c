// The file of log.file: `sotto config check`, the start and a reload judge it alike.
//
// A regular file, which is made with its folders if it is missing, a terminal or another device, or
// a FIFO, whether somebody reads it or not.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_LOG_FILE_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_LOG_FILE_H_

#include <sys/types.h>

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace sotto {

// Whether the log can be written there; creates nothing. `user`: the service's, where root asks.
//   LOG_UNWRITABLE  a folder, no permission, a part of the path that is no folder
absl::Status CheckLogFile(const std::string& path, std::optional<uid_t> user = std::nullopt);

// A descriptor to append to, which never blocks in the call itself. DISK_FULL, or as above.
absl::StatusOr<int> OpenLogFile(const std::string& path);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_LOG_FILE_H_
