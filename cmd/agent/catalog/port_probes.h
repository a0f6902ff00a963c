// Tests about every 2 s whether endpoints accept a TCP connection. It sends no data.
//
// Ownership: it holds at most 64 sockets. Threads: one at a time.
// Errors: none. If this host has no free socket, the last result stays.
#ifndef SOTTO_CMD_AGENT_CATALOG_PORT_PROBES_H_
#define SOTTO_CMD_AGENT_CATALOG_PORT_PROBES_H_

#include <map>
#include <set>

#include "gossip/base/descriptor.h"
#include "gossip/base/member.h"
#include "gossip/base/time.h"

namespace sotto {

// Calls connect(2), and returns its result.
int StartConnecting(int fd, const Endpoint& target);

class PortProbes {
 public:
  void SetTargets(const std::set<Endpoint>& targets);
  bool has_targets() const { return !probes_.empty(); }
  // Starts and finishes probes, and waits at most 20 ms. Returns whether a result has changed.
  bool Advance(Instant now);
  // A target is missing until its first probe has ended.
  const std::map<Endpoint, bool>& accepts() const { return accepts_; }

 private:
  struct Probe {
    Descriptor socket;  // open while it connects
    Instant deadline;   // of the latest attempt
  };

  void StartDueProbes(Instant now);

  std::map<Endpoint, Probe> probes_;
  std::map<Endpoint, bool> accepts_;
  Instant next_round_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_CATALOG_PORT_PROBES_H_
