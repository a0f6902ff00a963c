// std::mutex with the annotations that clang's -Wthread-safety checks.
//
// absl::Mutex has them too, but ThreadSanitizer cannot see into a distribution's build of it.
// Mark data with ABSL_GUARDED_BY, and helpers with ABSL_EXCLUSIVE_LOCKS_REQUIRED.
// std::condition_variable_any can wait on a Mutex that the caller holds.
#ifndef SOTTO_GOSSIP_BASE_MUTEX_H_
#define SOTTO_GOSSIP_BASE_MUTEX_H_

#include <mutex>

#include "absl/base/thread_annotations.h"

namespace sotto {

class ABSL_LOCKABLE Mutex {
 public:
  void lock() ABSL_EXCLUSIVE_LOCK_FUNCTION() { mutex_.lock(); }
  bool try_lock() ABSL_EXCLUSIVE_TRYLOCK_FUNCTION(true) { return mutex_.try_lock(); }
  void unlock() ABSL_UNLOCK_FUNCTION() { mutex_.unlock(); }

 private:
  std::mutex mutex_;
};

class ABSL_SCOPED_LOCKABLE MutexLock {
 public:
  explicit MutexLock(Mutex& mutex) ABSL_EXCLUSIVE_LOCK_FUNCTION(mutex) : mutex_(mutex) {
    mutex_.lock();
  }
  ~MutexLock() ABSL_UNLOCK_FUNCTION() { mutex_.unlock(); }
  MutexLock(const MutexLock&) = delete;
  MutexLock& operator=(const MutexLock&) = delete;

 private:
  Mutex& mutex_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_MUTEX_H_
