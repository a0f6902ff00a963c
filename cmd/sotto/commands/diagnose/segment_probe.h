// Detects an MTU black hole: a path that drops large packets without an ICMP error. The kernel's
// path MTU does not show it.
//
// The probe connects to a gossip port and sends the beginning of a TLS record. It needs only the
// TCP acknowledgements of the other host, so it works with any release and without credentials.
// Threads: any. Errors: a failure gives kUntested or kUnconfirmed.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_SEGMENT_PROBE_H_
#define SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_SEGMENT_PROBE_H_

#include <chrono>
#include <cstdint>

#include "sotto/member.h"

namespace sotto::cli {

enum class FullSegments : uint8_t {
  kUntested,  // small packets do not arrive either, or the peer closed the connection
  kArrive,
  kLost,
  kUnconfirmed,  // the first connection lost them, and the second gave no result
};

// Tests only the outbound direction. Blocks for at most six times `timeout`.
FullSegments ProbeFullSegments(const Endpoint& to, std::chrono::milliseconds timeout);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_SEGMENT_PROBE_H_
