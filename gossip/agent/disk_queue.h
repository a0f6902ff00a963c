// The reconciler that stores what other members send: the cluster record, a renewed certificate,
// the CA key and token revocations. It runs the writes in the order of posting.
//
// Threads: safe. Ownership: the runner is borrowed.
#ifndef SOTTO_GOSSIP_AGENT_DISK_QUEUE_H_
#define SOTTO_GOSSIP_AGENT_DISK_QUEUE_H_

#include <functional>
#include <vector>

#include "gossip/agent/reconciler.h"
#include "gossip/base/mutex.h"

namespace sotto {

class DiskQueue final : public Reconciler {
 public:
  explicit DiskQueue(Scheduler* runner) : runner_(*runner) { runner_.Add(this); }

  // For NodeOptions::post_disk_work. The node limits the length of the queue.
  void Post(std::function<void()> work);

  bool IsDue() override { return false; }  // Post wakes it
  bool Step() override;

 private:
  Scheduler& runner_;
  Mutex mutex_;
  std::vector<std::function<void()>> queue_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_DISK_QUEUE_H_
