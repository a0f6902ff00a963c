// Lets clang's -Wthread-safety check the data that only the key thread uses, which has no lock.
//
// Mark such data with ABSL_GUARDED_BY(kKeyThread), and the functions that use it with
// ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread). KeyReconciler::Step assumes the role, so a call that
// does not come from a step fails to compile. Nothing happens at run time.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_SCHEDULING_KEY_THREAD_ROLE_H_
#define SOTTO_GOSSIP_AGENT_KEYS_SCHEDULING_KEY_THREAD_ROLE_H_

#include "absl/base/thread_annotations.h"

namespace sotto {

struct ABSL_LOCKABLE KeyThreadRole {
  // The caller runs the steps of its KeyReconciler, one at a time.
  void Assume() const ABSL_ASSERT_EXCLUSIVE_LOCK() {}
};

inline constexpr KeyThreadRole kKeyThread;

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_SCHEDULING_KEY_THREAD_ROLE_H_
