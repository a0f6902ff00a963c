// The client side of TLS for a health check, on a non-blocking socket. The CA file is read for
// each session, so a new one needs no reload.
//
// Ownership: borrows the socket. Threads: one at a time.
// Errors: see Step.
#ifndef SOTTO_CMD_SERVER_SERVICES_CHECK_TLS_H_
#define SOTTO_CMD_SERVER_SERVICES_CHECK_TLS_H_

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "cmd/config/services/service_config.h"
#include "gossip/base/member.h"

struct ssl_st;

namespace sotto {

class CheckTls {
 public:
  struct Step {
    size_t bytes = 0;     // that were read or written
    short wait = 0;       // if not 0, poll for these events and repeat the call
    std::string error{};  // also set at the end of the input
  };

  CheckTls(int fd, const ServiceCheck& check, const Endpoint& target);

  Step Handshake();
  Step Write(std::string_view bytes);
  Step Read(std::span<char> buffer);

 private:
  Step Finish(int result, size_t bytes) const;

  std::unique_ptr<ssl_st, void (*)(ssl_st*)> ssl_;
  std::string setup_error_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_SERVER_SERVICES_CHECK_TLS_H_
