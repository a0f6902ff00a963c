// The probes in progress, by nonce. This class finds the probes that an input affects. The caller
// handles timers, messages and verdicts. It reads no clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBES_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "gossip/protocol/detector/probe.h"
#include "sotto/time.h"

namespace sotto {

class Probes {
 public:
  void Open(uint64_t nonce, Probe probe) { probes_[nonce] = std::move(probe); }
  // Returns null for a late or forged nonce.
  Probe* Find(uint64_t nonce);
  // The probe must exist, as it does while its timer is set.
  Probe& Get(uint64_t nonce) { return probes_.at(nonce); }
  std::optional<Probe> Take(uint64_t nonce);

  bool IsProbing(uint32_t member) const;
  std::vector<uint64_t> BegunUntil(Instant latest) const;
  // Returns the probes of this member whose ping was sent and has timed out.
  std::vector<uint64_t> Unanswered(uint32_t member) const;

  // Records that the kernel refused a datagram to `member`. Returns the probes whose direct ping
  // this was. They should use relays immediately.
  std::vector<uint64_t> NoteRefused(uint32_t member);
  // Whether some probe could send neither its ping nor any relay request, which is a local fault.
  // TCP is ignored, because a SYN that a local firewall drops looks like any other timeout.
  bool IsAnySwallowed() const;

 private:
  std::map<uint64_t, Probe> probes_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBES_H_
