// Finds the addresses that a candidate must leave to another lock (decision 0053).
//
// A lock keeps an address while a holder or a standby publishes it, so also during a takeover. If
// the holders of two locks already have an address, the lower lock name keeps it.
//
// Threads: any. Errors: none; invalid records are skipped.
#ifndef SOTTO_GOSSIP_SERVER_LEASES_VIP_CONFLICTS_H_
#define SOTTO_GOSSIP_SERVER_LEASES_VIP_CONFLICTS_H_

#include <vector>

#include "gossip/server/api/leases/messages.h"
#include "sotto/node.h"

namespace sotto {

// At most one conflict for each address. The report has no devices, or one for each address.
std::vector<api::VipConflict> FindVipConflicts(const ClusterState& state, const NodeView& view,
                                               const api::VipReport& report, bool is_holder);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_LEASES_VIP_CONFLICTS_H_
