// Records the address at which this node has reached each member. A member can advertise any
// address, so an advertised address alone does not show that it is the member's.
//
// A member is reached at an address if it completes a TLS handshake that this node dialed there. It
// is also reached if it acknowledges a ping to that address from that address.
// Ownership: a value. Threads: the node's strand. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_REACHED_ADDRESSES_H_
#define SOTTO_GOSSIP_NODE_REACHED_ADDRESSES_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "gossip/base/member.h"
#include "gossip/base/time.h"
#include "gossip/protocol/messages.h"

namespace sotto {

class ReachedAddresses {
 public:
  void NoteSent(Instant now, const std::string& member, const Endpoint& to, const Packet& packet);
  void NoteReceived(const std::string& member, const Endpoint& from, const Packet& packet);
  void NoteReached(const std::string& member, const Endpoint& address);
  // Drops unanswered pings, and the members that are no longer known.
  void Expire(Instant now, const std::function<bool(const std::string&)>& is_known);

  // The port is 0.
  std::optional<Endpoint> AddressOf(const std::string& member) const;

 private:
  struct OpenPing {
    Endpoint to;
    Instant sent;
  };

  std::map<std::pair<std::string, uint64_t>, OpenPing> pings_;  // by member and nonce
  std::map<std::string, Endpoint> addresses_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_REACHED_ADDRESSES_H_
