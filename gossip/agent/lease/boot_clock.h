// The clock of leases. It never goes back, and it keeps counting while the host is suspended.
#ifndef SOTTO_GOSSIP_AGENT_LEASE_BOOT_CLOCK_H_
#define SOTTO_GOSSIP_AGENT_LEASE_BOOT_CLOCK_H_

#include <ctime>

#include "sotto/time.h"

namespace sotto {

inline Instant BootNow() {
  timespec now{};
  clock_gettime(CLOCK_BOOTTIME, &now);
  return Instant() + Duration::Seconds(now.tv_sec) + Duration::Nanos(now.tv_nsec);
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_LEASE_BOOT_CLOCK_H_
