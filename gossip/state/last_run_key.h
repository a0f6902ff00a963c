// The state keys in which `sotto lock --every` records a job's last successful run.
#ifndef SOTTO_GOSSIP_STATE_LAST_RUN_KEY_H_
#define SOTTO_GOSSIP_STATE_LAST_RUN_KEY_H_

#include <string_view>

namespace sotto {

// Followed by the name of a lock. These are ordinary keys, so they are stored on disk. A snapshot
// omits those of a member that may not hold the lock.
inline constexpr std::string_view kLastRunKeyPrefix = "sotto/last-run/";

}  // namespace sotto

#endif  // SOTTO_GOSSIP_STATE_LAST_RUN_KEY_H_
