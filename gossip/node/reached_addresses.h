// Records the address at which this node has reached each member. A member can advertise any
// address, so an advertised address alone does not show that it is the member's.
//
// A member is reached at an address if it completes a TLS handshake that this node dialed there. It
// is also reached if it acknowledges a challenge, which is a ping with a secret nonce that is sent
// once and only to that address. The protocol's pings prove nothing: their nonces are predictable,
// and also travel over TCP and through relays. Only members that offer a service are challenged,
// because only service checks need the address.
// Ownership: a value. Threads: the node's strand. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_REACHED_ADDRESSES_H_
#define SOTTO_GOSSIP_NODE_REACHED_ADDRESSES_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "gossip/protocol/messages.h"
#include "sotto/document.h"
#include "sotto/member.h"
#include "sotto/time.h"

namespace sotto {

class ReachedAddresses {
 public:
  // `address` is where this node sends the member's datagrams. Returns a challenge that the caller
  // must send there, if `packet` is from that address and the member is not reached there.
  std::optional<Ping> NoteReceived(Instant now, const std::string& member, const Endpoint& address,
                                   const Endpoint& from, const Packet& packet);
  // False if NoteReceived would do nothing until the member offers a service.
  bool NeedsPackets(const std::string& member) const { return !unchallenged_.contains(member); }
  // Returns true if the member has begun to offer a service, and a challenge to it was left out.
  bool NoteState(const StateDocument& document);
  // Returns a ping that the caller must send to `address`, unless one is open or has succeeded.
  std::optional<Ping> Challenge(Instant now, const std::string& member, const Endpoint& address);
  // `on_reached` runs whenever a member is reached at a new address.
  void SetListener(std::function<void()> on_reached) { on_reached_ = std::move(on_reached); }
  void NoteReached(const std::string& member, const Endpoint& address);
  // Drops unanswered challenges, and the members that are no longer known.
  void Expire(Instant now, const std::function<bool(const std::string&)>& is_known);

  // The port is 0.
  std::optional<Endpoint> AddressOf(const std::string& member) const;

 private:
  struct OpenChallenge {
    uint64_t nonce = 0;
    Endpoint to;
    Instant sent;
  };

  std::set<std::string> offering_;
  std::set<std::string> unchallenged_;  // heard from, without a service
  std::map<std::string, OpenChallenge> challenges_;
  std::map<std::string, Endpoint> addresses_;
  std::function<void()> on_reached_ = [] {};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_REACHED_ADDRESSES_H_
