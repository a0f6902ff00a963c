// The host names that a server accepts. With DNS rebinding, a web page can point its own name at
// this machine and read private data through the browser. The Host header reveals that name.
#ifndef SOTTO_GOSSIP_SERVER_HTTP_HOST_NAMES_H_
#define SOTTO_GOSSIP_SERVER_HTTP_HOST_NAMES_H_

#include <string>
#include <string_view>
#include <vector>

namespace sotto {

class HostNames {
 public:
  // Each name is exact ("gw-1.internal") or a wildcard ("*.internal"). Case is ignored.
  explicit HostNames(std::vector<std::string> names);

  // `host` is the Host header, with or without a port. IP addresses and localhost are always
  // allowed, since they cannot be rebound. So is a missing header, since browsers always send it.
  bool Allows(std::string_view host) const;

 private:
  std::vector<std::string> names_;
};

// Guesses this machine's names without a DNS query. Returns the host name and each of `own`, both
// alone and qualified with each of `domains` and each search domain in /etc/resolv.conf.
std::vector<std::string> NamesOfThisHost(const std::vector<std::string>& own,
                                         std::vector<std::string> domains);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HTTP_HOST_NAMES_H_
