// Decides which local users may read the nodes' sockets. A web UI without accounts serves only
// them, so that it gives nobody more access than the sockets do.
//
// Threads: NoteSockets() works on any thread. Call Check() on one thread. For a user other than
// root and this process's own, it reads the user database at most every two seconds.
#ifndef SOTTO_CMD_WEB_SOCKET_READERS_H_
#define SOTTO_CMD_WEB_SOCKET_READERS_H_

#include <sys/stat.h>
#include <sys/types.h>

#include <chrono>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"

namespace sotto {

// Why a client gets no data, and what its user can do.
struct AccessDenial {
  std::string reason, advice, command;
};

class SocketReaders {
 public:
  explicit SocketReaders(std::vector<std::string> sockets) : sockets_(std::move(sockets)) {}

  // Records the permissions of the sockets that exist. Call it whenever a node has answered. The
  // UI keeps a stopped node's data, so that node's last permissions stay in force.
  void NoteSockets();
  // Returns nothing if the user, a result of PeerUser(), may read all sockets.
  std::optional<AccessDenial> Check(const absl::StatusOr<uid_t>& user);

 private:
  const std::vector<gid_t>& CachedGroups(uid_t user);

  const std::vector<std::string> sockets_;
  std::map<uid_t, std::vector<gid_t>> groups_;
  std::chrono::steady_clock::time_point groups_expire_;
  std::mutex mutex_;  // for files_
  // By path: the socket itself, then each directory above it.
  std::map<std::string, std::vector<struct stat>> files_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_SOCKET_READERS_H_
