// The place of the admin socket: the start and `sotto config check` judge it alike.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_ADMIN_FOLDER_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_ADMIN_FOLDER_H_

#include <sys/stat.h>
#include <sys/types.h>

#include <optional>
#include <string>

#include "absl/status/status.h"

namespace sotto {

// Whether a folder may hold the socket of a daemon that runs as `owner`. ADMIN_FOLDER_UNSAFE.
absl::Status JudgeAdminFolder(const std::string& folder, const struct stat& info, uid_t owner);

// What a start would say of the socket's path; makes nothing. `service`: whom the daemon runs as,
// where root asks. ADMIN_FOLDER_UNSAFE, ADMIN_FOLDER_UNUSABLE, ADMIN_SOCKET_UNUSABLE.
absl::Status CheckAdminPlace(const std::string& path, std::optional<uid_t> service);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_ADMIN_FOLDER_H_
