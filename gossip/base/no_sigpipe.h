// Discards the SIGPIPE that this thread causes while the object exists. It is for libraries that
// write to sockets without MSG_NOSIGNAL, such as libmariadb and OpenSSL.
//
// Threads: create and destroy it on the same thread.
#ifndef SOTTO_GOSSIP_BASE_NO_SIGPIPE_H_
#define SOTTO_GOSSIP_BASE_NO_SIGPIPE_H_

#include <pthread.h>

#include <csignal>
#include <ctime>

namespace sotto {

class NoSigpipe {
 public:
  NoSigpipe() {
    sigset_t pending;
    sigpending(&pending);
    was_pending_ = sigismember(&pending, SIGPIPE) == 1;
    sigemptyset(&pipe_);
    sigaddset(&pipe_, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &pipe_, &before_);
  }
  ~NoSigpipe() {
    const timespec none{};
    if (!was_pending_) {
      while (sigtimedwait(&pipe_, nullptr, &none) == SIGPIPE) {
      }
    }
    pthread_sigmask(SIG_SETMASK, &before_, nullptr);
  }
  NoSigpipe(const NoSigpipe&) = delete;
  NoSigpipe& operator=(const NoSigpipe&) = delete;

 private:
  sigset_t pipe_{}, before_{};
  bool was_pending_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_NO_SIGPIPE_H_
