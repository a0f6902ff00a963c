// Receives signals through a descriptor. One that was ignored stays ignored.
//
// Threads: one. Ownership: the destructor restores the signal mask. Errors: none.
#ifndef SOTTO_CMD_SOTTO_LOCK_CAUGHT_SIGNALS_H_
#define SOTTO_CMD_SOTTO_LOCK_CAUGHT_SIGNALS_H_

#include <poll.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <initializer_list>

#include "gossip/base/descriptor.h"
#include "sotto/time.h"

namespace sotto::cli {

class CaughtSignals {
 public:
  CaughtSignals() {
    sigemptyset(&set_);
    sigprocmask(SIG_BLOCK, nullptr, &before_);
    fd_ = Descriptor(signalfd(-1, &set_, SFD_CLOEXEC | SFD_NONBLOCK));
    Add({SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGPIPE});
  }
  ~CaughtSignals() {
    while (Take() != 0) continue;
    sigprocmask(SIG_SETMASK, &before_, nullptr);
  }
  CaughtSignals(const CaughtSignals&) = delete;
  CaughtSignals& operator=(const CaughtSignals&) = delete;

  void Add(std::initializer_list<int> signals) {
    if (!fd_.ok()) return;
    for (const int signal : signals) {
      struct sigaction action{};
      sigaction(signal, nullptr, &action);
      if (action.sa_handler != SIG_IGN) sigaddset(&set_, signal);
    }
    signalfd(fd(), &set_, 0);
    sigprocmask(SIG_BLOCK, &set_, nullptr);
  }

  bool has_interrupted() const { return has_interrupted_; }
  int fd() const { return fd_.get(); }
  // Returns 0 if none arrives in time. It drops SIGPIPE: a closed stderr must not end the holder.
  int Take(Duration wait = {}) {
    pollfd entry{fd(), POLLIN, 0};
    poll(&entry, 1, static_cast<int>(std::max(wait, Duration()).millis()));
    for (signalfd_siginfo info{}; read(fd(), &info, sizeof info) > 0;) {
      if (info.ssi_signo == SIGINT) has_interrupted_ = true;
      if (info.ssi_signo != SIGPIPE) return static_cast<int>(info.ssi_signo);
    }
    return 0;
  }

 private:
  Descriptor fd_;
  bool has_interrupted_ = false;
  sigset_t set_{};
  sigset_t before_{};
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LOCK_CAUGHT_SIGNALS_H_
