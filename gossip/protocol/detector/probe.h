// One question to a member whether it is there, and what came of it so far.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBE_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "gossip/base/member.h"
#include "gossip/base/time.h"

namespace sotto {

struct Probe {
  uint32_t member = 0;
  BootId boot_id;
  Instant started;
  bool is_check = false;       // because others accuse it: nobody else is asked (Prober::Check)
  bool is_look_ahead = false;  // one of a batch along the ring (Prober::OnLookAheadTimer)
  bool unsent = false;         // this machine refused the ping
  bool indirect = false;  // the ping was not answered in time: others are asked, and a stream tried
  bool stream_unsent = false;  // and the stream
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
  // No question to a relay left this machine.
  bool NoRelayAsked() const {
    return std::all_of(relays.begin(), relays.end(),
                       [](const Asked& asked) { return asked.unsent; });
  }
  bool HasAsked(uint32_t relay) const {
    return std::any_of(relays.begin(), relays.end(),
                       [relay](const Asked& asked) { return asked.relay == relay; });
  }
  // What was not heard is nothing against the member: our own ping did not leave this machine, and
  // not all of those who were asked say that they heard nothing either; or none could be asked.
  bool IsVoid() const {
    if (unsent) return relays.empty() || Nacked() < relays.size();
    return !relays.empty() && NoRelayAsked();
  }
  // None of its datagrams did.
  bool IsSwallowed() const { return unsent && NoRelayAsked(); }
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBE_H_
