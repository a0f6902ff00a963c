// The keys with which a member announces that it can hold a virtual IP address.
//
// Threads: a pure function. Errors: as for ApplyStateUpdate.
#ifndef SOTTO_GOSSIP_STATE_VIP_CANDIDATES_H_
#define SOTTO_GOSSIP_STATE_VIP_CANDIDATES_H_

#include "absl/status/statusor.h"
#include "sotto/state_update.h"

namespace sotto {

// Replaces all keys under kVipKeyPrefix. `candidates` has one record for each lock's name.
absl::StatusOr<StateEntries> WithVipCandidates(StateEntries entries,
                                               const StateEntries& candidates);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_STATE_VIP_CANDIDATES_H_
