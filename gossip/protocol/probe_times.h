// Times that follow from several options of the protocol.
#ifndef SOTTO_GOSSIP_PROTOCOL_PROBE_TIMES_H_
#define SOTTO_GOSSIP_PROTOCOL_PROBE_TIMES_H_

#include <algorithm>
#include <cstddef>
#include <optional>

#include "sotto/options.h"
#include "sotto/time.h"

namespace sotto {

// Among so many others, everybody who hears an accusation asks the accused at once.
inline constexpr size_t kCheckersMax = 100;

// How long a member that was asked to ping another waits before it says that it hears nothing: a
// share of the probe timeout, or of what is left of the prober's interval where that is shorter.
inline Duration NackAfter(const ProtocolOptions& options) {
  const Duration left = options.probe_interval - options.probe_timeout;
  return std::min(options.probe_timeout, left) * options.nack_percent / 100;
}

// How often a member probes the next one on the ring, and how often one in the random order:
// together once in an interval, the hasty ones more.
inline Duration WatchPace(const ProtocolOptions& options) {
  return options.hasty ? options.probe_interval * 3 / 4 : options.probe_interval * 6 / 5;
}
inline Duration RandomProbePace(const ProtocolOptions& options) {
  return options.probe_interval * 6;
}

// How long a ping may take before others are asked: some round trips of that member, where they are
// known.
inline Duration FirstTimeout(const ProtocolOptions& options, std::optional<Duration> rtt) {
  const Duration least = options.probe_timeout / 4;
  return rtt ? std::clamp(*rtt * 4, least, options.probe_timeout) : options.probe_timeout;
}

// How long a probe stays open after the host refused its stream. A relayed ack may be on its way.
inline Duration WaitAfterRefusal(const ProtocolOptions& options) {
  return options.probe_timeout / 20;
}

// How long a member goes on being suspect after its host has refused a stream, since no process has
// the port: one that is back within 2 s is not called dead.
inline Duration RefusedPatience(const ProtocolOptions& options) {
  const Duration patience = options.probe_interval * options.suspicion_alpha * 3 / 8;
  return options.hasty ? patience / 5 : std::max(patience, Duration::Seconds(2));
}

// … from the suspicion's beginning, where nothing comes back from its host. Of a small cluster.
inline Duration SilentPatience(const ProtocolOptions& options) {
  return options.probe_interval * options.suspicion_alpha / (options.hasty ? 4 : 2);
}

// No suspicion is shorter. After the longest tolerated outage, the member needs time to refute.
inline Duration SuspicionFloor(const ProtocolOptions& options) {
  if (options.outage_tolerance == Duration()) return {};
  return options.outage_tolerance + options.probe_interval * 2;
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_PROBE_TIMES_H_
