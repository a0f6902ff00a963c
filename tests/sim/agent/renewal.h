// Certificate renewal in the agent simulation, by the rules of gossip/agent/certs/renewal_rules.h
// and with each host's own clock. The first host is the issuer. Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_RENEWAL_H_
#define SOTTO_TESTS_SIM_AGENT_RENEWAL_H_

#include <cstdint>
#include <map>
#include <string>

#include "tests/sim/agent/world.h"

namespace sotto::agent_sim {

class Renewals {
 public:
  explicit Renewals(World* world) : world_(*world) {}

  // Renews what is due, `days_later` than the world's time. Every certificate must stay valid at
  // the true time.
  void RunRound(int64_t days_later = 0);

 private:
  CertificateRef Issue(const Host& host, const Certificate* present, int64_t issuer_now_s);

  World& world_;
  std::map<std::string, CertificateRef> certificates_;
};

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_RENEWAL_H_
