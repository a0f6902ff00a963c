// Debian's abseil is not instrumented, so ThreadSanitizer misses its atomic reference counts and
// reports the last release of a shared absl::Status as a race.
#include <atomic>
#include <cstdint>

#include "absl/base/config.h"
#include "absl/status/status.h"

// An instrumented release replaces the one in the shared library. A suppression cannot match that
// one, because its tail call to `delete` leaves no frame in the library.
#if ABSL_LTS_RELEASE_VERSION < 20240116
void absl::Status::UnrefNonInlined(uintptr_t rep) {
  auto* shared = RepToPointer(rep);
  if (shared->ref.fetch_sub(1, std::memory_order_acq_rel) == 1) delete shared;
}
#else
void absl::status_internal::StatusRep::Unref() const {
  if (ref_.fetch_sub(1, std::memory_order_acq_rel) == 1) delete this;
}
#endif

// NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming): the runtime's name
extern "C" const char* __tsan_default_suppressions() {
  return "called_from_lib:libabsl_status.so\n"
         "called_from_lib:libabsl_cord.so\n";
}
