// Tests about every 2 s whether endpoints accept a TCP connection. It sends no data.
//
// MySQL blocks a client host after 100 connections in a row that ignore its greeting. So the pause
// doubles after each connection to a port that has sent one.
//
// Ownership: it holds at most 128 sockets. Threads: one at a time.
// Errors: none. If this host has no free socket, the last result stays.
#ifndef SOTTO_GOSSIP_AGENT_CATALOG_PORT_PROBES_H_
#define SOTTO_GOSSIP_AGENT_CATALOG_PORT_PROBES_H_

#include <map>
#include <set>

#include "gossip/base/descriptor.h"
#include "sotto/member.h"
#include "sotto/time.h"

namespace sotto {

class PortProbes {
 public:
  // A port that has sent a greeting keeps its pause this long after it was last a target.
  static constexpr Duration kGreetingMemory = Duration::Hours(1);

  void SetTargets(const std::set<Endpoint>& targets, Instant now);
  bool has_targets() const { return !probes_.empty(); }
  // Starts and finishes probes, and waits at most 20 ms. Returns whether a result has changed.
  bool Advance(Instant now);
  // A target is missing until its first probe has ended.
  const std::map<Endpoint, bool>& accepts() const { return accepts_; }

 private:
  struct Probe {
    Descriptor socket;  // open while it connects or waits for a greeting
    Instant deadline;   // of the latest attempt
    bool is_connected = false;
    // The first accepted connection waits longer for a greeting. The probes continue meanwhile.
    Descriptor first_socket;
    Instant first_deadline;
  };
  struct Backoff {
    Duration pause;
    Instant next_probe;
    Instant last_needed;
    int early_probes = 0;
  };

  bool IsPaused(const Endpoint& target, Instant now) const;
  void StartDueProbes(Instant now);
  // Returns whether the target's result has changed.
  bool FinishConnecting(const Endpoint& target, Probe& probe, short events, Instant now);
  void PollFirstSocket(const Endpoint& target, Probe& probe, Instant now);
  void DoublePause(const Endpoint& target, Instant now);

  std::map<Endpoint, Probe> probes_;
  std::map<Endpoint, bool> accepts_;
  std::map<Endpoint, Backoff> greeters_;  // the ports that have sent a greeting
  Instant next_round_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CATALOG_PORT_PROBES_H_
