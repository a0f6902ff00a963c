// The agent's background work, and the one runner that drives it.
//
// A reconciler has no thread, and gets the time from AgentEnv. The runner gives each running step a
// thread of its own, so a step that waits for the disk, the database or a member delays no other.
// An idle runner has no thread.
// Threads: the runner is safe. Ownership: call Stop before a reconciler is destroyed.
#ifndef SOTTO_GOSSIP_AGENT_RECONCILER_H_
#define SOTTO_GOSSIP_AGENT_RECONCILER_H_

#include <chrono>
#include <condition_variable>
#include <map>

#include "gossip/base/mutex.h"
#include "gossip/base/worker_pool.h"

namespace sotto {

// The runner calls one of these methods at a time.
class Reconciler {
 public:
  virtual ~Reconciler() = default;

  // Whether a step has work. The agent's timer thread asks every few seconds, so it must be quick.
  virtual bool IsDue() = 0;
  // Does the work that is possible now, and may block. True: step again after the pause.
  virtual bool Step() = 0;
};

// Decides when steps run. The simulator implements it in virtual time.
class Scheduler {
 public:
  virtual ~Scheduler() = default;

  // At least `pause` passes between two steps. Add all reconcilers before the first Tick or Wake.
  virtual void Add(Reconciler* reconciler, std::chrono::milliseconds pause = {}) = 0;
  // Starts a step of each reconciler that is due.
  virtual void Tick() = 0;
  // Starts a step now, or after the one that is running. It never blocks.
  virtual void Wake(Reconciler* reconciler) = 0;
};

class ReconcilerRunner final : public Scheduler {
 public:
  void Add(Reconciler* reconciler, std::chrono::milliseconds pause = {}) override;
  void Tick() override;
  void Wake(Reconciler* reconciler) override;
  // Waits for the running steps, and starts no more.
  void Stop();
  ~ReconcilerRunner() override { Stop(); }

 private:
  static constexpr size_t kStepsAtOnceMax = 16;  // more than there are reconcilers

  struct Slot {
    std::chrono::milliseconds pause{0};
    bool is_busy = false;   // in IsDue, in Step, or in the pause after it
    bool is_woken = false;  // a step must follow
  };

  void StartIfWoken(Reconciler* reconciler, Slot& slot) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Run(Reconciler* reconciler, Slot& slot);

  Mutex mutex_;
  std::condition_variable_any stopped_;
  std::map<Reconciler*, Slot> slots_ ABSL_GUARDED_BY(mutex_);
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  WorkerPool workers_{"sotto-reconcile", kStepsAtOnceMax, std::chrono::milliseconds(100)};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_RECONCILER_H_
