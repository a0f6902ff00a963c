// Chooses the routes to a member, and opens the short streams: pings and certificate requests.
//
// Ownership: refers to the parts that it is given. Each `done` is called once, unless the parts
// have been destroyed. Threads: the node's strand. Errors: a failed stream gives no result.
#ifndef SOTTO_GOSSIP_NODE_STREAM_DIALER_H_
#define SOTTO_GOSSIP_NODE_STREAM_DIALER_H_

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "gossip/protocol/action.h"
#include "sotto/member.h"
#include "sotto/statement.h"
#include "sotto/time.h"

namespace sotto {

class UdpTransport;
struct SessionParts;
struct StreamTarget;

class Dialer {
 public:
  Dialer(const SessionParts& sessions, const UdpTransport& transport)
      : sessions_(sessions), transport_(transport) {}

  StreamTarget TargetOf(const Statement& alive) const;
  // Does nothing if the node has no socket of that address family.
  void AddRoute(const Endpoint& to, StreamTarget* target) const;

  // The failure detector's TCP probe.
  void Perform(const SendStreamPing& action);
  // The application's TCP ping.
  void Ping(const Statement& alive,
            std::function<void(std::optional<Duration> rtt, const std::string& tls_group)> done);
  // As NodeInternals::CheckRevocation.
  void CheckRevocation(const std::string& member, const std::vector<Endpoint>& addresses);
  // Adds the certificates to the cache.
  void FetchCertificates(const Statement& alive, std::vector<Hash256> hashes,
                         std::function<void()> done);

 private:
  const SessionParts& sessions_;
  const UdpTransport& transport_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_DIALER_H_
