#include "gossip/agent/reconciler.h"

#include <utility>

namespace sotto {

void ReconcilerRunner::Add(Reconciler* reconciler, std::chrono::milliseconds pause) {
  const MutexLock lock(mutex_);
  slots_[reconciler].pause = pause;
}

void ReconcilerRunner::Tick() {
  const MutexLock lock(mutex_);
  for (auto& [reconciler, slot] : slots_) {
    if (is_stopped_ || std::exchange(slot.is_busy, true)) continue;
    mutex_.unlock();
    const bool is_due = reconciler->IsDue();
    mutex_.lock();
    slot.is_busy = false;
    slot.is_woken |= is_due;
    StartIfWoken(reconciler, slot);
  }
}

void ReconcilerRunner::Wake(Reconciler* reconciler) {
  const MutexLock lock(mutex_);
  Slot& slot = slots_.at(reconciler);
  slot.is_woken = true;
  StartIfWoken(reconciler, slot);
}

// If the system grants no thread, the next tick tries again.
void ReconcilerRunner::StartIfWoken(Reconciler* reconciler, Slot& slot) {
  if (!slot.is_woken || slot.is_busy || is_stopped_) return;
  slot.is_busy = workers_.Post([this, reconciler, &slot] { Run(reconciler, slot); });
}

void ReconcilerRunner::Run(Reconciler* reconciler, Slot& slot) {
  const MutexLock lock(mutex_);
  while (!is_stopped_ && std::exchange(slot.is_woken, false)) {
    mutex_.unlock();
    const bool repeats = reconciler->Step();
    mutex_.lock();
    slot.is_woken |= repeats;
    if (!is_stopped_) stopped_.wait_for(mutex_, slot.pause);  // an early wake-up does no harm
  }
  slot.is_busy = false;
}

void ReconcilerRunner::Stop() {
  {
    const MutexLock lock(mutex_);
    is_stopped_ = true;
  }
  stopped_.notify_all();
  workers_.Join();
}

}  // namespace sotto
