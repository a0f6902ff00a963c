// Counts false deaths in a simulated cluster while some members are faulty. Runs the experiments of
// the Lifeguard paper (Dadgar, Phillips, Currey, DSN 2018) and the Rapid paper (Suresh et al.,
// USENIX ATC 2018) on the production core.
#ifndef SOTTO_TESTS_SIM_ANOMALIES_H_
#define SOTTO_TESTS_SIM_ANOMALIES_H_

#include <cstdint>
#include <string>

#include "sotto/options.h"
#include "sotto/time.h"

namespace sotto::sim {

// Lifeguard's "interval experiment". All traffic of `ill` members is held for `blocked`, in step.
// The held traffic is then delivered, and traffic flows for `free`. This repeats for two minutes.
struct BlockedMembers {
  uint32_t nodes = 128;
  uint32_t ill = 4;
  Duration blocked, free;
  uint64_t seed = 1;
  ProtocolOptions protocol;
};

// Rapid's asymmetric faults, for two minutes.
struct DeafMembers {
  uint32_t nodes = 1'000;
  uint32_t ill = 10;
  // 0: the faulty members receive nothing for 20 s of every 40 s. Otherwise, this share of their
  // outbound traffic is always lost.
  uint32_t lost_percent = 0;
  uint64_t seed = 1;
  ProtocolOptions protocol;
};

// Deaths are counted at each observer.
struct AnomalyResult {
  uint64_t false_deaths = 0;  // deaths of healthy members, at any observer
  uint64_t at_the_well = 0;   // the same, at healthy observers only
  uint64_t ill_deaths = 0;    // deaths of faulty members, at healthy observers
  uint64_t ill_returns = 0;   // returns of faulty members, at healthy observers
  std::string broken;         // the report of a violated invariant
};

AnomalyResult MeasureBlocked(const BlockedMembers& what);
AnomalyResult MeasureDeaf(const DeafMembers& what);

}  // namespace sotto::sim

#endif  // SOTTO_TESTS_SIM_ANOMALIES_H_
