// Limits wrong passwords by client address: five at once, then one every ten seconds.
// Threads: none.
#ifndef SOTTO_CMD_WEB_LOGIN_LIMIT_H_
#define SOTTO_CMD_WEB_LOGIN_LIMIT_H_

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "gossip/base/rate_limit.h"
#include "sotto/time.h"

namespace sotto {

class LoginLimit {
 public:
  // The client that an address stands for: an IPv4 address, or the /64 of an IPv6 address.
  // `address` may have a port. Of a list, as in X-Forwarded-For, only the last entry counts:
  // the client wrote the others. Nothing if that is not an IP address.
  static std::optional<std::string> ClientOf(std::string_view address);

  bool MayTry(const std::string& client, Instant now);
  void CountFailure(const std::string& client, Instant now);

 private:
  std::map<std::string, TokenBucket> failures_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_LOGIN_LIMIT_H_
