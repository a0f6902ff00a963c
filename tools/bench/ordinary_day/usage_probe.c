// A preloaded library that shows what a daemon uses. /proc omits the wake-ups of ended threads, and
// counts no flushes.
//
// It appends the path of each flushed file to $USAGE_PROBE.flushes. It answers each connection to
// the socket $USAGE_PROBE.sock with the CPU seconds, the wake-ups and the blocks written so far.
// That takes one thread and one descriptor.
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

static char flushes_path[PATH_MAX];
static int listener;

static void NoteFlush(int fd) {
  char link[32], line[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  const ssize_t size = readlink(link, line, sizeof line - 1);
  if (size < 0) return;
  line[size] = '\n';
  const int log = open(flushes_path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
  if (log < 0 || write(log, line, size + 1) < 0) abort();
  close(log);
}

int fsync(int fd) {
  NoteFlush(fd);
  return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
  NoteFlush(fd);
  return (int)syscall(SYS_fdatasync, fd);
}

static double SecondsOf(struct timeval time) { return time.tv_sec + time.tv_usec / 1e6; }

static void* ReportUsage(void* unused) {
  for (int client; (client = accept(listener, NULL, NULL)) >= 0; close(client)) {
    struct rusage usage;
    getrusage(RUSAGE_SELF, &usage);
    dprintf(client, "%f %ld %ld\n", SecondsOf(usage.ru_utime) + SecondsOf(usage.ru_stime),
            usage.ru_nvcsw, usage.ru_oublock);
  }
  return unused;
}

__attribute__((constructor)) static void StartProbe(void) {
  const char* const path = getenv("USAGE_PROBE");
  if (path == NULL) abort();
  snprintf(flushes_path, sizeof flushes_path, "%s.flushes", path);
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  snprintf(address.sun_path, sizeof address.sun_path, "%s.sock", path);
  listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (bind(listener, (struct sockaddr*)&address, sizeof address) != 0) abort();
  if (listen(listener, 1) != 0) abort();
  // The thread must not take the daemon's signals.
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  pthread_t thread;
  if (pthread_create(&thread, NULL, ReportUsage, NULL) != 0) abort();
  pthread_sigmask(SIG_SETMASK, &before, NULL);
}
