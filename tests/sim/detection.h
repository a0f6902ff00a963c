// Measures how long a simulated cluster takes until every survivor detects a fault, and counts
// false deaths. One measurement runs many seeds of one fault at one cluster size.
#ifndef SOTTO_TESTS_SIM_DETECTION_H_
#define SOTTO_TESTS_SIM_DETECTION_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sotto/options.h"
#include "sotto/time.h"

namespace sotto::sim {

enum class Fault : uint8_t {
  kProcessKilled,  // its host stays up and refuses streams
  kHostGone,
  kProcessStopped,          // for `away`, then it resumes
  kRestarted,               // killed, and started again after `away`
  kKillAfterHeal,           // killed 2 s after a partition of a minute has healed
  kRefusedThoughItRuns,     // a firewall or an on-path attacker refuses its streams for a minute
  kSplitInHalves,           // until each node lists the whole other half as dead
  kSplitInThirds,           // the same with three parts
  kMinorityCutOff,          // the same with `minority` nodes on one side
  kMinorityWithBrokenLink,  // the same, and two of them reach each other only through a relay
  kInboundDropped,          // the process runs, and its packets still arrive
  kInboundRejected,         // the same, but its firewall resets each stream
  // The next four last a minute. Streams work, but each ping over one takes longer than a probe.
  kUdpSendsRefused,
  kUdpOutboundDropped,
  kUdpInboundDropped,
  kUdpDropped,
  kOneInboundLink,  // for a minute, it receives from only one member and sends to all
};

struct DetectionCase {
  Fault fault = Fault::kProcessKilled;
  uint32_t nodes = 5;
  uint32_t loss_percent = 0;
  Duration away = Duration::Seconds(4);
  bool half_former = false;  // every second member has the settings of the first release
  uint32_t minority = 2;
  bool awaits_minority = true;         // false: a partition is measured only on its largest side
  std::optional<Duration> after_heal;  // the fault starts this long after an earlier partition
  uint64_t seeds = 100;
  ProtocolOptions protocol;
};

struct DetectionResult {
  std::vector<Duration> times;  // sorted; until the last survivor declared it dead
  uint64_t missed = 0;          // runs in which a survivor did not do so within two minutes
  uint64_t false_deaths = 0;    // deaths of members that were alive
  uint64_t broken = 0;          // runs that broke an invariant; `report` has the first
  std::string report;

  // Returns the time that `percent` of the runs did not exceed, or zero if there are no times.
  Duration Percentile(int percent) const;
};

DetectionResult MeasureDetection(const DetectionCase& what);

}  // namespace sotto::sim

#endif  // SOTTO_TESTS_SIM_DETECTION_H_
