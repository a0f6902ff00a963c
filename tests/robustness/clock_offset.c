// A preloaded library that shifts the time of day. The file that CLOCK_OFFSET_FILE names holds the
// offset in seconds, as a 64-bit integer. A change of the file takes effect at once.
//
// libfaketime does not suit this test. It also shifts Asio's monotonic timerfd, which then stalls.
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t* offset_s;

__attribute__((constructor)) static void MapOffset(void) {
  const char* const path = getenv("CLOCK_OFFSET_FILE");
  if (path == NULL) abort();
  const int file = open(path, O_RDONLY);
  offset_s = mmap(NULL, sizeof *offset_s, PROT_READ, MAP_SHARED, file, 0);
  if (offset_s == MAP_FAILED) abort();
  close(file);
}

int clock_gettime(clockid_t clock, struct timespec* now) {
  const int result = (int)syscall(SYS_clock_gettime, clock, now);
  if (offset_s != NULL && clock == CLOCK_REALTIME) now->tv_sec += *offset_s;
  return result;
}

int gettimeofday(struct timeval* now, void* zone) {
  const int result = (int)syscall(SYS_gettimeofday, now, zone);
  if (offset_s != NULL) now->tv_sec += *offset_s;
  return result;
}

time_t time(time_t* seconds) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (seconds != NULL) *seconds = now.tv_sec;
  return now.tv_sec;
}
