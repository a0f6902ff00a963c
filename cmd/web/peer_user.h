// Asks the kernel which local user is at the other end of a TCP connection (sock_diag(7)).
//
// Threads: any. The call does not wait. Errors: a status without a code, whose message is for the
// client.
#ifndef SOTTO_CMD_WEB_PEER_USER_H_
#define SOTTO_CMD_WEB_PEER_USER_H_

#include <sys/types.h>

#include "absl/status/statusor.h"

namespace sotto {

// The user who created the client's socket. It fails for a client on another host, and for one that
// has closed its socket.
absl::StatusOr<uid_t> PeerUser(int connection);

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_PEER_USER_H_
