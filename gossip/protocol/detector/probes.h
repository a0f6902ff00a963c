// The probes that are under way, by nonce, and what came of each so far. It keeps them and knows
// which ones an input is about; timers, messages and verdicts are the protocol's. No clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBES_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "gossip/base/time.h"
#include "gossip/protocol/detector/probe.h"

namespace sotto {

class Probes {
 public:
  void Open(uint64_t nonce, Probe probe) { probes_[nonce] = std::move(probe); }
  // Null: late, or made up.
  Probe* Find(uint64_t nonce);
  // One whose timer runs.
  Probe& Get(uint64_t nonce) { return probes_.at(nonce); }
  std::optional<Probe> Take(uint64_t nonce);

  bool IsProbing(uint32_t member) const;
  std::vector<uint64_t> BegunUntil(Instant latest) const;
  // Of this member, whose ping left this machine and was not answered in time.
  std::vector<uint64_t> Unanswered(uint32_t member) const;

  // This machine refused a datagram to `member`. Returns the probes whose own ping that was, and
  // who now ask others at once.
  std::vector<uint64_t> NoteRefused(uint32_t member);
  // Whether of any neither the ping nor a question to a relay left this machine: what it does not
  // hear is this machine's fault. The stream decides nothing here, for a firewall that takes a SYN
  // leaves it to run out like one that nobody answers.
  bool IsAnySwallowed() const;

 private:
  std::map<uint64_t, Probe> probes_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_PROBES_H_
