// Keeps datagrams to powered-off members from filling the send buffer, which all members share.
//
// Linux holds a datagram for about 3 s while its neighbour answers no ARP request, and charges it
// to the socket. While the socket has such a backlog, a silent member gets only a few datagrams a
// second. These find the member when it returns, and each datagram from it lifts the limit.
//
// Threads: the node's strand. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_SEND_THROTTLE_H_
#define SOTTO_GOSSIP_NODE_SEND_THROTTLE_H_

#include <map>
#include <string>

#include "gossip/base/rate_limit.h"
#include "sotto/time.h"

namespace sotto {

class SendThrottle {
 public:
  // After a datagram from a member, this many datagrams to it skip the limit. Each further datagram
  // from it adds one, so that a burst of requests gets all its replies.
  static constexpr int kCredit = 32;
  static constexpr int kCreditMax = 512;
  static constexpr RateLimit kSilentRate = RateLimit::PerSecond(2, 10);

  struct Datagram {
    bool is_member_alive = false;  // false: suspect, dead or left
    // Lease requests get replies, so they show a silent member before the failure detector does.
    bool is_lease = false;
    bool is_buffer_nearly_full = false;
  };

  // Whether to send the datagram. Call it only while the socket has a backlog.
  bool Admit(Instant now, const std::string& member, const Datagram& datagram);
  // An authentic datagram has arrived from the member.
  void NoteHeard(const std::string& member);
  // Call it every few seconds, so that former members use no memory.
  void Clear() { allowances_.clear(); }

 private:
  struct Allowance {
    int credit = 0;
    TokenBucket bucket{};
  };

  std::map<std::string, Allowance> allowances_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_SEND_THROTTLE_H_
