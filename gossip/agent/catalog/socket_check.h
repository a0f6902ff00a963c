// Runs one TCP or HTTP health check, for the instance's owner or for a node that repeats its check.
// An HTTP check follows no redirect.
//
// Threads: a call blocks for the check's timeout at most, or until `stop_fd` is readable.
// Errors: a failure is a result with a reason.
#ifndef SOTTO_GOSSIP_AGENT_CATALOG_SOCKET_CHECK_H_
#define SOTTO_GOSSIP_AGENT_CATALOG_SOCKET_CHECK_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/member.h"
#include "sotto/service.h"
#include "sotto/time.h"

namespace sotto {

struct CheckResult {
  ServiceReason reason = ServiceReason::kNone;  // kNone: the check has passed
  std::string detail;                           // for the operator; it never leaves this host
  std::string error_output{};                   // an excerpt of a failed command's output
  int http_status = 0;                          // 0 without a response
  bool is_turned_away = false;  // the connection failed, or was closed without a response
};

// TLS on a check's non-blocking socket.
class CheckSession {
 public:
  struct Step {
    size_t bytes = 0;     // that were read or written
    short wait = 0;       // if not 0, poll for these events and repeat the call
    std::string error{};  // also set at the end of the input
  };

  virtual ~CheckSession() = default;
  virtual Step Handshake() = 0;
  virtual Step Write(std::string_view bytes) = 0;
  virtual Step Read(std::span<char> buffer) = 0;
};

struct SocketCheck {
  Endpoint target;
  Duration timeout;
  std::optional<std::string> path{};  // without one, a connection is enough
  std::map<std::string, std::string> headers{};
  std::vector<int64_t> statuses{};                                   // empty: 200 to 299
  std::function<std::unique_ptr<CheckSession>(int fd)> start_tls{};  // null: no TLS
};

CheckResult RunSocketCheck(const SocketCheck& check, int stop_fd);

// Waits for `events` on `fd`, which may be -1. Returns false at the deadline or after a stop.
bool AwaitDescriptor(int fd, short events, std::chrono::steady_clock::time_point deadline,
                     int stop_fd);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CATALOG_SOCKET_CHECK_H_
