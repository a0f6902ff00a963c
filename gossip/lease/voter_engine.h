// The lease engine that asks voters: lease::Machine with a node's members, datagrams and disk.
//
// Threads and errors: see lease_engine.h.
#ifndef SOTTO_GOSSIP_LEASE_VOTER_ENGINE_H_
#define SOTTO_GOSSIP_LEASE_VOTER_ENGINE_H_

#include <memory>

#include "gossip/lease/lease_driver.h"
#include "gossip/lease/lease_engine.h"

namespace sotto {

struct MemberInfo;

std::unique_ptr<LeaseEngine> MakeVoterEngine(LeaseDriver::Host host, lease::StoredState state);

// A member that is known only from an accusation might support leases, so it counts.
bool MaySupportLeases(const MemberInfo& member);
bool HasReachedCluster(const NodeView& view);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_LEASE_VOTER_ENGINE_H_
