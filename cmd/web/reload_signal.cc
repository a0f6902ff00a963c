#include "cmd/web/reload_signal.h"

#include <cerrno>
#include <cstring>

#include "absl/strings/str_cat.h"

namespace sotto {
namespace {

// Shorter than the 90 s that systemd allows a reload.
constexpr timespec kReplyTimeout{60, 0};

}  // namespace

absl::StatusOr<bool> RequestReload(pid_t server) {
  sigset_t replies;
  sigemptyset(&replies);
  sigaddset(&replies, SIGURG);
  pthread_sigmask(SIG_BLOCK, &replies, nullptr);
  if (sigqueue(server, SIGHUP, sigval{}) != 0) {
    const char* const reason = std::strerror(errno);
    return absl::UnavailableError(absl::StrCat("cannot signal process ", server, ": ", reason));
  }
  siginfo_t reply{};
  while (reply.si_code != SI_QUEUE || reply.si_pid != server) {
    if (sigtimedwait(&replies, &reply, &kReplyTimeout) < 0 && errno != EINTR) {
      return absl::DeadlineExceededError(absl::StrCat("process ", server, " did not reply"));
    }
  }
  return reply.si_value.sival_int != 0;
}

void ReplyToReload(const siginfo_t& request, bool is_applied) {
  if (request.si_code != SI_QUEUE) return;
  sigval result{};
  result.sival_int = is_applied ? 1 : 0;
  sigqueue(request.si_pid, SIGURG, result);  // fails if the sender has stopped waiting
}

}  // namespace sotto
