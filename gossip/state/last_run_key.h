// The state keys in which `sotto lock --every` records successful runs. Each value is the time at
// which a run began.
//
//   sotto/last-run/LOCK                the member's last run of any job under the lock
//   sotto/last-run/LOCK/JOB/ARGUMENTS  its last run of one job; both names are hashes
#ifndef SOTTO_GOSSIP_STATE_LAST_RUN_KEY_H_
#define SOTTO_GOSSIP_STATE_LAST_RUN_KEY_H_

#include <string_view>

namespace sotto {

// These are ordinary keys, so they are stored on disk. A snapshot omits those of a member that may
// not hold the lock.
inline constexpr std::string_view kLastRunKeyPrefix = "sotto/last-run/";

// `key` starts with the prefix. A lock's name has no slash.
constexpr std::string_view LockOfLastRunKey(std::string_view key) {
  key.remove_prefix(kLastRunKeyPrefix.size());
  return key.substr(0, key.find('/'));
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_STATE_LAST_RUN_KEY_H_
