// Detects a fork, normally without a system call. A forked child must not encrypt frames under its
// parent's identity.
#ifndef SOTTO_GOSSIP_NODE_FORK_WATCH_H_
#define SOTTO_GOSSIP_NODE_FORK_WATCH_H_

#include <cstdint>

namespace sotto {

// Returns a number that is constant within a process and changes in a forked child.
// Threads: safe.
uint64_t ProcessNumber();

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_FORK_WATCH_H_
