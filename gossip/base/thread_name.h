// Names for threads, as `ps -T`, `top -H` and debuggers show them.
#ifndef SOTTO_GOSSIP_BASE_THREAD_NAME_H_
#define SOTTO_GOSSIP_BASE_THREAD_NAME_H_

#include <pthread.h>

namespace sotto {

// Names the calling thread. Threads that it starts inherit the name. The kernel rejects names
// longer than 15 bytes.
inline void NameThread(const char* name) { pthread_setname_np(pthread_self(), name); }

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_THREAD_NAME_H_
