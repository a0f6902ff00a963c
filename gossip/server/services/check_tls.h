// The client side of TLS for a health check, on a non-blocking socket. The CA file is read for
// each session, so a new one needs no reload.
//
// Ownership: borrows the socket. Threads: one at a time.
// Errors: see CheckSession::Step.
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_CHECK_TLS_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_CHECK_TLS_H_

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "gossip/agent/catalog/socket_check.h"
#include "gossip/server/config/services/service_config.h"
#include "sotto/member.h"

struct ssl_st;

namespace sotto {

class CheckTls final : public CheckSession {
 public:
  CheckTls(int fd, const ServiceCheck& check, const Endpoint& target);

  Step Handshake() override;
  Step Write(std::string_view bytes) override;
  Step Read(std::span<char> buffer) override;

 private:
  Step Finish(int result, size_t bytes) const;

  std::unique_ptr<ssl_st, void (*)(ssl_st*)> ssl_;
  std::string setup_error_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_CHECK_TLS_H_
