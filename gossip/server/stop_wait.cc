#include "gossip/server/stop_wait.h"

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <csignal>
#include <ctime>

#include "absl/cleanup/cleanup.h"
#include "gossip/base/fork_watch.h"
#include "gossip/base/mutex.h"

namespace sotto {
namespace {

constexpr std::array kCaughtSignals = {SIGTERM, SIGINT, SIGHUP};

// What the handler uses. It may take no lock.
struct CaughtSignals {
  std::atomic<pid_t> owner{0};
  std::array<struct sigaction, NSIG> previous{};
  std::atomic<uint32_t> stops{0};
  std::atomic<uint32_t> reloads{0};
  std::atomic<int> last_stop{0};
  // A futex, because a pipe would be shared with forked children, and would wake only one waiter.
  std::atomic<uint32_t> wakeups{0};
};
constinit CaughtSignals caught_signals;

struct SignalUsers {
  Mutex mutex;
  int count ABSL_GUARDED_BY(mutex) = 0;
};
PerProcess<SignalUsers> signal_users;

void WakeStopWaiters() {
  ++caught_signals.wakeups;
  syscall(SYS_futex, &caught_signals.wakeups, FUTEX_WAKE_PRIVATE, INT_MAX);
}

void RestoreSignal(int signal) {
  sigaction(signal, &caught_signals.previous[static_cast<size_t>(signal)], nullptr);
}

void OnCaughtSignal(int signal) {
  const int saved_errno = errno;
  if (getpid() != caught_signals.owner) {
    RestoreSignal(signal);
    raise(signal);
  } else if (signal == SIGHUP) {
    ++caught_signals.reloads;
  } else {
    if (signal == SIGINT) RestoreSignal(signal);  // a second Ctrl-C ends a stop that hangs
    caught_signals.last_stop = signal;
    ++caught_signals.stops;
  }
  WakeStopWaiters();
  errno = saved_errno;
}

}  // namespace

StopWait::~StopWait() {
  if (!is_catching_) return;
  SignalUsers& users = signal_users.Get();
  const MutexLock lock(users.mutex);
  if (--users.count > 0) return;
  for (const int signal : kCaughtSignals) RestoreSignal(signal);
  if (resends_ && IsStopRequested()) kill(getpid(), caught_signals.last_stop);
}

void StopWait::CatchSignals() {
  std::call_once(catch_once_, [this] {
    SignalUsers& users = signal_users.Get();
    const MutexLock lock(users.mutex);
    ++users.count;
    earlier_stops_ = caught_signals.stops;
    is_catching_ = true;
    handled_reloads_ = caught_signals.reloads.load();
    caught_signals.owner = getpid();
    struct sigaction action{};
    action.sa_handler = &OnCaughtSignal;
    action.sa_flags = SA_RESTART | SA_ONSTACK;
    for (const int signal : kCaughtSignals) {
      struct sigaction current{};
      sigaction(signal, nullptr, &current);
      if (current.sa_handler == &OnCaughtSignal) continue;  // from another instance, or a parent
      caught_signals.previous[static_cast<size_t>(signal)] = current;
      sigaction(signal, &action, nullptr);
    }
  });
}

void StopWait::RequestStop() {
  is_stop_requested_ = true;
  WakeStopWaiters();
}

bool StopWait::IsStopRequested() const {
  return is_stop_requested_ || (is_catching_ && caught_signals.stops != earlier_stops_);
}

bool StopWait::Wait(std::chrono::milliseconds timeout, const std::function<void()>& reload) {
  using std::chrono::milliseconds;
  CatchSignals();
  // The program may have blocked the signals in all of its threads.
  sigset_t signals, mask;
  sigemptyset(&signals);
  for (const int signal : kCaughtSignals) sigaddset(&signals, signal);
  pthread_sigmask(SIG_UNBLOCK, &signals, &mask);
  const absl::Cleanup restore_mask = [&mask] { pthread_sigmask(SIG_SETMASK, &mask, nullptr); };

  const auto start = std::chrono::steady_clock::now();
  while (true) {
    const uint32_t wakeups = caught_signals.wakeups;
    if (IsStopRequested()) return true;
    const uint32_t reloads = caught_signals.reloads;
    if (handled_reloads_.exchange(reloads) != reloads) reload();
    const auto waited = std::chrono::floor<milliseconds>(std::chrono::steady_clock::now() - start);
    if (waited >= timeout) return false;
    const auto pause_ms = std::min<milliseconds>(timeout - waited, std::chrono::hours(1)).count();
    const timespec pause{pause_ms / 1000, pause_ms % 1000 * 1'000'000};
    syscall(SYS_futex, &caught_signals.wakeups, FUTEX_WAIT_PRIVATE, wakeups, &pause);
  }
}

}  // namespace sotto
