// The lease engine that asks the database: lease::RowMachine with its own connection and thread.
// A slow key transaction therefore does not delay a renewal.
//
// Threads: as lease_engine.h; the statements run on its own thread. Ownership: `roster` must live
// until Stop. Errors: in the results and in Health::problem.
#ifndef SOTTO_GOSSIP_AGENT_LEASE_DATABASE_LEASES_H_
#define SOTTO_GOSSIP_AGENT_LEASE_DATABASE_LEASES_H_

#include <memory>

#include "gossip/lease/lease_driver.h"

namespace sotto {

class LeaseRows;
class Roster;
class ServerWatch;

// The engine ignores the result of `host.store`.
std::unique_ptr<LeaseEngine> MakeDatabaseEngine(const LeaseDriver::Host& host,
                                                const lease::StoredState& state,
                                                const Roster* roster,
                                                std::shared_ptr<LeaseRows> rows,
                                                std::shared_ptr<ServerWatch> servers);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_LEASE_DATABASE_LEASES_H_
