#include "cmd/sotto/interrupt.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdint>

#include "gossip/base/check.h"

namespace sotto::cli {
namespace {

using Clock = std::chrono::steady_clock;

// The handler's only way to the rest of the process.
struct CaughtSignal {
  std::atomic<bool> raised = false;
  std::atomic<int> event = -1;
};
CaughtSignal g_signals[NSIG];

extern "C" void OnSignal(int signal) {
  const int error = errno;
  g_signals[signal].raised = true;
  const uint64_t one = 1;
  // The flag counts; the event only ends a wait.
  [[maybe_unused]] const ssize_t written = write(g_signals[signal].event, &one, sizeof one);
  errno = error;
}

}  // namespace

Interrupt::Interrupt(const std::vector<int>& signals, int flags, bool catches_ignored)
    : event_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  SOTTO_CHECK(event_ >= 0);
  struct sigaction action {};
  action.sa_handler = OnSignal;
  action.sa_flags = flags;
  for (const int signal : signals) {
    SOTTO_CHECK(g_signals[signal].event < 0);
    g_signals[signal].event = event_;
    g_signals[signal].raised = false;
    sigaction(signal, nullptr, &before_[signal]);
    if (catches_ignored || before_[signal].sa_handler != SIG_IGN)
      sigaction(signal, &action, nullptr);
  }
}

Interrupt::~Interrupt() {
  for (const auto& [signal, action] : before_) {
    sigaction(signal, &action, nullptr);
    g_signals[signal].event = -1;
  }
  close(event_);
}

bool Interrupt::raised() const {
  return std::ranges::any_of(before_, [](auto& one) { return g_signals[one.first].raised.load(); });
}

bool Interrupt::Take() {
  return std::ranges::any_of(before_,
                             [](auto& one) { return g_signals[one.first].raised.exchange(false); });
}

bool Interrupt::Sleep(double seconds) {
  const auto end = Clock::now() + std::chrono::duration_cast<Clock::duration>(
                                      std::chrono::duration<double>(seconds));
  while (!raised()) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(end - Clock::now()).count();
    if (left <= 0) return true;
    pollfd entry{event_, POLLIN, 0};
    poll(&entry, 1, static_cast<int>(std::min<int64_t>(left, 60'000)));
  }
  return false;
}

}  // namespace sotto::cli
