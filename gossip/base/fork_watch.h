// Keeps a forked child from using its parent's objects. The child has copies of the keys and
// counters, so it would repeat nonces. It also has the parent's locks, but not the threads that
// would release them.
//
// Threads: safe. A check takes no lock, and normally needs no system call.
#ifndef SOTTO_GOSSIP_BASE_FORK_WATCH_H_
#define SOTTO_GOSSIP_BASE_FORK_WATCH_H_

#include <atomic>
#include <cstdint>
#include <utility>

#include "absl/status/status.h"

namespace sotto {

// Returns a number that is constant within a process and changes in a forked child.
uint64_t ProcessNumber();

// A child of fork() gets an unused socket in place of `fd`, so that it cannot keep a port or a lock
// from the parent's next start. Call ForgetParentOnly() before closing a regular file, because
// another file can get its inode number. A socket can simply be closed.
void MarkParentOnly(int fd);
void ForgetParentOnly(int fd);

// Remembers the process that constructed it.
class ForkGuard {
 public:
  bool InChild() const { return ProcessNumber() != process_; }
  // FAILED_PRECONDITION NODE_NOT_READY in a child.
  absl::Status Check() const { return InChild() ? Error() : absl::OkStatus(); }

 private:
  static absl::Status Error();

  uint64_t process_ = ProcessNumber();
};

// Keeps `value` until the process ends, so that its destructor never runs. It stays reachable for
// leak checkers.
template <typename T>
void NeverDestroy(T value) {
  struct Kept {
    T value;
    Kept* previous;
  };
  static std::atomic<Kept*> last{nullptr};
  auto* const kept = new Kept{std::move(value), nullptr};
  kept->previous = last.exchange(kept);
}

// A static variable that a forked child constructs again. The value is never destroyed.
template <typename T>
class PerProcess {
 public:
  T& Get() {
    Slot* slot = slot_.load();
    if (slot != nullptr && !slot->guard.InChild()) return slot->value;
    auto* const fresh = new Slot{slot};
    if (slot_.compare_exchange_strong(slot, fresh)) return fresh->value;
    delete fresh;
    return slot->value;
  }

 private:
  struct Slot {
    Slot* inherited;  // stays reachable for leak checkers
    ForkGuard guard{};
    T value{};
  };

  std::atomic<Slot*> slot_{nullptr};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_FORK_WATCH_H_
