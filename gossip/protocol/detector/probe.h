// The state of one liveness probe of a member.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBE_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "sotto/member.h"
#include "sotto/time.h"

namespace sotto {

// A repeated ping has its own nonce, because its ack measures no round trip. Applying this function
// again gives the probe's nonce.
constexpr uint64_t RepeatNonce(uint64_t nonce) { return ~nonce; }

struct Probe {
  uint32_t member = 0;
  BootId boot_id;
  Instant started;
  Instant ends;
  Instant relays_asked;
  Incarnation incarnation;     // the member's, at the start
  bool is_check = false;       // verifies an accusation; uses no relays (Prober::Check)
  bool is_look_ahead = false;  // one of a batch along the ring (Prober::OnLookAheadTimer)
  bool unsent = false;         // the kernel refused to send the ping
  bool indirect = false;       // the direct ping failed, so relays and TCP are tried
  bool stream_waits = false;   // repeated pings are tried before TCP
  bool stream_unsent = false;  // the TCP ping could not be sent
  bool stream_accepted = false;
  struct Asked {
    uint32_t relay = 0;
    bool nacked = false;
    bool unsent = false;
  };
  std::vector<Asked> relays;

  size_t Nacked() const {
    return static_cast<size_t>(std::count_if(relays.begin(), relays.end(),
                                             [](const Asked& asked) { return asked.nacked; }));
  }
  // Whether no request to a relay left this machine.
  bool NoRelayAsked() const {
    return std::all_of(relays.begin(), relays.end(),
                       [](const Asked& asked) { return asked.unsent; });
  }
  bool HasAsked(uint32_t relay) const {
    return std::any_of(relays.begin(), relays.end(),
                       [relay](const Asked& asked) { return asked.relay == relay; });
  }
  // Whether the missing ack is no evidence against the member. If the ping was not sent, evidence
  // needs a nack from every relay. If it was sent, the probe is void when every relay request was
  // refused locally.
  bool IsVoid() const {
    if (unsent) return relays.empty() || Nacked() < relays.size();
    return !relays.empty() && NoRelayAsked();
  }
  // Whether none of the probe's datagrams left this machine.
  bool IsSwallowed() const { return unsent && NoRelayAsked(); }
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBE_H_
