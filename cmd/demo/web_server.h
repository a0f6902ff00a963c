// A minimal web server and its client, for the demo's load balancing scene. IPv4 only.
//
// Ownership: the server is a child process. The destructor kills it, and so does the kernel when
// this process ends. Threads: the main thread. Errors: LAB_NO_ADDRESS, PROCESS_START_FAILED.
#ifndef SOTTO_CMD_DEMO_WEB_SERVER_H_
#define SOTTO_CMD_DEMO_WEB_SERVER_H_

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace sotto {

class DemoWebServer {
 public:
  // It answers every request with `body`. With port 0, the kernel picks the port.
  static absl::StatusOr<std::unique_ptr<DemoWebServer>> Start(const std::string& ip, uint16_t port,
                                                              const std::string& body);
  ~DemoWebServer();
  DemoWebServer(const DemoWebServer&) = delete;
  DemoWebServer& operator=(const DemoWebServer&) = delete;

  uint16_t port() const { return port_; }

 private:
  DemoWebServer(pid_t pid, uint16_t port) : pid_(pid), port_(port) {}

  const pid_t pid_;
  const uint16_t port_;
};

// The body of the response to GET /, or nothing if the request fails.
std::optional<std::string> FetchPage(const std::string& ip, uint16_t port);

// Asks only the given DNS server, through the C library's resolver. Empty after any error.
std::vector<std::string> LookUpAddresses(const std::string& name, const std::string& server_ip,
                                         uint16_t server_port);

}  // namespace sotto

#endif  // SOTTO_CMD_DEMO_WEB_SERVER_H_
